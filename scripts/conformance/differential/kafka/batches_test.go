package kafka

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The attributes of a record batch, and the layout of its header.
const (
	codecBits        = 0x07
	appendTimeBit    = 0x08
	transactionalBit = 0x10
	controlBit       = 0x20

	lengthEnd, crcStart, crcEnd = 12, 17, 21
)

var (
	codecNames = []string{"none", "gzip", "snappy", "lz4", "zstd"}
	codecs     = []kgo.CompressionCodec{
		kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression(),
	}
	decompressor = kgo.DefaultDecompressor()
)

// payload parses a key or a value: "null", "*N" for N bytes, or the text itself.
func payload(word string) []byte {
	if size, ok := strings.CutPrefix(word, "*"); ok {
		return bytes.Repeat([]byte("x"), number[int](size))
	}
	if word == "null" {
		return nil
	}
	return []byte(word)
}

// newBatch makes a batch of records that are written as [KEY:]VALUE[@TIMESTAMP]. The options are codec=NAME,
// header=KEY:VALUE, and fault=NAME for a malformed batch.
func (s *session) newBatch(records []string) kmsg.RecordBatch {
	n, fault := int32(len(records)), s.step.Option("fault")
	b := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, LastOffsetDelta: n - 1, NumRecords: n, MaxTimestamp: -1,
		ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}
	for i, word := range records {
		word, stamp, _ := strings.Cut(word, "@")
		key, value, keyed := strings.Cut(word, ":")
		if !keyed {
			key, value = "null", word
		}
		timestamp := s.timestamp(cmp.Or(stamp, "t0"))
		if i == 0 {
			b.FirstTimestamp = timestamp
		}
		b.MaxTimestamp = max(b.MaxTimestamp, timestamp)
		r := kmsg.Record{TimestampDelta64: timestamp - b.FirstTimestamp, OffsetDelta: int32(i), Key: payload(key),
			Value: payload(value)}
		if fault == "offset-delta" {
			r.OffsetDelta *= 2
		}
		for _, option := range s.step.Options() {
			if key, value, _ := strings.Cut(option[1], ":"); option[0] == "header" {
				r.Headers = append(r.Headers, kmsg.Header{Key: key, Value: payload(value)})
			}
		}
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		b.Records = r.AppendTo(b.Records)
	}
	if codec := slices.Index(codecNames, s.step.Option("codec")); codec > 0 {
		compressor, _ := kgo.DefaultCompressor(codecs[codec]) // fails only for unknown codecs
		b.Records, _ = compressor.Compress(new(bytes.Buffer), b.Records)
		b.Attributes = int16(codec)
	}
	return b
}

// encode applies the option fault, and adds the length and the checksum.
func (s *session) encode(b kmsg.RecordBatch) []byte {
	fault := s.step.Option("fault")
	switch fault {
	case "count":
		b.NumRecords++
	case "missing-record":
		b.NumRecords++
		b.LastOffsetDelta++
	case "base-offset":
		b.FirstOffset = 7
	case "max-timestamp":
		b.MaxTimestamp += 500
	case "control":
		b.Attributes |= controlBit
	case "append-time":
		b.Attributes |= appendTimeBit
	case "transactional":
		b.Attributes |= transactionalBit
	case "codec":
		b.Attributes |= codecBits
	case "magic":
		b.Magic = 3
	}
	data := b.AppendTo(nil)
	binary.BigEndian.PutUint32(data[lengthEnd-4:], uint32(len(data)-lengthEnd))
	binary.BigEndian.PutUint32(data[crcStart:], crc32.Checksum(data[crcEnd:], crc32.MakeTable(crc32.Castagnoli)))
	switch fault {
	case "crc":
		data[crcStart]++
	case "truncated":
		return data[:len(data)-1]
	case "twice":
		return slices.Concat(data, data)
	}
	return data
}

// eachBatch decodes the complete batches in a response. Clients ignore an incomplete batch at the end.
func eachBatch(data []byte, visit func(kmsg.RecordBatch, []kmsg.Record)) {
	for {
		var b kmsg.RecordBatch
		if b.ReadFrom(data) != nil {
			return
		}
		data = data[lengthEnd+b.Length:]
		plain, _ := decompressor.Decompress(b.Records, kgo.CompressionCodecType(b.Attributes&codecBits))
		var records []kmsg.Record
		for r := (kmsg.Record{}); r.ReadFrom(plain) == nil; r = (kmsg.Record{}) {
			records = append(records, r)
			plain = plain[len(binary.AppendVarint(nil, int64(r.Length)))+int(r.Length):]
		}
		visit(b, records)
	}
}

// batches returns a line for each batch.
func (s *session) batches(data []byte) (lines []string) {
	eachBatch(data, func(b kmsg.RecordBatch, records []kmsg.Record) {
		words := []string{codecNames[b.Attributes&codecBits], "max=" + s.timeText(b.MaxTimestamp)}
		if flags := b.Attributes &^ codecBits; flags != 0 {
			words = append(words, fmt.Sprintf("flags=%#x", flags))
		}
		if b.ProducerID >= 0 {
			words = append(words, fmt.Sprintf("by=%s/%d seq=%d", s.aliases[b.ProducerID], b.ProducerEpoch, b.FirstSequence))
		}
		for _, r := range records {
			words = append(words, s.recordText(b, r))
		}
		lines = append(lines, "["+strings.Join(words, " ")+"]")
	})
	return lines
}

func (s *session) recordText(b kmsg.RecordBatch, r kmsg.Record) string {
	show := func(data []byte) string {
		if data == nil {
			return "null"
		}
		return short(string(data))
	}
	offset, timestamp := b.FirstOffset+int64(r.OffsetDelta), b.FirstTimestamp+r.TimestampDelta64
	if b.Attributes&controlBit != 0 {
		return fmt.Sprintf("%d:marker-%x", offset, r.Key)
	}
	if b.Attributes&appendTimeBit != 0 {
		timestamp = b.MaxTimestamp
	}
	text := fmt.Sprintf("%d:%s:%s@%s", offset, show(r.Key), show(r.Value), s.timeText(timestamp))
	for _, h := range r.Headers {
		text += fmt.Sprintf("+%s:%s", h.Key, show(h.Value))
	}
	return text
}
