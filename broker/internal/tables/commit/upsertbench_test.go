package commit

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"runtime/metrics"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tables/tablestest"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

var commitRecords = flag.Int64("commit-records", 1_000_000, "the records of each commit in BenchmarkTable")

const benchSchema = `{"type":"record","name":"Account","fields":[{"name":"id","type":"long"},
{"name":"changed","type":{"type":"long","logicalType":"timestamp-millis"}},{"name":"level","type":"int"},
{"name":"balance","type":"double"},{"name":"region","type":"string"},{"name":"mail","type":"string"},
{"name":"address","type":"string"}]}`

const benchKeySchema = `{"type":"record","name":"Key","fields":[{"name":"id","type":"long"}]}`

// BenchmarkTable inserts keys in no order, and then updates as many at random. It has one worker with the default
// memory, and a directory as its store. The rates include conversion, commits and the folding of deletes, and leave
// out the making of the records. The peak is that of the live heap after a garbage collection.
func BenchmarkTable(b *testing.B) {
	for _, millions := range []int64{1, 10} {
		for _, kind := range []string{"append", "upsert", "upsert-key-schema"} {
			b.Run(fmt.Sprintf("keys=%dM/%s", millions, kind), func(b *testing.B) {
				for b.Loop() {
					benchmarkTable(b, millions*1_000_000, kind)
				}
			})
		}
	}
}

func benchmarkTable(b *testing.B, keys int64, kind string) {
	upsert := kind != "append"
	t, peak := newBenchTable(b, keys, upsert), watchHeap()
	t.src.Columns = kind == "upsert-key-schema"
	b.ReportMetric(float64(keys)/t.take(keys).Seconds(), "inserts/s")
	b.ReportMetric(float64(keys)/t.take(keys).Seconds(), "updates/s")
	b.ReportMetric(t.take(10).Seconds()*1000, "ms/10-updates")
	b.ReportMetric(t.take(10_000).Seconds()*1000, "ms/10000-updates")
	b.ReportMetric(float64(peak())/(1<<20), "peak-MiB")
	if p := t.progress; p.ErrorRows > 0 || upsert && p.Rows != keys {
		b.Fatalf("the progress is %+v", p)
	}
}

func watchHeap() (peak func() uint64) {
	runtime.GC()
	result := make(chan uint64)
	go func() {
		sample, highest := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}, uint64(0)
		for ticks := time.Tick(5 * time.Millisecond); ; {
			metrics.Read(sample)
			highest = max(highest, sample[0].Value.Uint64())
			select {
			case <-ticks:
			case result <- highest:
				return
			}
		}
	}()
	return func() uint64 { return <-result }
}

// benchTable is a cluster whose one log makes its records when they are read.
type benchTable struct {
	b          *testing.B
	src        Source
	committer  *committer
	decoder    typed.Decoder
	keyDecoder typed.Decoder
	progress   Progress
	keys       int64
	// end is that of the log, and making the time that its reads have taken.
	end, making atomic.Int64
}

func newBenchTable(b *testing.B, keys int64, upsert bool) *benchTable {
	t := &benchTable{b: b, keys: keys,
		src: Source{ClusterID: "one", Topic: "t", KeyIDs: true, Leaders: []int32{0}, Settings: settings.Of(nil)}}
	t.src.Settings.Mode, t.src.Settings.CommitEvery, t.src.Settings.Upsert = settings.Schema, 0, upsert
	t.decoder, t.keyDecoder = benchDecoder(b, benchSchema), benchDecoder(b, benchKeySchema)
	house := tablestest.NewWarehouse(b)
	house.Store = objectstore.NewDir(b.TempDir())
	t.committer = newCommitter(Config{Cluster: t, Catalog: house.Catalog, Open: house.Open,
		Budget: convert.NewBudget(1, 256<<20)})
	t.committer.step(b.Context())
	return t
}

func benchDecoder(b *testing.B, text string) (decoder typed.Decoder) {
	parsed, err := schema.Parse(schema.Avro, text, nil)
	if err == nil {
		decoder, err = parsed.Decoder(nil)
	}
	if err != nil {
		b.Fatal(err)
	}
	return decoder
}

// take appends records, and returns the time that the table has needed for them.
func (t *benchTable) take(records int64) time.Duration {
	began := time.Now()
	for ; records > 0; records -= *commitRecords {
		end := record.Offset(t.end.Add(min(records, *commitRecords)))
		for t.progress.Next[0] < end {
			t.committer.step(t.b.Context())
			if p := t.progress; p.Problem+p.Warning+p.Stopped != "" {
				t.b.Fatalf("the progress is %+v", p)
			}
		}
	}
	return time.Since(began) - time.Duration(t.making.Swap(0))
}

func (t *benchTable) Source(context.Context) (Source, error)     { return t.src, nil }
func (t *benchTable) LocalSource() (Source, error)               { return t.src, nil }
func (t *benchTable) Idle(context.Context, []record.Offset) bool { return false }

func (t *benchTable) Publish(_ context.Context, p Progress) error {
	t.progress = p
	return nil
}

func (t *benchTable) Convert(ctx context.Context, _ int32, req *convert.Request) (*convert.Result, error) {
	return convert.Convert(ctx, convert.Config{
		Log:     func(context.Context, string, [16]byte, int32) (convert.Log, error) { return t, nil },
		Schemas: func(*convert.Request) convert.Schemas { return t },
		Open:    t.committer.Open, Budget: t.committer.Budget, RecordsBytesMax: 1 << 20,
	}, req)
}

func (t *benchTable) Decoder(_ context.Context, _ *record.Header, r *record.Record) (typed.Decoder, []byte, error) {
	return t.decoder, r.Value, nil
}

func (t *benchTable) Key(_ context.Context, _ *record.Header, r *record.Record) (convert.Key, error) {
	return convert.Key{Decoder: t.keyDecoder, Prefix: r.Key[:5], Payload: r.Key[5:], Encoding: "e"}, nil
}

func (*benchTable) ForeignKey(context.Context, *record.Record) (convert.Key, error) {
	return convert.Key{}, nil
}

func (t *benchTable) Offsets(context.Context) (record.Offsets, error) {
	end := record.Offset(t.end.Load())
	return record.Offsets{Stable: end, HighWatermark: end}, nil
}

func (t *benchTable) Read(_ context.Context, from record.Offset, _ int) (record.Read, error) {
	began := time.Now()
	defer func() { t.making.Add(int64(time.Since(began))) }()
	builder, next := record.NewBuilder(record.BuilderOptions{}), min(from+1000, record.Offset(t.end.Load()))
	var r record.Record
	for offset := from; offset < next; offset++ {
		t.fill(&r, int64(offset))
		if err := builder.Append(r); err != nil {
			return record.Read{}, err
		}
	}
	batch, err := builder.Build()
	if err != nil {
		return record.Read{}, err
	}
	record.Stamp(batch, from, 0)
	return record.Read{Batches: [][]byte{batch}, Next: next}, nil
}

// fill makes a record of about 100 bytes.
func (t *benchTable) fill(r *record.Record, offset int64) {
	const prime = 2_654_435_761
	random := rand.NewPCG(uint64(offset), 1)
	draw := func(n int64) int64 { return int64(random.Uint64() % uint64(n)) }
	id := offset * prime % t.keys
	if offset >= t.keys {
		id = draw(t.keys)
	}
	r.Timestamp, r.Key = secondDay.UnixMilli()+offset/100, strconv.AppendInt(append(r.Key[:0], "account-"...), id, 10)
	if t.src.Columns {
		r.Key = binary.AppendVarint(append(r.Key[:0], 0, 0, 0, 0, 1), id)
	}
	v := binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(r.Value[:0], id), r.Timestamp), draw(10))
	v = binary.LittleEndian.AppendUint64(v, math.Float64bits(float64(draw(1_000_000))/100))
	text := func(n int64, suffix string) {
		start := len(v)
		v = append(strconv.AppendInt(append(v, 0), n, 36), suffix...)
		v[start] = byte(2 * (len(v) - start - 1))
	}
	text(draw(20), "-region")
	text(draw(1<<40), "@mail.example.com")
	text(draw(1<<30), " Station Road, Springfield")
	r.Value = v
}
