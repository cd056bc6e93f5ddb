package record

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/alloctest"
)

// Huge lengths and counts, at any position of a batch with a valid checksum, cause no
// large allocation.
func TestDecodeHugeLength(t *testing.T) {
	lies, most := 0, uint64(0)
	for name, batch := range readGolden(t) {
		format := Arrow
		switch {
		case strings.HasPrefix(name, "indexed"):
			format = Indexed
		case !strings.HasPrefix(name, "arrow"):
			continue
		}
		if len(batch) > 2048 {
			continue
		}
		const unpacked = 1 << 18
		dec, err := NewDecoder(nine, format, &DecoderOptions{DecompressLimit: unpacked})
		require.NoError(t, err)
		_ = decodeAll(t, dec, batch) // what is made once, such as the tables of a decompressor
		lies += alloctest.HugeLengths(batch, func(damaged []byte) {
			damaged = resealed(damaged, func(b []byte) []byte { return b })
			most = max(most, alloctest.AtMost(t, 4*unpacked, func() { _ = decodeAll(t, dec, damaged) }))
		})
	}
	t.Logf("the dearest of %d lies cost %d bytes", lies, most)
	t.Log("huge claims in batches:", lies)
}
