package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/pflag"

	"github.com/intentlog/intentlog/internal/sqlstore"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// access is the way in which a command uses the log. Only the last three upgrade a SQLite log.
type access uint8

const (
	readOnly access = iota
	readWrite
	upgradeLog
	restoreLog // also accepts a SQLite log that lacks its -acked file
	runWorker  // also creates the SQLite file if it is missing, and its path is absolute
)

func writeIf(write bool) access {
	if write {
		return readWrite
	}
	return readOnly
}

func restoreIf(write bool) access {
	if write {
		return restoreLog
	}
	return readOnly
}

// logFlags holds the flags that locate the log.
type logFlags struct {
	flag, schema string

	// logger receives what the store logs. Only the proxy sets it, so other commands print just the
	// warnings.
	logger *slog.Logger

	unsafeLocation bool // only the proxy has this flag
}

func (l *logFlags) register(flags *pflag.FlagSet) {
	// INTENTLOG_LOG isn't set as the flag's default, because the help would then print its
	// password.
	flags.StringVar(&l.flag, "log", "", "SQLite file, postgres://… or fluss://… address of the log (default $INTENTLOG_LOG)")
	flags.StringVar(&l.schema, "schema", "", "PostgreSQL schema of the log (default \"intentlog\")")
}

func (l *logFlags) address() string { return cmp.Or(l.flag, os.Getenv("INTENTLOG_LOG")) }

// isPostgres reports whether the address is a PostgreSQL URL, or key=value pairs such as
// service=shop.
func (l *logFlags) isPostgres() bool {
	if scheme, _, isURL := strings.Cut(l.address(), "://"); isURL {
		return scheme == "postgres" || scheme == "postgresql"
	}
	_, err := os.Stat(l.address())
	return strings.Contains(l.address(), "=") && err != nil
}

func (l *logFlags) isFluss() bool { return strings.HasPrefix(l.address(), "fluss://") }

func (l *logFlags) isFile() bool {
	return l.address() != "" && !strings.Contains(l.address(), "://") && !l.isPostgres()
}

// open opens the log with the store that its address calls for. It accepts a log that has lost
// events, because an operator needs intentctl to inspect and repair it. The exception is the proxy,
// which sends requests.
func (l *logFlags) open(ctx context.Context, mode access) (log store.WorkerStore, err error) {
	switch {
	case l.address() == "":
		return nil, usageErrorf("no log: set INTENTLOG_LOG, or use --log")
	case l.isPostgres():
		log, err = l.openPostgres(ctx, mode)
	case l.isFile():
		log, err = l.openFile(ctx, mode)
	case l.isFluss():
		log, err = l.openFluss(ctx, flussstore.Options{})
	default:
		scheme, _, _ := strings.Cut(l.address(), "://")
		return nil, usageErrorf("unknown kind of log %.20q: use the path of a SQLite file, postgres://… or fluss://…", scheme)
	}
	if err != nil {
		return nil, err
	}

	if ignoreLoss := storeadmin.Of(log).IgnoreLoss; ignoreLoss != nil && mode != runWorker {
		ignoreLoss()
	}
	return log, nil
}

// openPostgres also opens a log whose server runs with fsync=off, except for the proxy.
//
// It always sets PgBouncer, because some poolers can't be recognized, and would pass the store's
// session settings on to other programs.
func (l *logFlags) openPostgres(ctx context.Context, mode access) (*pgstore.Store, error) {
	opts := &pgstore.Options{Schema: l.schema, Logger: l.logger, PgBouncer: true, UnsafeNoFsync: mode != runWorker, AllowRegressed: mode != runWorker}
	log, err := pgstore.Open(ctx, l.address(), opts)
	if errors.Is(err, store.ErrNotDurableEnough) { // The store's advice names an option that the proxy lacks.
		return nil, fmt.Errorf("%w: the proxy needs a server with fsync=on; turn that on, or give the proxy a SQLite log", store.ErrNotDurableEnough)
	}
	return log, err
}

func (l *logFlags) openFile(ctx context.Context, mode access) (*sqlitestore.Store, error) {
	purpose := sqlstore.Operate
	switch mode {
	case upgradeLog, runWorker:
		purpose = sqlstore.Run
	case restoreLog:
		purpose = sqlstore.Restore
	case readOnly, readWrite:
	}

	opts := &sqlitestore.Options{MustExist: mode != runWorker, ReadOnly: mode == readOnly, UnsafeLocation: l.unsafeLocation, Logger: l.logger}
	log, err := sqlitestore.Open(sqlstore.WithPurpose(ctx, purpose), l.address(), opts)
	if mode == runWorker && err != nil && strings.HasSuffix(err.Error(), "UnsafeLocation") {
		return nil, fmt.Errorf("%w, which for the proxy is --unsafe-location", err)
	}
	return log, err
}

// displayName returns the address without user, password or query.
func (l *logFlags) displayName() string {
	if l.isFluss() { // package url can't parse every list of hosts
		address := splitFlussAddress(l.address())
		return strings.TrimSuffix(address.hosts+"/"+address.table, "/")
	}
	if u, err := url.Parse(l.address()); err == nil && u.Host != "" {
		return u.Host + u.Path
	}
	if l.isPostgres() {
		return "PostgreSQL"
	}
	return filepath.Base(l.address())
}

var passwordParameter = regexp.MustCompile(`(?i)((?:^|[?&\s])(?:ssl)?password\s*=\s*)('(?:[^'\\]|\\.)*'|[^\s&]*)`)

// redact masks any password from the log's address that appears in text.
func (l *logFlags) redact(text string) string {
	address := l.address()
	var secrets []string
	if u, err := url.Parse(address); err == nil && (u.Host == "" || !strings.Contains(u.Path+u.Fragment, "@")) {
		if secret, ok := u.User.Password(); ok {
			secrets = append(secrets, secret, url.QueryEscape(secret), url.PathEscape(secret))
		}
	} else if at := strings.LastIndexByte(address, '@'); at > 0 {
		// The password contains an unescaped delimiter. A parser's error may quote just the part
		// before or after that delimiter, so each part counts as a secret too.
		_, secret, _ := strings.Cut(address[:at], "://")
		_, secret, _ = strings.Cut(secret, ":")
		secrets = append(secrets, secret)
		secrets = append(secrets, strings.FieldsFunc(secret, func(r rune) bool { return strings.ContainsRune("/?#@:", r) })...)
	}

	for _, found := range passwordParameter.FindAllStringSubmatch(address, -1) {
		raw := strings.Trim(found[2], "'")
		decoded, _ := url.QueryUnescape(raw)
		secrets = append(secrets, raw, decoded)
	}

	for _, secret := range secrets {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "xxxxx")
		}
	}
	return text
}
