// Package sqlitedriver opens SQLite files for package sqlitestore.
//
// It imports modernc.org/sqlite unless the build tag intentlog_nosqlitedriver is set. Programs that
// use github.com/glebarez/sqlite need that tag, because both drivers are named "sqlite", and
// database/sql panics if a name is registered twice.
package sqlitedriver
