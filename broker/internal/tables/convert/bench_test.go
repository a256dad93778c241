package convert_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert/converttest"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// benchFields are repeated three times. They have IDs, counters, measurements, codes and prose.
var benchFields = []string{`"long"`, `"int"`, `"double"`, `"boolean"`,
	`{"type":"long","logicalType":"timestamp-millis"}`,
	`"string"`, `["null","string"]`, `{"type":"array","items":"string"}`, `"string"`, `"float"`}

func benchSchema() string {
	var fields []string
	for i := range 3 * len(benchFields) {
		fields = append(fields, fmt.Sprintf(`{"name":"f%d","type":%s}`, i, benchFields[i%len(benchFields)]))
	}
	return `{"type":"record","name":"Event","fields":[` + strings.Join(fields, ",") + `]}`
}

// benchWords returns a function that draws words as often as prose does.
func benchWords(random *rand.Rand) func() string {
	words := make([]string, 5000)
	for i := range words {
		for range 3 + random.IntN(7) {
			words[i] += string(rune('a' + random.IntN(26)))
		}
	}
	zipf := rand.NewZipf(random, 1.1, 2, uint64(len(words)-1))
	return func() string { return words[zipf.Uint64()] }
}

func benchValue(random *rand.Rand, word func() string, n int64) (b []byte) {
	text := func(s string) { b = append(binary.AppendVarint(b, int64(len(s))), s...) }
	for range 3 {
		b = binary.AppendVarint(b, n)
		b = binary.AppendVarint(b, random.Int64N(1000))
		b = binary.LittleEndian.AppendUint64(b, math.Float64bits(float64(random.IntN(100_000))/100))
		b = append(b, byte(random.IntN(2)))
		b = binary.AppendVarint(b, 1_800_000_000_000+n)
		text(fmt.Sprintf("%016x%016x", random.Uint64(), random.Uint64()))
		b = append(b, 2)
		text(fmt.Sprint("region-", random.IntN(20)))
		b = append(b, 6)
		for range 3 {
			text(word())
		}
		b = append(b, 0)
		var prose string
		for len(prose) < 244 {
			prose += word() + " "
		}
		text(prose)
		b = binary.LittleEndian.AppendUint32(b, math.Float32bits(random.Float32()))
	}
	return b
}

type oneDecoder struct{ decoder typed.Decoder }

func (s oneDecoder) Decoder(_ context.Context, _ *record.Header, r *record.Record) (typed.Decoder, []byte, error) {
	return s.decoder, r.Value, nil
}

type discard struct{ format.Files }

func (discard) Create(context.Context, string, []byte) error { return nil }

func BenchmarkConvertAvro(b *testing.B) {
	parsed, err := schema.Parse(schema.Avro, benchSchema(), nil)
	if err != nil {
		b.Fatal(err)
	}
	decoder, err := parsed.Decoder(nil)
	if err != nil {
		b.Fatal(err)
	}
	const batches, batchRecords = 512, 64
	random := rand.New(rand.NewPCG(1, 2))
	log, word, size := &converttest.Log{}, benchWords(random), 0
	for i := range batches {
		values := make([][]byte, batchRecords)
		for j := range values {
			values[j] = benchValue(random, word, int64(i*batchRecords+j))
			size += len(values[j])
		}
		log.Append(converttest.Batch(0, record.None, values...))
	}
	l := newLeader(b, log)
	l.req.Schema = columns.Base()
	l.evolve(decoder.Type())
	l.req.Spec, _ = columns.Spec(l.req.Schema, nil, 999, settings.Of(nil).PartitionBy)
	l.cfg.Schemas = func(*convert.Request) convert.Schemas { return oneDecoder{decoder} }
	files, err := l.cfg.Open(l.req.Location)
	if err != nil {
		b.Fatal(err)
	}
	l.cfg.Open = func(string) (format.Files, error) { return discard{files}, nil }
	b.SetBytes(int64(size))
	b.ReportAllocs()
	var stored int64
	for b.Loop() {
		result := l.convert(start)
		if r := result.Ranges[0]; r.Rows != batches*batchRecords || r.ErrorRows != 0 {
			b.Fatalf("got %+v", r)
		}
		stored = 0
		for _, file := range result.Files {
			stored += file.Bytes
		}
	}
	b.ReportMetric(float64(size)/batches/batchRecords, "B/record")
	b.ReportMetric(float64(size)/float64(stored), "ratio")
}
