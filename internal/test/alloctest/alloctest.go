// Package alloctest checks how much memory code keeps, and how much a decoder allocates for
// untrusted input.
package alloctest

import (
	"encoding/binary"
	"runtime"
	"slices"
	"testing"
)

// AtMost calls fn and returns the number of bytes that it allocated, including any that were freed
// again. It fails the test if that exceeds limit. No other goroutine may allocate in the meantime.
func AtMost(tb testing.TB, limit uint64, fn func()) uint64 {
	tb.Helper()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	fn()
	runtime.ReadMemStats(&after)
	got := after.TotalAlloc - before.TotalAlloc
	if got > limit {
		tb.Errorf("%d bytes were allocated, want at most %d", got, limit)
	}
	return got
}

// Live returns the size of the reachable objects on the heap, in bytes.
func Live() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // The second one empties every sync.Pool.
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// hugeLengths are huge lengths and counts, in several encodings.
var hugeLengths = [][]byte{
	{0xff, 0xff, 0xff, 0x7f},       // 2 GiB, little-endian
	{0x7f, 0xff, 0xff, 0xff},       // and big-endian
	{0x00, 0x00, 0x00, 0x40},       // 1 GiB
	{0xff, 0xff, 0xff, 0xff},       // -1, or 4 GiB
	{0xff, 0xff, 0xff, 0xff, 0x07}, // 2 GiB as a varint
	binary.LittleEndian.AppendUint64(nil, 1<<40),
}

// HugeLengths calls fn with copies of b in which one position is overwritten with a huge length. It
// returns the number of calls.
func HugeLengths(b []byte, fn func(damaged []byte)) (count int) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // AtMost stops the world, which is cheap with one thread
	for at := range b {
		for _, length := range hugeLengths {
			damaged := slices.Clone(b)
			if copy(damaged[at:], length) < len(length) {
				continue
			}
			fn(damaged)
			count++
		}
	}
	return count
}
