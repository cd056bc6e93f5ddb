// Package pgtest starts disposable PostgreSQL servers for tests.
//
//	s := pgtest.Run(t, nil)         // skips the test if PostgreSQL isn't installed
//	db := connect(s.URL("postgres"))
//	err := s.Stop(pgtest.Immediate) // simulates a crash
//	err = s.Start(t.Context())      // restarts with the same data and port
//
// It looks for initdb and postgres in the directory named by INTENTLOG_POSTGRES, then in PATH, and
// then where Debian installs them.
//
// The server's locale is en_US.UTF-8, or else ICU's en-US, or else "C".
//
// PostgreSQL refuses to run as root, so in that case the server runs as the user postgres or
// nobody. Servers and their data are removed when the test binary exits, even if it is killed.
package pgtest
