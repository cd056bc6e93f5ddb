package fluss

import (
	"errors"
	"fmt"

	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
)

// The errors of this package, for use with errors.Is.
var (
	ErrClosed   = errors.New("client is closed")
	ErrNotFound = errors.New("table doesn't exist")
	ErrDropped  = errors.New("table was dropped")
	ErrTooLarge = errors.New("rows are too large for one batch")
	ErrCorrupt  = record.ErrCorrupt
	// ErrUnsupported reports a table, a batch or a server that this client can't use.
	ErrUnsupported = record.ErrUnsupported
	// ErrNoLeader reports that the coordinator missed the creation of a table. Fluss 0.9 creates
	// an empty entry in ZooKeeper and then fills it, and a slow coordinator ignores an entry
	// that is already full.
	ErrNoLeader = errors.New("table has no leader: restart the coordinator")
	// ErrNoLeaderKnown reports that a bucket has no leader at the moment, as during a failover.
	ErrNoLeaderKnown = fmt.Errorf("%w: no leader is known", errNoResponse)
	// ErrExpired reports that the table's TTL has removed an offset.
	ErrExpired = errors.New("offset has expired")
	// ErrRegressed reports that a bucket has lost its last records.
	ErrRegressed = errors.New("bucket has lost records")
	// ErrRemote reports that a record has moved to remote storage and couldn't be read from there.
	ErrRemote = errors.New("remote storage is not readable")
	// ErrUnsafePassword reports that the password was withheld; see Options.User for the rules.
	ErrUnsafePassword = errors.New("refusing to send the password")
)

var (
	errNoResponse  = errors.New("no response")
	errProtocol    = errors.New("response violates the protocol")
	errMisdirected = errors.New("the address seems to lead to another server of the cluster")
)

// serverError is a server's refusal of a request.
type serverError struct {
	addr    string
	code    wire.Code
	message string
}

func (e *serverError) Error() string {
	// The message may be a long Java stack trace.
	return fmt.Sprintf("%s responded with error %s: %.256q", e.addr, e.code, e.message)
}

// CodeOf returns the code with which a server refused a request, or NONE for other errors.
func CodeOf(err error) wire.Code {
	if e, ok := errors.AsType[*serverError](err); ok {
		return e.code
	}
	return wire.Code_NONE
}

// isMissing reports whether a server has answered that a table doesn't exist.
func isMissing(err error) bool {
	code := CodeOf(err)
	return code == wire.Code_TABLE_NOT_EXIST || code == wire.Code_DATABASE_NOT_EXIST
}

// finalError is an error that is not retried, whatever it wraps.
type finalError struct{ error }

func (e finalError) Unwrap() error { return e.error }

// isTransient reports whether a request is worth retrying after attempt n, counted from 0, has
// failed with err.
func isTransient(err error, n int) bool {
	if _, final := errors.AsType[finalError](err); final || errors.Is(err, ErrUnsafePassword) {
		return false
	}
	switch CodeOf(err) {
	case wire.Code_NONE:
		return errors.Is(err, errNoResponse)
	case wire.Code_UNKNOWN_SERVER_ERROR: // a race in the server, or a bug that would repeat
		return n < 4
	case wire.Code_NETWORK_EXCEPTION, wire.Code_REQUEST_TIME_OUT, wire.Code_SCHEMA_NOT_EXIST,
		wire.Code_NOT_LEADER_OR_FOLLOWER, wire.Code_LEADER_NOT_AVAILABLE, wire.Code_FENCED_LEADER_EPOCH,
		wire.Code_UNKNOWN_TABLE_OR_BUCKET, wire.Code_NOT_COORDINATOR_LEADER, wire.Code_RETRIABLE_AUTHENTICATION,
		wire.Code_NOT_ENOUGH_REPLICAS, wire.Code_NOT_ENOUGH_REPLICAS_AFTER_APPEND,
		wire.Code_STORAGE, wire.Code_LOG_STORAGE, wire.Code_KV_STORAGE, wire.Code_STORAGE_BACKPRESSURE:
		return true
	}
	return false
}
