package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/store/flussstore"
)

const flussPasswordVariable = "INTENTLOG_FLUSS_PASSWORD"

// flussHelp is part of the output of intentctl help.
const flussHelp = `A Fluss address looks like fluss://USER@HOST:PORT,HOST:PORT/DATABASE.TABLE?NAME=VALUE&…. Only the
first host is required. Put the password in ` + flussPasswordVariable + `. The parameters are:

  tls=true            connect with TLS, to a proxy in front of Fluss
  ca=FILE             trust these certificates instead of the system's; implies tls=true
  cert=FILE&key=FILE  present a client certificate; implies tls=true
  plaintext=true      allow sending the password to another machine without TLS
  remote=DIR          read old segments from this directory, the servers' remote.data.dir`

var flussParameters = []string{"tls", "ca", "cert", "key", "plaintext", "remote"}

// flussAddress holds the parts of a fluss:// address, still escaped.
type flussAddress struct{ userinfo, hosts, table, query string }

func splitFlussAddress(text string) flussAddress {
	var a flussAddress
	text, a.query, _ = strings.Cut(strings.TrimPrefix(text, "fluss://"), "?")
	if userinfo, rest, ok := strings.CutLast(text, "@"); ok {
		a.userinfo = userinfo
		text = rest
	}
	a.hosts, a.table, _ = strings.Cut(text, "/")
	return a
}

// openFluss opens a log on Fluss with the options in o plus those in its address.
func (l *logFlags) openFluss(ctx context.Context, o flussstore.Options) (*flussstore.Store, error) {
	address := splitFlussAddress(l.address())
	if err := address.configure(&o); err != nil {
		return nil, err
	}

	// A log that uses remote storage can be opened without access to it, because its checkpoints
	// hold the open jobs. But a new log would let the servers move its segments there.
	if o.ReadRemote == nil && !o.Create {
		o.ReadRemote = unreadableRemote
	}
	o.Logger = l.logger

	log, err := flussstore.Open(ctx, address.hosts, &o)
	switch {
	case errors.Is(err, fluss.ErrUnsafePassword):
		return nil, fmt.Errorf("%w\nadd ?tls=true to the log's address; or add ?plaintext=true and list every server in it", err)
	case fluss.CodeOf(err) == wire.Code_AUTHENTICATION:
		return nil, fmt.Errorf("%w\nto log in, use the address fluss://USER@HOST:PORT and set %s", err, flussPasswordVariable)
	}
	return log, err
}

// configure sets the options that the address specifies.
func (a flussAddress) configure(o *flussstore.Options) error {
	if a.table != "" && !strings.Contains(a.table, ".") {
		return usageErrorf("invalid address: use fluss://HOST:PORT/DATABASE.TABLE")
	}
	o.Database, o.Table, _ = strings.Cut(a.table, ".")

	// These errors don't quote the address, because it may contain a password.
	escapedUser, escapedPassword, _ := strings.Cut(a.userinfo, ":")
	user, userErr := url.PathUnescape(escapedUser)
	password, passwordErr := url.PathUnescape(escapedPassword)
	query, queryErr := url.ParseQuery(a.query)
	if errors.Join(userErr, passwordErr, queryErr) != nil {
		return usageErrorf("invalid address: escape special characters as in a URL, such as %%25 for %%")
	}
	for name := range query {
		// Ignoring a misspelled tls=true would be dangerous.
		if !slices.Contains(flussParameters, name) {
			return usageErrorf("invalid address: the only parameters are %s", strings.Join(flussParameters, ", "))
		}
		if (name == "tls" || name == "plaintext") && query.Get(name) != "true" {
			return usageErrorf("invalid address: use %s=true, or leave the parameter out", name)
		}
	}

	o.User = user
	o.Password = flussstore.Password(cmp.Or(password, os.Getenv(flussPasswordVariable)))
	o.AllowPlaintextCredentials = query.Has("plaintext")
	if dir := query.Get("remote"); dir != "" {
		o.ReadRemote = flussstore.RemoteDir(dir)
	}

	var err error
	o.TLS, err = tlsConfig(query)
	return err
}

// unreadableRemote is the [flussstore.ReadRemote] of an address that names no remote storage.
func unreadableRemote(context.Context, flussstore.RemoteFile, []byte, int64) (int, error) {
	return 0, errors.New("if the remote storage is a directory, add ?remote=DIR to the log's address")
}

// tlsConfig returns the configuration that an address's parameters ask for, or nil for no TLS.
func tlsConfig(query url.Values) (*tls.Config, error) {
	if !slices.ContainsFunc([]string{"tls", "ca", "cert", "key"}, query.Has) {
		return nil, nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}

	if query.Has("ca") {
		pem, err := os.ReadFile(query.Get("ca"))
		if err != nil {
			return nil, fmt.Errorf("parameter ca: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("parameter ca: %s contains no certificate in PEM format", query.Get("ca"))
		}
	}

	if query.Has("cert") || query.Has("key") {
		certificate, err := tls.LoadX509KeyPair(query.Get("cert"), query.Get("key"))
		if err != nil {
			return nil, fmt.Errorf("parameters cert and key: %w", err)
		}
		config.Certificates = []tls.Certificate{certificate}
	}
	return config, nil
}

// warnOfRemainingRows tells an operator who deletes jobs from a log on Fluss that their payloads
// haven't been erased.
func (t *tool) warnOfRemainingRows() {
	if !t.log.isFluss() {
		return
	}
	t.printf(`
On Fluss, deleting a job hides it but doesn't erase its payloads:
  - The log's table and its checkpoints can keep them forever, even with a TTL.
  - If the database has the table events_by_id, it keeps them indefinitely. To remove them, run
    DROP TABLE events_by_id and DROP TABLE jobs in Flink SQL, and then: intentctl reindex
`)
}
