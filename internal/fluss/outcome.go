package fluss

import (
	"errors"
	"fmt"

	"github.com/intentlog/intentlog/internal/fluss/msg"
)

// Outcome is what is known of an append or a put when its call returns.
type Outcome uint8

const (
	// Unknown means that the rows may be in the log, or may still arrive there. It
	// is the zero value.
	Unknown Outcome = 0
	// NotStored means that the rows are not in the log, and never will be.
	NotStored Outcome = 1
	// Stored means that all in-sync replicas have the rows.
	Stored Outcome = 2
)

func (o Outcome) String() string {
	switch o {
	case NotStored:
		return "not stored"
	case Stored:
		return "stored"
	}
	return "outcome unknown"
}

// AppendError is the error of every append and put that did not end as Stored.
type AppendError struct {
	Table   Path
	Bucket  int
	Outcome Outcome  // Unknown or NotStored
	Code    msg.Code // the server's last error code, or None
	Err     error
}

func (e *AppendError) Error() string {
	return fmt.Sprintf("append to table %s bucket %d: %s: %v", e.Table, e.Bucket, e.Outcome, e.Err)
}

func (e *AppendError) Unwrap() error { return e.Err }

// OutcomeOf returns the outcome for the error of an append or put: Stored for nil, and Unknown
// for an error that is not an AppendError.
func OutcomeOf(err error) Outcome {
	if err == nil {
		return Stored
	}
	var a *AppendError
	if errors.As(err, &a) {
		return a.Outcome
	}
	return Unknown
}

var (
	// ErrBaseOffset means that a server acknowledged a batch without an offset. Fluss
	// does that when it discards the data.
	ErrBaseOffset = errors.New("acknowledged without an offset")
	// ErrBatchTooLarge means that the rows of one call do not fit into one frame.
	ErrBatchTooLarge = errors.New("rows of one call exceed the frame limit")
)

// verdict is what a response proves about one copy of a batch, and what to do next.
type verdict struct {
	absent bool // this copy is proved not to be in the log
	retry  bool // send the same bytes again
	stale  bool // look up the leader first
	slow   bool // an operator has to act: wait longer
	renew  bool // get a new writer ID
}

// classify classifies the error code of an append or put. An unlisted code proves nothing, and is
// not retried.
func classify(code msg.Code) verdict {
	switch code {
	// Checked before anything is appended.
	case msg.NotEnoughReplicas, msg.StorageBackpressure:
		return verdict{absent: true, retry: true}
	case msg.UnknownTableOrBucket, msg.LeaderNotAvailable:
		return verdict{absent: true, retry: true, stale: true}
	case msg.DiskWriteLocked:
		return verdict{absent: true, retry: true, slow: true}
	case msg.UnsupportedVersion, msg.CorruptMessage, msg.TableNotExist, msg.RecordTooLarge, msg.CorruptRecord, msg.InvalidTable,
		msg.InvalidRequiredAcks, msg.NonPrimaryKeyTable, msg.InvalidTargetColumn, msg.PartitionNotExists, msg.Authenticate,
		msg.Authorization, msg.InvalidBucketRouting:
		return verdict{absent: true}
	// The server refused this copy because of its sequence. An earlier copy may be
	// stored. If there is none, the batch can be retried with a new writer ID.
	case msg.OutOfOrderSequence, msg.UnknownWriterID:
		return verdict{absent: true, renew: true}
	// The batch may have been appended, and may still be committed.
	case msg.RequestTimeOut, msg.NotEnoughReplicasAfterAppend:
		return verdict{retry: true}
	case msg.NotLeaderOrFollower, msg.LogStorage, msg.KvStorage, msg.Storage, msg.FencedLeaderEpoch, msg.NetworkException,
		msg.UnknownServerError:
		return verdict{retry: true, stale: true}
	}
	return verdict{}
}
