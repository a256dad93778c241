package record_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// withRecords returns the batch with other bytes behind its header.
func withRecords(batch []byte, c record.Compression, parts ...[]byte) []byte {
	b := append(slices.Clone(batch[:record.HeaderSize]), slices.Concat(parts...)...)
	b[22] |= byte(c)
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
	return reseal(b)
}

// TestCompressionThatClientsCannotRead: ValidateRecords passes what Java's client 4.1 and librdkafka 2.16 both read.
// The rest can still be decoded.
func TestCompressionThatClientsCannotRead(t *testing.T) {
	var text []byte
	for i := range 3000 {
		text = fmt.Appendf(text, "%04d: the same words again", i*7919%9973)
	}
	plain := recordtest.Strings([]string{string(text), string(text[1000:2000])})
	all := plain[record.HeaderSize:]
	first, second := all[:1000], all[1000:]
	pack := func(c record.Compression, b []byte) []byte {
		out, _ := record.Compress(c, b)
		return out
	}
	lz4With := func(opts ...lz4.Option) []byte {
		var out bytes.Buffer
		w := lz4.NewWriter(&out)
		_ = w.Apply(opts...)
		_, _ = w.Write(all)
		_ = w.Close()
		return out.Bytes()
	}
	zstdWindow := func(bits byte) []byte {
		var out bytes.Buffer
		w, _ := zstd.NewWriter(&out, zstd.WithWindowSize(1<<20))
		_, _ = w.Write(first)
		_ = w.Flush()
		_, _ = w.Write(second)
		_ = w.Close()
		out.Bytes()[5] = (bits - 10) << 3
		return out.Bytes()
	}
	const gz, sn, lz, zs = record.Gzip, record.Snappy, record.LZ4, record.Zstd
	frame, skippable := pack(lz, all), []byte{0x50, 0x2a, 0x4d, 0x18, 1, 0, 0, 0, 0}
	end := len(frame) - 4
	//lint:ignore SA1019 The test needs a block that S2 reads and Snappy does not.
	s2Block := s2.Encode(nil, all)
	xerialOfS2 := binary.BigEndian.AppendUint32(pack(sn, nil), uint32(len(s2Block)))

	for name, b := range map[string][]byte{
		"gzip":                   withRecords(plain, gz, pack(gz, all)),
		"xerial":                 withRecords(plain, sn, pack(sn, all)),
		"raw snappy":             withRecords(plain, sn, s2.EncodeSnappy(nil, all)),
		"lz4":                    withRecords(plain, lz, frame),
		"lz4 with checksums":     withRecords(plain, lz, lz4With(lz4.BlockChecksumOption(true))),
		"lz4 with its size":      withRecords(plain, lz, lz4With(lz4.SizeOption(uint64(len(all))))),
		"lz4, last block empty":  withRecords(plain, lz, frame[:end], []byte{0, 0, 0, 0x80}, frame[end:]),
		"zstd in several frames": withRecords(plain, zs, skippable, pack(zs, first), pack(zs, second)),
		"zstd of level 22":       withRecords(plain, zs, zstdWindow(27)),
	} {
		if err := record.ValidateRecords(b, 1<<20, false); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for name, b := range map[string][]byte{
		"two gzip members":     withRecords(plain, gz, pack(gz, first), pack(gz, second)),
		"S2":                   withRecords(plain, sn, s2Block),
		"S2 in xerial":         withRecords(plain, sn, xerialOfS2, s2Block),
		"two xerial streams":   withRecords(plain, sn, pack(sn, first), pack(sn, second)),
		"two lz4 frames":       withRecords(plain, lz, pack(lz, first), pack(lz, second)),
		"lz4, skippable first": withRecords(plain, lz, skippable, frame),
		"lz4, skippable last":  withRecords(plain, lz, frame, skippable),
		"lz4, legacy":          withRecords(plain, lz, lz4With(lz4.LegacyOption(true))),
		"lz4, linked blocks":   withRecords(plain, lz, frame[:4], []byte{0x40, 0x40, 0xc0}, frame[7:]),
		"lz4, empty block":     withRecords(plain, lz, frame[:7], []byte{0, 0, 0, 0x80}, frame[7:]),
		"lz4, block of none":   withRecords(plain, lz, frame[:7], []byte{1, 0, 0, 0, 0}, frame[7:]),
		"zstd, wider window":   withRecords(plain, zs, zstdWindow(28)),
	} {
		if err := record.ValidateRecords(b, 1<<20, false); !errors.Is(err, record.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
		if got, err := record.Decode(b, 1<<20); err != nil || len(got) != 2 {
			t.Errorf("%s, when it is stored: %d records, %v", name, len(got), err)
		}
	}
}

// TestVarintsThatJavaCannotRead: its client takes at most five bytes for all numbers of a record but the timestamp.
func TestVarintsThatJavaCannotRead(t *testing.T) {
	plain := recordtest.Strings([]string{"v"})
	const length, timestamp, numbers = 0, 1, 8
	for long := range numbers {
		for _, size := range []int{5, 6} {
			put := func(b []byte, number, v int) []byte {
				if number != long {
					return append(b, byte(2*v))
				}
				return slices.Concat(b, []byte{byte(2*v) | 0x80}, bytes.Repeat([]byte{0x80}, size-2), []byte{0})
			}
			// Attributes, deltas of timestamp and offset, key, value, and one header. All strings are empty.
			body := []byte{0}
			for i, v := range []int{0, 0, 0, 0, 1, 0, 0} {
				body = put(body, timestamp+i, v)
			}
			b := withRecords(plain, record.None, put(nil, length, len(body)), body)
			err := record.ValidateRecords(b, 1<<20, false)
			if refused := size == 6 && long != timestamp; refused != (err != nil) {
				t.Errorf("number %d in %d bytes: %v", long, size, err)
			}
			if _, err := record.Decode(b, 1<<20); err != nil {
				t.Errorf("number %d in %d bytes, when it is stored: %v", long, size, err)
			}
		}
	}
}
