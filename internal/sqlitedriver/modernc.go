//go:build !intentlog_nosqlitedriver

package sqlitedriver

import (
	"context"
	"database/sql"
	"database/sql/driver"

	"modernc.org/sqlite"
)

// Open opens a database with a driver of its own.
//
// The driver that is registered as "sqlite" runs the program's connection hooks after it has applied
// the data source name. A hook that is meant for another database could then turn off the log's
// syncs, or make it unusable.
func Open(dataSource string) (*sql.DB, error) {
	return sql.OpenDB(&connector{dataSource: dataSource}), nil
}

// connector implements [driver.Connector].
type connector struct {
	driver     sqlite.Driver
	dataSource string
}

func (c *connector) Connect(context.Context) (driver.Conn, error) { return c.driver.Open(c.dataSource) }
func (c *connector) Driver() driver.Driver                        { return &c.driver }
