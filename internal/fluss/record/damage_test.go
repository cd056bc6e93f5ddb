package record

import (
	"bytes"
	"errors"
	"hash/crc32"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/alloctest"
)

// resealed returns a copy of a batch with a length and a checksum that fit.
func resealed(batch []byte) []byte {
	b := slices.Clone(batch)
	crc := crcAt
	if b[magicAt] == 2 {
		crc += 4
	}
	le.PutUint32(b[lengthAt:], uint32(len(b)-magicAt))
	le.PutUint32(b[crc:], crc32.Checksum(b[crc+4:], castagnoli))
	return b
}

// decode decodes one batch, and checks that any error is one of the package's.
func decode(t testing.TB, b []byte) (rows []Row, err error) {
	batch, _, err := Next(b)
	if err == nil {
		rows, err = batch.Rows(nine, 0)
	}
	if err != nil {
		require.True(t, err == ErrCut || errors.Is(err, ErrCorrupt) || errors.Is(err, ErrUnsupported), "%v", err)
	}
	return rows, err
}

func limitInflation(t testing.TB, size int) {
	before := maxInflated
	maxInflated = size
	t.Cleanup(func() { maxInflated = before })
}

func TestNextChangedByte(t *testing.T) {
	for _, name := range []string{"arrow-none-1", "arrow-none-statistics-5"} {
		batch := readGolden(t)[name]
		for at := range batch {
			if setByServer := at < lengthAt || (at >= commitAt && at < crcAt); setByServer {
				continue
			}
			b := slices.Clone(batch)
			b[at] ^= 0x11
			_, _, err := Next(b)
			require.Error(t, err, "%s, byte %d", name, at)
		}
	}
}

func TestNextCut(t *testing.T) {
	batch := readGolden(t)["arrow-none-1"]
	for n := range batch {
		_, rest, err := Next(slices.Concat(batch, batch[:n]))
		require.NoError(t, err)
		_, _, err = Next(rest)
		require.Equal(t, ErrCut, err, "%d bytes", n)
	}
}

func TestNextBadHeader(t *testing.T) {
	with := func(at int, v int32) []byte {
		b := readGolden(t)["arrow-none-statistics-5"]
		le.PutUint32(b[at:], uint32(v))
		return b
	}
	overflowing := with(0, 0)
	Stamp(overflowing, math.MaxInt64-2, 0)
	for why, b := range map[string][]byte{
		"negative count":              resealed(with(countAt, -1)),
		"more offsets than rows":      resealed(with(deltaAt, 5)),
		"negative last offset delta":  resealed(with(deltaAt, -2)),
		"negative base offset":        with(4, -1),
		"end overflows":               overflowing,
		"negative length":             with(lengthAt, -1),
		"length below the header":     with(lengthAt, 35),
		"statistics beyond the batch": resealed(with(headerSize, math.MaxInt32)),
		"negative statistics":         resealed(with(headerSize, -1)),
	} {
		_, _, err := Next(b)
		require.ErrorIs(t, err, ErrCorrupt, why)
	}
	_, _, err := Next(resealed(with(magicAt, 3)))
	require.ErrorIs(t, err, ErrUnsupported)
}

func TestNextMagicTwo(t *testing.T) {
	b := slices.Insert(readGolden(t)["arrow-none-statistics-changes-5"], crcAt, 9, 9, 9, 9)
	b[magicAt] = 2
	rows, err := decode(t, resealed(b))
	require.NoError(t, err)
	require.Equal(t, sampleRows(5, true), rows)
}

// A body with a valid checksum is still untrusted.
func TestRowsDamaged(t *testing.T) {
	limitInflation(t, 1<<22)
	for _, name := range []string{"arrow-none-nulls-3", "arrow-none-changes-5", "arrow-lz4-1", "arrow-zstd-1"} {
		golden := readGolden(t)[name]
		failed := 0
		for at := headerSize; at < len(golden); at++ {
			for _, v := range []byte{0x00, 0x01, 0x7f, 0x80, 0xff} {
				b := slices.Clone(golden)
				b[at] = v
				if _, err := decode(t, resealed(b)); err != nil {
					failed++
				}
			}
			_, err := decode(t, resealed(golden[:at]))
			require.Error(t, err, "%s cut at %d", name, at)
		}
		require.NotZero(t, failed, name)
	}
}

// Huge lengths and counts, at any position of a batch, cause no large allocation.
func TestRowsHugeLength(t *testing.T) {
	for _, name := range []string{"arrow-none-nulls-3", "arrow-none-statistics-changes-5"} {
		alloctest.HugeLengths(readGolden(t)[name], func(damaged []byte) {
			alloctest.AtMost(t, 1<<20, func() { _, _ = decode(t, resealed(damaged)) })
		})
	}
}

func TestInflateLimit(t *testing.T) {
	limitInflation(t, 10_000)
	_, err := decode(t, readGolden(t)["arrow-lz4-nulls-64"])
	require.ErrorIs(t, err, ErrUnsupported)
}

func TestInflateWrongSize(t *testing.T) {
	plain := bytes.Repeat([]byte("intent"), 100)
	var lz4Frame bytes.Buffer
	w := lz4.NewWriter(&lz4Frame)
	_, err := w.Write(plain)
	require.NoError(t, errors.Join(err, w.Close()))
	z, err := zstd.NewWriter(nil)
	require.NoError(t, err)
	for codec, frame := range map[int][]byte{codecLZ4: lz4Frame.Bytes(), codecZSTD: z.EncodeAll(plain, nil)} {
		for _, declared := range []uint64{0, 599, 600, 601, 100 << 20} {
			alloctest.AtMost(t, 20<<20, func() {
				got, err := inflate(codec, append(le.AppendUint64(nil, declared), frame...), maxInflated)
				if declared == 600 {
					require.Equal(t, plain, got)
				} else {
					require.ErrorIs(t, err, ErrCorrupt, "codec %d, declared %d", codec, declared)
				}
			})
		}
	}
}

func TestDecodeValuesDamaged(t *testing.T) {
	batch := readGolden(t)["values-3"]
	for n := 1; n < len(batch); n++ {
		_, err := DecodeValues(batch[:n], nine, onlySchema(7))
		require.ErrorIs(t, err, ErrCorrupt, "%d bytes", n)
	}
	_, err := DecodeValues(append(batch, 0), nine, onlySchema(7))
	require.ErrorIs(t, err, ErrCorrupt)
	_, err = DecodeValues(batch, nine, onlySchema(8))
	require.ErrorIs(t, err, ErrUnsupported)
}

func TestSchemaCheck(t *testing.T) {
	schema := Schema{{Name: "a", Kind: STRING, NotNull: true}, {Name: "b", Kind: INT}}
	require.NoError(t, schema.Check([]Row{{String("x"), {}}}))
	for _, row := range []Row{{{}, Int(1)}, {String("x"), Bigint(1)}, {Bytes("x"), Int(1)}, {String("x")}} {
		require.Error(t, schema.Check([]Row{row}), "%v", row)
	}
}

// FuzzDecode fixes the checksum of each input, so that the fuzzer reaches the body.
func FuzzDecode(f *testing.F) {
	limitInflation(f, 1<<22)
	for name, batch := range readGolden(f) {
		if len(batch) < 8192 && strings.HasPrefix(name, "arrow") {
			f.Add(batch)
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) < headerSize {
			return
		}
		if rows, _ := decode(t, resealed(b)); len(rows) > 0 {
			again, err := decode(t, Encode(goldenHeader, nine, rows))
			require.NoError(t, err)
			require.Equal(t, rows, again)
		}
	})
}

// FuzzNext leaves the bytes as they are: headers, cuts and checksums.
func FuzzNext(f *testing.F) {
	golden := readGolden(f)
	f.Add(slices.Concat(golden["arrow-none-1"], golden["arrow-none-statistics-5"]))
	f.Fuzz(func(t *testing.T, log []byte) {
		for {
			batch, rest, err := Next(log)
			if err != nil {
				return
			}
			require.Greater(t, batch.End, batch.Base)
			require.LessOrEqual(t, len(rest), len(log)-headerSize)
			log = rest
		}
	})
}

func FuzzDecodeValues(f *testing.F) {
	f.Add(readGolden(f)["values-3"])
	f.Fuzz(func(t *testing.T, b []byte) {
		rows, _ := DecodeValues(b, nine, onlySchema(7))
		for _, row := range rows {
			again, err := DecodeValue(appendCompacted([]byte{7, 0}, row), nine, onlySchema(7))
			require.NoError(t, err)
			require.Equal(t, row, again)
		}
	})
}
