package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sealed"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// isPostgres reports whether the log's address is a PostgreSQL URL, or key=value
// pairs such as service=shop.
func (c *call) isPostgres() bool {
	scheme, _, isURL := strings.Cut(c.log, "://")
	if isURL {
		return scheme == "postgres" || scheme == "postgresql"
	}
	_, err := os.Stat(c.log)
	return strings.Contains(c.log, "=") && err != nil
}

// embedded reports whether the log is a file.
func (c *call) embedded() bool { return !strings.Contains(c.log, "://") && !c.isPostgres() }

// openLog opens the log. It never creates one. If it is a file, another process may be the
// writer.
func (c *call) openLog(ctx context.Context, write bool) (st store.Store, err error) {
	scheme, _, _ := strings.Cut(c.log, "://")
	switch {
	case c.isPostgres():
		st, err = pgstore.Open(ctx, c.log, &pgstore.Options{Schema: c.schema})
	case c.embedded():
		opts := &sqlitestore.Options{MustExist: true, ReadOnly: !write}
		if c.cmd.name != "proxy" { // the others visit each job once
			opts.CacheSize = 1 << 20
		}
		st, err = sqlitestore.Open(ctx, c.log, opts)
	case scheme == "fluss":
		st, err = c.openFluss(ctx, flussstore.Options{})
	default:
		return nil, misuse(fmt.Sprintf("a log is a file, postgres://… or fluss://…, not %.20q", scheme+"://"))
	}
	if err != nil {
		return nil, err
	}
	if c.keys != "" {
		return c.unseal(st)
	}
	return st, nil
}

// keyFile is the format of the -keys file.
type keyFile struct {
	Log  string            `json:"log"`  // the log's name, as passed to sealed.New
	Use  string            `json:"use"`  // the ID of the current key
	Keys map[string][]byte `json:"keys"` // in base64
}

func (c *call) unseal(st store.Store) (store.Store, error) {
	text, err := os.ReadFile(c.keys)
	if err != nil {
		return nil, errors.Join(err, st.Close())
	}
	var f keyFile
	if err := json.Unmarshal(text, &f); err != nil {
		return nil, errors.Join(fmt.Errorf(`%s: want {"log": NAME, "use": ID, "keys": {ID: BASE64}}: %w`, c.keys, err), st.Close())
	}
	out, err := sealed.New(st, f.Log, sealed.Keys{Use: f.Use, ByID: f.Keys}, nil)
	if err != nil {
		return nil, errors.Join(err, st.Close())
	}
	return out, nil
}

// name returns the log's address for display, without user, password or query.
func (c *call) name() string {
	if u, err := url.Parse(c.log); err == nil && u.Host != "" {
		return u.Host + u.Path
	}
	if c.isPostgres() {
		return "PostgreSQL"
	}
	return filepath.Base(c.log)
}

var password = regexp.MustCompile(`(?i)((?:^|[?&\s])(?:ssl)?password\s*=\s*)('(?:[^'\\]|\\.)*'|[^\s&]*)`)

// redact removes the passwords in the log's address from a text.
func (c *call) redact(text string) string {
	var secrets []string
	if u, err := url.Parse(c.log); err == nil && (u.Host == "" || !strings.Contains(u.Path+u.Fragment, "@")) {
		if secret, ok := u.User.Password(); ok {
			secrets = append(secrets, secret, url.QueryEscape(secret), url.PathEscape(secret))
		}
	} else if at := strings.LastIndexByte(c.log, '@'); at > 0 { // a delimiter in the password is not escaped
		_, secret, _ := strings.Cut(c.log[:at], "://")
		_, secret, _ = strings.Cut(secret, ":")
		// A parser's error may quote the password up to or after a delimiter.
		secrets = append(append(secrets, secret), strings.FieldsFunc(secret, func(r rune) bool { return strings.ContainsRune("/?#@:", r) })...)
	}
	for _, found := range password.FindAllStringSubmatch(c.log, -1) {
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
