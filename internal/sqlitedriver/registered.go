//go:build intentlog_nosqlitedriver

package sqlitedriver

import (
	"database/sql"
	"errors"
	"slices"
)

// Open opens a database with the driver that is registered as "sqlite".
func Open(dataSource string) (*sql.DB, error) {
	if !slices.Contains(sql.Drivers(), "sqlite") {
		return nil, errors.New(`no SQL driver is named "sqlite": import github.com/glebarez/go-sqlite, or build without the tag intentlog_nosqlitedriver`)
	}
	return sql.Open("sqlite", dataSource)
}
