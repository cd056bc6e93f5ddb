//go:build !intentlog_nosqlitedriver

package sqlitedriver

import _ "modernc.org/sqlite" // registers the driver "sqlite"
