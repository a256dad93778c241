package partition

import (
	"context"
	"errors"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// fakeTable is a table whose progress a test sets.
type fakeTable struct {
	off             atomic.Bool
	next, skipBytes atomic.Int64
}

func (f *fakeTable) configure(cfg *Config) {
	cfg.TableHold = func() (TableHold, bool) {
		return TableHold{record.Offset(f.next.Load()), f.skipBytes.Load()}, !f.off.Load()
	}
}

func changeSettings(r *Replica, change func(*Settings)) {
	s := *r.settings.Load()
	change(&s)
	r.UpdateSettings(s)
}

func startAfterRetention(t *testing.T, r *Replica) record.Offset {
	t.Helper()
	wantError(t, r.retain(testContext(t)), nil)
	start, _ := r.Bounds()
	return start
}

func TestRetentionWaitsForTheTable(t *testing.T) {
	for _, tiered := range []bool{false, true} {
		var table fakeTable
		c, _ := tieredCluster(t, 1, table.configure)
		c.fill(100, 1000)
		r := c.leader().rep
		if tiered {
			c.offload() // eviction does not wait
		}
		changeSettings(r, func(s *Settings) { s.RetentionAge, s.RetentionBytes = time.Hour, 1 })
		for _, next := range []int64{0, 17} {
			table.next.Store(next)
			if start := startAfterRetention(t, r); start != record.Offset(next) {
				t.Fatalf("tiered %v: the log begins at %d, and the table is at %d", tiered, start, next)
			}
		}
		table.skipBytes.Store(30_000)
		if start := startAfterRetention(t, r); start < 60 || start > 84 {
			t.Fatalf("tiered %v: the log begins at %d, and about 30 records are held", tiered, start)
		}
		start, err := r.DeleteRecords(testContext(t), 85)
		if err != nil || start != 85 {
			t.Fatalf("tiered %v: an explicit deletion gives %d, %v", tiered, start, err)
		}
		table.off.Store(true)
		if start := startAfterRetention(t, r); start < 90 {
			t.Fatalf("tiered %v: the log begins at %d without a table", tiered, start)
		}
	}
}

func TestSettledRecordsWaitForTheTable(t *testing.T) {
	var table fakeTable
	c := newCluster(t, 1, withMachine, table.configure, func(cfg *Config) {
		cfg.Settings.SegmentBytes, cfg.Settings.KeepUnsettled = 4<<10, true
	})
	c.fill(50, 300)
	n := c.leader()
	n.words.unsettled.Store(50)
	if bytes := n.rep.SettledBytes(math.MaxInt64); bytes != 0 {
		t.Errorf("%d bytes may go before the table has them", bytes)
	}
	table.next.Store(7)
	wantError(t, n.rep.DeleteSettled(testContext(t), 50), nil)
	if start, _ := n.rep.Bounds(); start != 7 {
		t.Errorf("the log begins at %d, and the table is at 7", start)
	}
	changeSettings(n.rep, func(s *Settings) { s.UnsettledBytes = 1000 })
	_, err := n.rep.Append(testContext(t), AppendRequest{Batch: recordtest.Batch(1, 10)})
	wantError(t, err, nil) // the queue's own limit does not count what the table holds
}

// wantAllFrom fails unless a replica has every record of the model from an offset on.
func (m *keyedModel) wantAllFrom(r *Replica, from int64) {
	m.c.t.Helper()
	missing := int64(len(m.records)) - from
	for _, rec := range records(m.c.t, r) {
		if int64(rec.Offset) >= from {
			missing--
		}
	}
	if missing != 0 {
		m.c.t.Fatalf("%d records from offset %d on are gone", missing, from)
	}
}

// compactBeyond compacts until a replica is clean beyond an offset.
func (m *keyedModel) compactBeyond(r *Replica, offset record.Offset) {
	m.c.t.Helper()
	m.c.eventually("the replica is compacted", func() bool {
		r.keeper.work.wakeUp()
		_, err := r.Compact(context.Background(), 1<<20, noPace)
		wantError(m.c.t, err, nil)
		return r.Status().Clean > offset
	})
}

func tableOfKeys(t *testing.T, table *fakeTable, clock *atomic.Int64) (*keyedModel, *Replica) {
	m := newKeyedModel(newCluster(t, 1, compacted(clock), table.configure), 1)
	for range 200 {
		m.append()
	}
	return m, m.c.leader().rep
}

func TestCompactionWaitsForTheTable(t *testing.T) {
	var table fakeTable
	m, r := tableOfKeys(t, &table, new(atomic.Int64))
	if b := r.Backlog(); b.Due || b.DirtyBytes != 0 {
		t.Fatalf("before the first commit: %+v", b)
	}
	half := int64(len(m.records) / 2)
	table.next.Store(half)
	m.compactBeyond(r, 0)
	m.wantAllFrom(r, half)

	table.skipBytes.Store(1)
	m.compactBeyond(r, record.Offset(half))
}

// A table that begins on a compacted log needs the tombstones that are left.
func TestTombstonesWaitForTheTable(t *testing.T) {
	var table fakeTable
	var clock atomic.Int64
	table.off.Store(true)
	m, r := tableOfKeys(t, &table, &clock)
	m.compactAll(m.c.leader())
	m.agree()
	before := len(records(t, r))
	table.off.Store(false)
	clock.Add(int64(11 * time.Minute))
	left := func() int {
		_, err := r.Compact(context.Background(), 1<<20, noPace)
		wantError(t, err, nil)
		return len(records(t, r))
	}
	if n := left(); n != before {
		t.Fatalf("%d of %d records are left", n, before)
	}
	table.next.Store(int64(len(m.records)))
	m.c.eventually("the tombstones are gone", func() bool { return left() < before })
}

func TestANewTableEndsACompaction(t *testing.T) {
	var table fakeTable
	table.off.Store(true)
	m, r := tableOfKeys(t, &table, new(atomic.Int64))
	m.c.eventually("a pass is due", func() bool {
		r.keeper.work.wakeUp()
		return r.Backlog().Due
	})
	_, err := r.Compact(context.Background(), 1<<20, func(context.Context, int) error {
		table.off.Store(false)
		return nil
	})
	wantError(t, err, ErrNotCompacted)
	m.wantAllFrom(r, 0)
}

func TestTheBacklogOfATableRefusesProducers(t *testing.T) {
	for _, tiered := range []bool{false, true} {
		var table fakeTable
		c, _ := tieredCluster(t, 1, table.configure)
		c.fill(50, 1000)
		r := c.leader().rep
		if tiered {
			c.offload()
		}
		changeSettings(r, func(s *Settings) { s.TableBacklogBytes = 20_000 })
		produce := func() error {
			_, err := r.Append(testContext(t), AppendRequest{Batch: recordtest.Batch(1, 1000)})
			return err
		}
		if err := produce(); !errors.Is(err, ErrTableBehind) || !strings.Contains(err.Error(), "iceberg.max.backlog.bytes") {
			t.Fatalf("tiered %v: %v", tiered, err)
		}
		_, err := r.DeleteRecords(testContext(t), 1)
		wantError(t, err, nil) // commands pass

		table.next.Store(40)
		c.eventually("producers resume", func() bool { return produce() == nil })
		accepted := 1
		for accepted < 100 && produce() == nil {
			accepted++
		}
		if accepted < 2 || accepted > 12 {
			t.Errorf("tiered %v: %d records were accepted, with room for about 9", tiered, accepted)
		}
	}
}
