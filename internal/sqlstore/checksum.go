package sqlstore

import (
	"encoding/binary"
	"strconv"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// Checksum returns the first eight bytes of an event's SHA-256 hash, as a big-endian number. The
// hash covers the columns as text, in order and separated by line feeds, so that an SQL query can
// compute the same value.
func Checksum(e *store.Event) int64 {
	b := make([]byte, 0, 1024) // on the stack
	for _, s := range [...]string{e.JobID, e.EventID} {
		b = append(append(b, s...), '\n')
	}

	for _, n := range [...]int32{e.Attempt, e.Step} {
		b = append(strconv.AppendInt(b, int64(n), 10), '\n')
	}
	for _, s := range [...]string{e.Type, e.ActionID, e.PayloadDigest} {
		b = append(append(b, s...), '\n')
	}
	b = append(strconv.AppendInt(b, e.EmittedAtMS, 10), '\n')
	sum := ids.Sum(b, e.Detail)
	return int64(binary.BigEndian.Uint64(sum[:8]))
}
