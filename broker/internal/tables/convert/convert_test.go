package convert_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert/converttest"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tables/tablestest"
	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// leader converts logs to a table with the long column a.
type leader struct {
	t       testing.TB
	logs    []convert.Log
	schemas converttest.Schemas
	cfg     convert.Config
	req     convert.Request
}

func newLeader(t testing.TB, logs ...convert.Log) *leader {
	l := &leader{t: t, logs: logs}
	l.cfg = convert.Config{
		Log:     func(_ context.Context, _ string, _ [16]byte, p int32) (convert.Log, error) { return l.logs[p], nil },
		Schemas: func(*convert.Request) convert.Schemas { return &l.schemas },
		Open:    tablestest.NewWarehouse(t).Open, Budget: convert.NewBudget(1, 128<<20), RecordsBytesMax: 1 << 20,
		Panics: panics.NewReporter(hclog.NewNullLogger(), func(string) {}, nil),
	}
	l.req = convert.Request{Topic: "t", Mode: settings.Schema, Location: tablestest.Root + "/t", Schema: columns.Base()}
	l.evolve(converttest.TypeOf("a", typed.Long))
	return l
}

func (l *leader) evolve(t *typed.Type) {
	l.t.Helper()
	schema, _, err := columns.Evolve(l.req.Schema, l.req.Schema.HighestFieldID(), t)
	if err != nil {
		l.t.Fatal(err)
	}
	l.req.Schema = schema
}

// convert continues one partition for each position.
func (l *leader) convert(from ...convert.Position) *convert.Result {
	l.t.Helper()
	req := l.req
	for i, position := range from {
		req.From = append(req.From, convert.From{Partition: int32(i), Position: position})
	}
	result, err := convert.Convert(l.t.Context(), l.cfg, &req)
	if err != nil {
		l.t.Fatal(err)
	}
	if used, _ := l.cfg.Budget.Usage(); used != 0 {
		l.t.Errorf("%d bytes of the budget are still in use", used)
	}
	for _, log := range l.logs {
		if log, ok := log.(*converttest.Log); ok && log.Unreleased() != 0 {
			l.t.Errorf("%d reads were not released", log.Unreleased())
		}
	}
	return result
}

func (l *leader) rows(result *convert.Result) []converttest.Row {
	files, err := l.cfg.Open(l.req.Location)
	if err != nil {
		l.t.Fatal(err)
	}
	return converttest.Rows(l.t, files, result.Files)
}

// expect converts the first partition, and checks the rows and the next offset.
func (l *leader) expect(from convert.Position, next record.Offset, rows ...string) convert.Range {
	l.t.Helper()
	result := l.convert(from)
	r := result.Ranges[0]
	if got := converttest.Strings(l.rows(result)); !slices.Equal(got, rows) || r.Rows != int64(len(rows)) {
		l.t.Errorf("got the rows %q, counted as %d, and want %q", got, r.Rows, rows)
	}
	if r.First != from.Next || r.To.Next != next || r.Mismatch != "" {
		l.t.Errorf("got %+v, and want the range from %d to %d", r, from.Next, next)
	}
	return r
}

var start convert.Position

func TestOnlyCommittedRecordsBecomeRows(t *testing.T) {
	log := &converttest.Log{}
	log.Produce(0, "a=0", "a=1")
	log.Produce(7, "a=2")
	log.Produce(8, "a=3")
	log.End(7, false)
	log.End(8, true)
	log.Produce(7, "a=6")
	log.Produce(0, "a=7")
	l := newLeader(t, log)
	r := l.expect(convert.Position{Next: 1}, 6, "0/1 a=1", "0/3 a=3")
	if r.More || r.To.Last.Offset != 3 {
		t.Errorf("got %+v", r)
	}
	log.End(7, true)
	l.expect(r.To, 9, "0/6 a=6", "0/7 a=7")
}

func TestErrorRowsAndTombstones(t *testing.T) {
	log := &converttest.Log{}
	long := "\xff" + strings.Repeat("é", 2000)
	log.Produce(0, "a=x", "a:text", "a=panic", "b=x", "a=4")
	log.Append(converttest.Batch(0, record.Zstd, nil, []byte{}, []byte(long)))
	r := newLeader(t, log).expect(start, 8,
		"0/0 !a=x", "0/1 !a:text", "0/2 !a=panic", "0/3 !b=x", "0/4 a=4", "0/5 ", "0/6 !", "0/7 !"+long)
	if r.ErrorRows != 6 || len(r.LastError) > 512 || !utf8.ValidString(r.LastError) || r.LastError == "" {
		t.Errorf("got %d error rows, and the error %q", r.ErrorRows, r.LastError)
	}
}

func TestRawModeHasTheAppendTimeAndTheTextHeaders(t *testing.T) {
	r := record.Record{Timestamp: 1, Value: []byte("bytes"),
		Headers: []record.HeaderField{{Key: properties.MQTTCorrelationData, Value: []byte("c")}}}
	b := record.NewBuilder(record.BuilderOptions{})
	if err := b.Append(r); err != nil {
		t.Fatal(err)
	}
	batch, _ := b.Build()
	record.SetLogAppendTime(batch, 5000)
	log := &converttest.Log{}
	log.Append(batch)
	l := newLeader(t, log)
	l.req.Mode = settings.Raw
	l.evolve(columns.Raw)
	row := l.rows(l.convert(start))[0]
	headers := row.Flotilla["headers"].([]any)
	if row.Value != "bytes" || row.Flotilla["timestamp"] != int64(5_000_000) || len(headers) != 2 {
		t.Errorf("got %v with %v", row, row.Flotilla)
	}
}

func TestOutagesEndTheRangeWithoutARow(t *testing.T) {
	log, other := &converttest.Log{}, &converttest.Log{}
	log.Produce(0, "junk", "a=1")
	other.Produce(0, "junk")
	l := newLeader(t, log, other)
	l.schemas.Down.Store(true)
	r := l.expect(start, 1, "0/0 !junk")
	if !strings.Contains(r.Problem, "registry is down") {
		t.Errorf("got %+v", r)
	}
	l.schemas.Down.Store(false)
	l.expect(r.To, 2, "0/1 a=1")

	log.Fail(errors.New("not the leader"))
	if ranges := l.convert(start, start).Ranges; ranges[0].Problem == "" || ranges[0].Rows != 0 || ranges[1].Rows != 1 {
		t.Errorf("got %+v", ranges)
	}
}

func TestANeedIsMetOrRefused(t *testing.T) {
	log := &converttest.Log{}
	log.Produce(0, "a=0", "b=1", "c=2")
	l := newLeader(t, log, log)
	result := l.convert(start, start)
	if r := result.Ranges[0]; len(result.Needs) != 1 || r.To.Next != 1 || !r.More || r.Problem != "" {
		t.Fatalf("got %+v", result)
	}
	l.evolve(result.Needs[0])
	l.req.Refused = []convert.Refusal{{Type: convert.Fingerprint(converttest.TypeOf("c", typed.Long)), Reason: "no"}}
	if r := l.expect(result.Ranges[0].To, 3, "0/1 b=1", "0/2 !c=2"); r.LastError != "no" {
		t.Errorf("got %+v", r)
	}
}

func TestDeletedRecordsAreCounted(t *testing.T) {
	log := &converttest.Log{}
	log.Produce(0, "a=0")
	l := newLeader(t, log)
	at := l.expect(start, 1, "0/0 a=0").To
	log.Produce(0, "a=1")
	log.Jump()
	log.Produce(0, "a=2", "a=3")
	end := log.Bounds().HighWatermark
	log.Trim(end)
	r := l.expect(at, end)
	if r.Missed != 3 || r.MissedTo != end {
		t.Errorf("got %+v", r)
	}
	// The log's start may lie inside a batch.
	log.Produce(1, "a=4", "a=5")
	log.End(1, true)
	log.Trim(end + 1)
	l.expect(convert.Position{Next: end + 1, Last: at.Last}, end+3, fmt.Sprintf("0/%d a=5", end+1))
}

func TestDeletionIntoAGapMissesOnlyRecords(t *testing.T) {
	log := &converttest.Log{}
	log.Produce(0, "a=0")
	l := newLeader(t, log)
	at := l.expect(start, 1, "0/0 a=0").To
	log.Produce(0, "a=1")
	log.Jump()
	log.Trim(record.RecoveryGap / 2)
	if r := l.expect(at, log.Bounds().HighWatermark); r.Missed != 1 {
		t.Errorf("got %+v", r)
	}
}

// corrupt returns a batch of three records that has the right CRC, and of which only the first parses.
func corrupt() []byte {
	batch := converttest.Batch(0, record.None, []byte("a=0"), []byte("a=1"), []byte("a=2"))
	batch[record.HeaderSize+(len(batch)-record.HeaderSize)/3] = 0x7f
	binary.BigEndian.PutUint32(batch[17:], record.Checksum(batch))
	return batch
}

func TestUnreadableBatchesBecomeErrorRows(t *testing.T) {
	large := make([]byte, 2<<20)
	tooLarge, broken := converttest.Batch(0, record.Zstd, large, large), corrupt()
	flipped := converttest.Batch(0, record.None, []byte("a=1"))
	flipped[len(flipped)-2]++
	log := &converttest.Log{}
	for _, batch := range [][]byte{broken, flipped, tooLarge} {
		log.Append(batch)
	}
	l := newLeader(t, log)
	r := l.expect(start, 6, "0/0 a=0", "0/1 !"+string(broken), "0/2 !", "0/3 !"+string(flipped),
		"0/4 !"+string(tooLarge), "0/5 !")
	if r.ErrorRows != 5 || !strings.Contains(r.LastError, "offsets 4 to 5") {
		t.Errorf("got %+v", r)
	}
	log.Produce(0, "a=6")
	l.req.Strict = true
	l.expect(r.To, 7, "0/6 a=6")
	l.cfg.RecordsBytesMax = 8 << 20
	l.expect(r.To, 7, "0/6 a=6")
}

func FuzzBatch(f *testing.F) {
	f.Add(corrupt()[record.HeaderSize:], uint8(record.None))
	f.Add(converttest.Batch(0, record.Zstd, make([]byte, 99), nil, nil)[record.HeaderSize:], uint8(record.Zstd))
	f.Fuzz(func(t *testing.T, records []byte, compression uint8) {
		batch := append(converttest.Batch(0, record.None, nil, nil, nil)[:record.HeaderSize], records...)
		batch[22] = compression & 7
		binary.BigEndian.PutUint32(batch[8:], uint32(len(batch)-12))
		binary.BigEndian.PutUint32(batch[17:], record.Checksum(batch))
		if _, err := record.ParseHeader(batch); err != nil {
			return
		}
		log := &converttest.Log{}
		log.Append(batch)
		l := newLeader(t, log)
		l.req.Mode = settings.Raw
		l.evolve(columns.Raw)
		if r := l.convert(start).Ranges[0]; r.To.Next != 3 || r.Rows < 1 || r.Rows > 3 {
			t.Errorf("got %+v", r)
		}
	})
}

func TestPositionsAreComparedWithTheLog(t *testing.T) {
	// The table has the rows 0, 1 and 2. It has passed a commit marker, an aborted record and its marker.
	original := &converttest.Log{}
	original.Produce(0, "a=0")
	original.Produce(7, "a=1")
	original.Produce(0, "a=2")
	original.End(7, true)
	original.Produce(8, "a=4")
	original.End(8, false)
	at := newLeader(t, original).convert(start).Ranges[0].To
	grow := func(log *converttest.Log) { log.Produce(0, "a=10", "a=11", "a=12", "a=13", "a=14") }
	recovered := func(log *converttest.Log) {
		log.Jump()
		log.End(7, false)
		log.End(8, false)
		grow(log)
	}
	trim := func(log *converttest.Log) { log.Trim(6) }
	compact := func(log *converttest.Log) { log.Compact(func(o record.Offset) bool { return o == 2 }) }
	for name, c := range map[string]struct {
		kept           record.Offset
		epoch          int32
		change         func(*converttest.Log)
		normal, strict string
	}{
		"the same log":                         {6, -1, grow, "", ""},
		"other epochs":                         {6, 9, grow, "another record", ""},
		"a short log":                          {4, -1, (*converttest.Log).Elect, "log ends", "log ends"},
		"another record":                       {1, -1, grow, "another record", "another record"},
		"records in the place of aborted ones": {4, -1, grow, "without a row", "without a row"},
		"compaction":                           {6, -1, compact, "", ""},
		"retention":                            {6, -1, trim, "", ""},
		"a recovery that has lost nothing":     {6, -1, recovered, "", ""},
		"a recovery that has lost only aborts": {4, -1, recovered, "", ""},
		"a recovery that has lost a row":       {2, -1, recovered, "recovery of the log", "recovery of the log"},
		"a recovery that has lost a commit":    {3, -1, recovered, "whose end", "whose end"},
		"retention after such a recovery": {1, -1, func(log *converttest.Log) {
			recovered(log)
			trim(log)
		}, "recovery of the log", "recovery of the log"},
		"compaction before a recovery that has lost only markers": {4, -1, func(log *converttest.Log) {
			compact(log)
			recovered(log)
		}, "", ""},
		"retention before records in the place of aborted ones": {4, -1, func(log *converttest.Log) {
			grow(log)
			log.Trim(4)
		}, "without a row", "without a row"},
		"an aborted record": {2, -1, func(log *converttest.Log) {
			log.Produce(7, "a=2")
			log.End(7, false)
			grow(log)
		}, "aborted record", "aborted record"},
	} {
		t.Run(name, func(t *testing.T) {
			log := original.Copy(c.kept, c.epoch)
			c.change(log)
			l := newLeader(t, log)
			for strict, want := range map[bool]string{false: c.normal, true: c.strict} {
				l.req.Strict = strict
				r := l.convert(at).Ranges[0]
				if !strings.Contains(r.Mismatch, want) || (want == "") != (r.Mismatch == "") || r.Problem != "" {
					t.Errorf("strict %v: got %+v, and want the mismatch %q", strict, r, want)
				}
				if want == "" && r.To.Next != log.Bounds().Stable || want != "" && r.To.Next != at.Next {
					t.Errorf("strict %v: got %+v", strict, r)
				}
			}
		})
	}
}

func TestCheckOnly(t *testing.T) {
	log := &converttest.Log{}
	log.Produce(0, "a=0", "a=1", "a=2")
	l := newLeader(t, log)
	at := l.convert(start).Ranges[0].To
	log.Produce(7, "a=3")
	log.Trim(1)
	l.req.CheckOnly = true
	if r := l.expect(start, 1); r.Missed != 0 {
		t.Errorf("got %+v", r)
	}
	l.req.AtEnd = true
	l.expect(start, 3)

	l.logs[0], l.req.Strict = log.Copy(math.MaxInt64, 9), true
	l.expect(start, 0)
	if r := l.expect(at, 3); r.To.Last.Epoch != 9 || at.Last.Epoch != 0 {
		t.Errorf("the position %+v became %+v", at.Last, r.To.Last)
	}
}

func TestARecordThatATakeoverHasNotFoundMayReappear(t *testing.T) {
	log := &converttest.Log{}
	log.Produce(0, "a=0", "a=1")
	l := newLeader(t, log)
	at := l.convert(start).Ranges[0].To
	l.logs[0], l.req.Strict, l.req.CheckOnly = log.Copy(math.MaxInt64, 9), true, true
	compacted := log.Copy(math.MaxInt64, 9)
	compacted.Compact(func(o record.Offset) bool { return o == 1 })
	uncompacted := l.logs[0]
	l.logs[0] = compacted
	taken := l.expect(at, 2).To
	l.logs[0], l.req.Strict = uncompacted, false
	if r := l.expect(taken, 2); r.Mismatch != "" || r.To.Last.Epoch != 9 {
		t.Errorf("got %+v", r)
	}
}

func TestInvalidRequests(t *testing.T) {
	l := newLeader(t, &converttest.Log{})
	for name, change := range map[string]func(*convert.Request){
		"mode":      func(r *convert.Request) { r.Mode = "later" },
		"schema":    func(r *convert.Request) { r.Schema = nil },
		"repeated":  func(r *convert.Request) { r.From = make([]convert.From, 2) },
		"position":  func(r *convert.Request) { r.From = []convert.From{{Position: convert.Position{Next: -1}}} },
		"elsewhere": func(r *convert.Request) { r.Location = "s3://other/t" },
	} {
		req := l.req
		change(&req)
		if _, err := convert.Convert(t.Context(), l.cfg, &req); err == nil {
			t.Errorf("%s: the request was served", name)
		}
	}
}

// slowLog takes time for each read, and returns one batch.
type slowLog struct {
	*converttest.Log
	delay time.Duration
}

func (l slowLog) Read(ctx context.Context, from record.Offset, _ int) (record.Read, error) {
	select {
	case <-time.After(l.delay):
		return l.Log.Read(ctx, from, 1)
	case <-ctx.Done():
		return record.Read{}, ctx.Err()
	}
}

func backlog(delay time.Duration) slowLog {
	log := &converttest.Log{}
	for range 100 {
		log.Produce(0, "a=1")
	}
	return slowLog{log, delay}
}

func TestPartitionsShareACall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ranges := newLeader(t, backlog(time.Second), backlog(time.Second), backlog(time.Hour)).
			convert(start, start, start).Ranges
		if time.Since(began) != convert.CallMax || ranges[2].Problem == "" {
			t.Errorf("got %+v after %v", ranges, time.Since(began))
		}
		for _, r := range ranges[:2] {
			if r.Rows < 2 || r.Rows > 3 || !r.More {
				t.Errorf("got %+v", r)
			}
		}
	})
}

func TestACallEndsAtItsLimitOfFiles(t *testing.T) {
	log := &converttest.Log{}
	for i := range 300 {
		log.Produce(0, fmt.Sprint("a=", i))
	}
	l := newLeader(t, log)
	l.req.Spec, _ = columns.Spec(l.req.Schema, nil, 999,
		[]settings.PartitionField{{Column: []string{"a"}, Transform: "identity"}})
	result := l.convert(start)
	if r := result.Ranges[0]; len(result.Files) != 256 || r.To.Next != 256 || !r.More {
		t.Errorf("got %d files and %+v", len(result.Files), result.Ranges)
	}
}

// stalledFiles never finishes an upload.
type stalledFiles struct{ format.Files }

func (stalledFiles) Create(ctx context.Context, _ string, _ []byte) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestOneTableDoesNotKeepTheWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		busy, other := newLeader(t, backlog(time.Second)), newLeader(t, backlog(0))
		other.cfg.Budget = busy.cfg.Budget
		maintainer := busy.cfg.Budget.Maintainer()
		defer maintainer.Release()
		call := func(l *leader) error {
			req := l.req
			req.From = make([]convert.From, 1)
			_, err := convert.Convert(t.Context(), l.cfg, &req)
			return err
		}
		done := make(chan error)
		go func() { done <- call(busy) }()
		synctest.Wait()
		began := time.Now()
		if err := errors.Join(call(other), <-done); err != nil || time.Since(began) != 2*time.Second {
			t.Errorf("got %v after %v", err, time.Since(began))
		}

		open := busy.cfg.Open
		busy.cfg.Open = func(location string) (format.Files, error) {
			files, err := open(location)
			return stalledFiles{files}, err
		}
		if err := call(busy); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) > convert.Timeout {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
	})
}

func TestBusyTimeIsPacedAndWaitingIsNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := convert.NewBudget(0.25, 64<<20)
		worker := budget.Maintainer()
		defer worker.Release()
		if used, limit := budget.Usage(); budget.Maintainer() != nil || used != 32<<20 || limit != 64<<20 {
			t.Errorf("%d of %d bytes are in use", used, limit)
		}
		began := time.Now()
		for range 1000 {
			<-time.After(time.Millisecond) // stands for work
			if err := worker.Pace(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(began); took.Round(100*time.Millisecond) != 4*time.Second {
			t.Errorf("a second of work took %v", took)
		}
		began = time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_ = worker.Files(stalledFiles{}).Create(ctx, "", nil) // It fails after the second.
		if err := worker.Pace(t.Context()); err != nil || time.Since(began) != time.Second {
			t.Errorf("a second of waiting took %v: %v", time.Since(began), err)
		}
	})
}
