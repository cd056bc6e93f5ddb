package msg_test

import (
	"reflect"
	"testing"

	"github.com/intentlog/intentlog/internal/fluss/msg"
	"github.com/intentlog/intentlog/internal/test/alloctest"
)

// Huge lengths and counts, at any position of any message, cause no large allocation.
func TestDecodeHugeLength(t *testing.T) {
	lies, most := 0, uint64(0)
	msg.Keys(func(k msg.Key) bool {
		for _, m := range []msg.Message{k.NewRequest(), k.NewResponse()} {
			n := int64(0)
			fill(reflect.ValueOf(m).Elem(), &n)
			lies += alloctest.HugeLengths(m.Append(nil), func(damaged []byte) {
				most = max(most, alloctest.AtMost(t, 64<<10, func() { _ = m.Decode(damaged) }))
			})
		}
		return true
	})
	t.Logf("the dearest of %d lies cost %d bytes", lies, most)
	t.Log("huge claims in messages:", lies)
}
