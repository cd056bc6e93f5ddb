//go:build cgo && !intentlog_nosqlitedriver

// Package mattn tests github.com/mattn/go-sqlite3. It needs a package of its own, because it
// registers the same name as github.com/ncruces/go-sqlite3.
package mattn

import (
	"testing"

	_ "github.com/mattn/go-sqlite3"

	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/internal/test/sqlitetest"
	"github.com/intentlog/intentlog/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.IOBound(m, 4) }

func TestNew(t *testing.T) { sqlitetest.Run(t, "sqlite3", sqlitetest.MattnSettings) }
