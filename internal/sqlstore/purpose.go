package sqlstore

import "context"

// Purpose is the reason why a SQLite log is opened for writing. intentctl passes it in the context
// of sqlitestore.Open, because programs have no use for it, and it would otherwise be an option.
type Purpose uint8

const (
	// Run is the purpose of a program. It upgrades a log in an older format.
	Run Purpose = iota

	// Operate refuses a log in an older format. An operator's intentctl may be newer than the
	// release that is running, which couldn't start again after an upgrade.
	Operate

	// Restore is like Run, but also accepts a log that lacks its -acked file, and marks it as a
	// backup.
	Restore
)

type purposeKey struct{}

// WithPurpose returns a context that carries p.
func WithPurpose(ctx context.Context, p Purpose) context.Context {
	return context.WithValue(ctx, purposeKey{}, p)
}

// PurposeOf returns the purpose in ctx, or [Run] if there is none.
func PurposeOf(ctx context.Context) Purpose {
	p, _ := ctx.Value(purposeKey{}).(Purpose)
	return p
}
