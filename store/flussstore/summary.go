package flussstore

import (
	"crypto/sha256"
	"encoding/binary"
	"iter"
)

// key is a hash of a job's ID.
type key [16]byte

func keyOf(name string) key {
	sum := sha256.Sum256([]byte(name))
	return key(sum[:16])
}

// summary is the state of an ended job, in about 25 bytes. It is a list of varints: the commit
// time of the last event, the job's duration, the claim, and for each event the distance from
// the offset of the previous one. The empty summary is that of a job without events.
type summary string

func (j *job) summary() summary {
	b := make([]byte, 0, 64)
	for _, n := range [...]uint64{uint64(j.lastMS), uint64(j.lastMS - j.firstMS), j.claim} {
		b = binary.AppendUvarint(b, n)
	}
	before := int64(0)
	for _, offset := range j.at {
		b, before = binary.AppendUvarint(b, uint64(offset-before)), offset
	}
	return summary(b)
}

func (s summary) job() (j job) {
	if s == "" {
		return j
	}
	j.lastMS = s.next()
	j.firstMS = j.lastMS - s.next()
	j.claim = uint64(s.next())
	for offset := int64(0); s != ""; j.Events++ {
		offset += s.next()
		j.at = append(j.at, offset)
	}
	return j
}

func (s summary) lastMS() int64 { return s.next() }

// next removes the first varint and returns it.
func (s *summary) next() int64 {
	n, size := binary.Uvarint([]byte((*s)[:min(len(*s), binary.MaxVarintLen64)]))
	if size <= 0 {
		size = len(*s)
	}
	*s = (*s)[size:]
	return int64(n)
}

// appendEntry appends a job to a list of summaries.
func appendEntry(list []byte, k key, s summary) []byte {
	return append(binary.AppendUvarint(append(list, k[:]...), uint64(len(s))), s...)
}

// entries iterates over a list of summaries. They share its memory.
func entries(list string) iter.Seq2[key, summary] {
	return func(yield func(key, summary) bool) {
		for rest := summary(list); len(rest) > len(key{}); {
			var k key
			rest = rest[copy(k[:], rest):]
			size := uint64(rest.next())
			if size > uint64(len(rest)) || !yield(k, rest[:size]) {
				return
			}
			rest = rest[size:]
		}
	}
}
