//go:build !intentlog_nosqlitedriver

// Package drivertest tests sqlitestore with other drivers. It is a separate module, so that
// users don't depend on them.
package drivertest

import (
	"testing"

	_ "github.com/ncruces/go-sqlite3/driver"

	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/internal/test/sqlitetest"
	"github.com/intentlog/intentlog/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.IOBound(m, 4) }

func TestNew(t *testing.T) { sqlitetest.Run(t, "sqlite3", sqlitetest.Settings) }
