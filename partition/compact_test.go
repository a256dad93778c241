package partition

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
	"github.com/flotilla-log/flotilla/raftlog"
)

func TestOffsetMap(t *testing.T) {
	const first = 1000
	m := newOffsetMap(first, 1<<40, 100*offsetSlotBytes)
	newest := map[string]record.Offset{}
	keyAt := func(o record.Offset) string { return fmt.Sprint(o * o % 401 % (1 + o/30)) } // ever more of them
	end := record.Offset(first)
	for ; m.put(hashKey([]byte(keyAt(end))), end); end++ {
		newest[keyAt(end)] = end
	}
	if _, known := newest[keyAt(end)]; known || len(newest) != 75 {
		t.Errorf("there was room for %d keys in 100 slots; the next one was known: %v", len(newest), known)
	}
	if in, _ := m.bit(end - 1); in != nil {
		t.Error("all records have a bit")
	}
	for o := range end {
		if got := m.superseded(&record.Record{Key: []byte(keyAt(o)), Offset: o}); got != (newest[keyAt(o)] > o) {
			t.Errorf("key %s at %d, newest at %d: superseded is %v", keyAt(o), o, newest[keyAt(o)], got)
		}
	}
	if m.superseded(&record.Record{Key: []byte("another")}) {
		t.Error("a key that was not noted is superseded")
	}
}

func TestFindDirty(t *testing.T) {
	now := time.UnixMilli(1_000_000)
	segments := make([]raftlog.SegmentInfo, 5) // of 10 records, 10 entries and 100 bytes each, begun and ended 100 s apart
	for i := range segments {
		n := i + 1
		segments[i] = raftlog.SegmentInfo{
			FirstIndex: raftlog.Index(10*i + 1), LastIndex: raftlog.Index(10 * n), BaseOffset: record.Offset(10 * i),
			NextOffset: record.Offset(10 * n),
			Bytes:      100, MaxTimestamp: int64(100_000 * n), CreatedAt: time.UnixMilli(int64(100_000 * i)), Sealed: i < 4,
		}
	}
	segments[1].MaxTimestamp *= 1000 // a producer has written microseconds
	for _, c := range []struct {
		name           string
		clean, stable  record.Offset
		covered        raftlog.Index
		s              Compaction
		from, to       record.Offset
		cleanB, dirtyB int64
		due            bool
	}{
		{"all but the active segment", 0, 50, 50, Compaction{DirtyRatio: 0.5}, 0, 40, 0, 400, true},
		{"half of it is clean", 20, 50, 50, Compaction{DirtyRatio: 0.5}, 20, 40, 200, 200, false},
		{"less than half is clean", 10, 50, 50, Compaction{DirtyRatio: 0.5}, 10, 40, 100, 300, true},
		{"clean into a segment", 25, 50, 50, Compaction{}, 25, 40, 200, 200, true},
		{"an open transaction", 0, 35, 50, Compaction{}, 0, 30, 0, 300, true},
		{"no checkpoint yet", 0, 50, 29, Compaction{}, 0, 20, 0, 200, true},
		{"young records", 0, 50, 50, Compaction{MinLag: 750 * time.Second}, 0, 20, 0, 200, true},
		{"nothing is old enough", 0, 50, 50, Compaction{MinLag: 950 * time.Second}, 0, 0, 0, 0, false},
		{"old records", 20, 50, 50, Compaction{DirtyRatio: 1, MaxLag: 799 * time.Second}, 20, 40, 200, 200, true},
		{"not so old", 20, 50, 50, Compaction{DirtyRatio: 1, MaxLag: 801 * time.Second}, 20, 40, 200, 200, false},
		{"all is clean", 40, 50, 50, Compaction{MaxLag: 1}, 40, 40, 400, 0, false},
	} {
		got := findDirty(segments, c.clean, c.stable, c.covered, &c.s, now)
		if want := (dirty{c.from, c.to, Backlog{CleanBytes: c.cleanB, DirtyBytes: c.dirtyB, Due: c.due}}); got != want {
			t.Errorf("%s: %+v, want %+v", c.name, got, want)
		}
	}
}

func TestFindSpans(t *testing.T) {
	segments := make([]raftlog.SegmentInfo, 6) // of 10 records, 10 entries and 100 bytes each
	for i := range segments {
		segments[i] = raftlog.SegmentInfo{FirstIndex: raftlog.Index(10*i + 1), LastIndex: raftlog.Index(10*i + 10),
			NextOffset: record.Offset(10*i + 10), Bytes: 100, Sealed: i < 5, Condensed: i < 2, Checkpointed: i != 3}
	}
	for _, c := range []struct {
		name       string
		horizon    record.Offset
		mergeBytes int64
		want       string // by entries; c: condensed, !: and that is due
	}{
		{"nothing is below the horizon", 9, 1000, "1-10 11-20 21-30 31-40 41-50 "},
		{"no merging", 35, 0, "1-10c 11-20c 21-30c! 31-40 41-50 "},
		{"small ones are merged", 60, 250, "1-20c! 21-40c! 41-50c! "},
		{"a checkpoint must follow", 40, 1000, "1-30c! 31-40 41-50 "},
	} {
		got := ""
		for _, s := range findSpans(segments, c.horizon, c.mergeBytes) {
			got += fmt.Sprintf("%d-%d%s%s ", s.first.FirstIndex, s.last.LastIndex, map[bool]string{true: "c"}[s.condense],
				map[bool]string{true: "!"}[s.due()])
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

// compacted has replicas compacted whenever there is anything to do, and lets a test set the clock.
func compacted(clock *atomic.Int64) func(*Config) {
	return func(c *Config) {
		c.Settings.SegmentBytes = 4 << 10
		c.Settings.Compaction = Compaction{Enabled: true, TombstoneAge: 10 * time.Minute}
		c.Now = func() time.Time { return time.Now().Add(time.Duration(clock.Load())) }
		c.MayCondense = func() bool { return true }
	}
}

func noPace(context.Context, int) error { return nil }

// keyedModel is all that was ever written to a topic.
type keyedModel struct {
	c       *cluster
	rng     *rand.Rand
	records []record.Record // by offset
	newest  map[string]record.Offset
}

func newKeyedModel(c *cluster, seed uint64) *keyedModel {
	return &keyedModel{c: c, rng: rand.New(rand.NewPCG(seed, 0)), newest: map[string]record.Offset{}}
}

// append writes a batch of records with some of 40 keys. One in six is a tombstone.
func (m *keyedModel) append() {
	n, first := 1+m.rng.IntN(8), len(m.records)
	for i := range n {
		r := record.Record{Key: fmt.Appendf(nil, "key-%d", m.rng.IntN(40)),
			Value: fmt.Appendf(nil, "%d %d", first+i, m.rng.Uint64())}
		if m.rng.IntN(6) == 0 {
			r.Value = nil
		}
		m.records = append(m.records, r)
		m.newest[string(r.Key)] = record.Offset(first + i)
	}
	written := m.records[first:]
	res := m.c.mustAppend(recordtest.Batch(n, 0, recordtest.Producer(1, 0, int32(first)),
		recordtest.Compression([]record.Compression{record.None, record.LZ4}[first%2]),
		recordtest.Keys(func(i int) []byte { return written[i].Key }),
		recordtest.Values(func(i int) []byte { return written[i].Value })))
	if res.BaseOffset != record.Offset(first) {
		m.c.t.Fatalf("records %d to %d were written at %d", first, first+n-1, res.BaseOffset)
	}
}

// check compares what a replica holds with what it should.
func (m *keyedModel) check(n *node) {
	t := m.c.t
	t.Helper()
	clean := n.rep.log.Compaction().Clean
	last, before := map[string]record.Offset{}, record.Offset(-1)
	for _, r := range records(t, n.rep) {
		want := m.records[r.Offset]
		if string(r.Key) != string(want.Key) || string(r.Value) != string(want.Value) ||
			(r.Value == nil) != (want.Value == nil) || r.Offset <= before {
			t.Fatalf("%s: record %d, after %d, is %s=%s and not %s=%s", n.server.ID, r.Offset, before, r.Key, r.Value,
				want.Key, want.Value)
		}
		if older, ok := last[string(r.Key)]; ok && r.Offset < clean {
			t.Fatalf("%s: %s is at %d and at %d, below %d", n.server.ID, r.Key, older, r.Offset, clean)
		}
		last[string(r.Key)], before = r.Offset, r.Offset
	}
	for key, newest := range m.newest {
		got, there := last[key]
		if there && got != newest || !there && m.records[newest].Value != nil {
			t.Fatalf("%s: the newest record of %s is at %d (%v) and not at %d", n.server.ID, key, got, there, newest)
		}
	}
}

// checkAll also compares the states of the replicas.
func (m *keyedModel) checkAll() {
	m.c.t.Helper()
	m.c.waitReplicated()
	want := m.c.leader().rep.Digest().Now
	for _, n := range m.c.running() {
		m.check(n)
		if got := n.rep.Digest().Now; got.Index == want.Index && got.Sum != want.Sum {
			m.c.t.Fatalf("%s has another state than the leader", n.server.ID)
		}
	}
}

// compact runs a replica's compaction with little memory. One in three is interrupted at some point, by an error or a
// crash.
func (m *keyedModel) compact(n *node) {
	steps, crash := m.rng.IntN(60), m.rng.IntN(2) == 0
	crashed, stopped := false, errors.New("stopped")
	_, err := n.rep.Compact(context.Background(), int64(1+m.rng.IntN(40))*offsetSlotBytes,
		func(context.Context, int) error {
			if steps--; steps != 0 {
				return nil
			}
			if crash {
				crashed = true
				n.mem.Crash(m.rng)
			}
			return stopped
		})
	if crashed {
		n.discard()
		n.start()
	} else if err != nil && !errors.Is(err, stopped) {
		m.c.t.Fatalf("%s: %v", n.server.ID, err)
	}
}

// agree does what brokers do: the leader asks all replicas how far they are.
func (m *keyedModel) agree() {
	leader := m.c.leader()
	upTo, ask := leader.rep.CleanUpTo()
	if !ask {
		return
	}
	for _, n := range m.c.nodes {
		upTo = min(upTo, n.rep.Status().Clean)
	}
	if err := leader.rep.AgreeClean(testContext(m.c.t), upTo); err != nil && !retriable(err) {
		m.c.t.Fatal(err)
	}
}

// rebuild gives a broker a new disk, and has its replica come back from the others: the leader's files, then entries.
func (m *keyedModel) rebuild(n *node, incarnation int) {
	n.stop()
	n.wipe(incarnation)
	from := m.c.leader().rep
	files, err := from.SealedFiles()
	if err == nil && len(files.Segments) > 0 {
		err = raftlog.CopySealed(raftlog.Options{FS: n.disk, Dir: n.config().Dir}, files,
			func(f raftlog.SealedFile, offset int64) ([]byte, error) { return from.ReadSealed(f, offset, 1<<20) })
	}
	if err != nil {
		m.c.t.Fatal(err)
	}
	n.start()
	var desired []raft.Server
	for _, n := range m.c.nodes {
		desired = append(desired, n.server)
	}
	m.c.reconcile(desired)
}

// TestCompactionModel: replicas compact at different times, are interrupted, crash and are rebuilt from one another.
// Each always has the newest record of each key, all it has is in order, and all come to the same state.
func TestCompactionModel(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			var clock atomic.Int64
			c := newCluster(t, 3, compacted(&clock))
			m := newKeyedModel(c, seed)
			for step := range 80 {
				for range 10 {
					m.append()
				}
				n := c.nodes[m.rng.IntN(3)]
				switch m.rng.IntN(8) {
				case 0:
					n.crash(m.rng)
					n.start()
				case 1:
					if step%4 == 0 {
						m.rebuild(n, 2+step)
					}
				case 2, 3:
					clock.Add(int64(8 * time.Minute))
					m.agree()
				default:
					m.compact(n)
				}
				if step%10 == 0 {
					m.checkAll()
				}
			}
			m.checkAll()
			m.finish(&clock)
		})
	}
}

// compactAll seals the active segment of a replica, and compacts all there is.
func (m *keyedModel) compactAll(n *node) {
	m.c.t.Helper()
	n.rep.roll()
	m.c.eventually("all is compacted", func() bool {
		n.rep.keeper.work.wakeUp() // as upkeep does, again and again: the segment's last entry may be committed later
		if _, err := n.rep.Compact(context.Background(), 1<<20, noPace); err != nil {
			m.c.t.Fatal(err)
		}
		return n.rep.Status().Clean == record.Offset(len(m.records))
	})
}

// appendAndCompact appends a hundred batches, and has all replicas that run compact them.
func (m *keyedModel) appendAndCompact() {
	for range 100 {
		m.append()
	}
	m.c.waitReplicated()
	for _, n := range m.c.running() {
		m.compactAll(n)
	}
}

// finish compacts all there is, and expects that nothing is left but the newest values and the last record.
func (m *keyedModel) finish(clock *atomic.Int64) {
	c := m.c
	c.waitReplicated()
	for range 5 { // agreements: on the last one, on this one, and the time of both; and a pass that merges
		for _, n := range c.nodes {
			m.compactAll(n)
		}
		m.agree()
		clock.Add(int64(11 * time.Minute))
		c.waitReplicated()
	}
	m.checkAll()
	want := 0
	for _, newest := range m.newest {
		if m.records[newest].Value != nil || int(newest) == len(m.records)-1 {
			want++
		}
	}
	for _, n := range c.nodes {
		if got := len(records(c.t, n.rep)); got != want {
			c.t.Errorf("%s holds %d records, want %d", n.server.ID, got, want)
		}
		if size, segments := n.rep.log.Size(), n.rep.log.Segments(); size > 16<<10 || len(segments) > 8 {
			c.t.Errorf("%s has %d bytes in %d segments for %d records", n.server.ID, size, len(segments), want)
		}
		if n.rep.Backlog().Due {
			c.t.Errorf("%s has still something to compact", n.server.ID)
		}
	}
}

// TestNoGapBeforeAllHaveTheEntries: a replica that was away gets what it lacks by replication, however long the others
// have compacted meanwhile. One that begins without files meets a gap, and stops before it applies anything wrong.
func TestNoGapBeforeAllHaveTheEntries(t *testing.T) {
	var clock atomic.Int64
	c := newCluster(t, 3, compacted(&clock))
	m, away := newKeyedModel(c, 1), c.nodes[2]
	for round := range 4 {
		m.appendAndCompact()
		if round == 0 {
			m.agree()
			away.stop()
		}
		clock.Add(int64(11 * time.Minute))
	}
	if segments := c.leader().rep.log.Segments(); !segments[0].Condensed {
		t.Fatalf("nothing was condensed: %+v", segments)
	}
	away.start()
	m.checkAll()

	away.stop()
	away.wipe(2)
	away.start()
	desired := []raft.Server{c.nodes[0].server, c.nodes[1].server, away.server}
	c.eventually("the new replica fails", func() bool {
		_, _ = c.leader().rep.Reconcile(testContext(t), desired, func(raft.Server) bool { return false })
		return away.rep.Status().Err != nil
	})
	var damage *raftlog.DamageError
	if st := away.rep.Status(); !errors.As(st.Err, &damage) {
		t.Errorf("%v", st.Err)
	}
}

// TestCopyOfACopy: a replica that began with condensed files can give them to the next one, before it has filled a
// segment of its own. So all replicas of a partition can be moved, one after the other.
func TestCopyOfACopy(t *testing.T) {
	var clock atomic.Int64
	c := newCluster(t, 3, compacted(&clock))
	m := newKeyedModel(c, 1)
	for round := range 2 { // the second one leaves segments that are compacted and not condensed
		m.appendAndCompact()
		if round == 0 {
			m.agree()
			c.waitReplicated()
		}
		clock.Add(int64(11 * time.Minute))
	}
	for incarnation := 2; incarnation < 5; incarnation++ {
		n := c.followers()[0]
		m.rebuild(n, incarnation)
		if !n.rep.log.Segments()[0].Condensed {
			t.Fatalf("incarnation %d did not begin with condensed files", incarnation)
		}
		m.checkAll()
		if err := c.leader().rep.TransferLeadership(testContext(t), &n.server); err != nil {
			t.Fatal(err)
		}
		c.eventually("the copy leads", n.rep.IsLeader)
	}
}

// TestTrimDuringAMerge: retention removes the first of the segments that a pass is merging. The others still have
// records that are superseded, so the pass must not call them clean.
func TestTrimDuringAMerge(t *testing.T) {
	var clock atomic.Int64
	c := newCluster(t, 1, compacted(&clock))
	m, n := newKeyedModel(c, 1), c.leader()
	for range 2 { // the horizon passes small segments, which have records still
		for range 3 {
			m.append()
			n.rep.roll()
		}
		m.compactAll(n)
	}
	m.agree()
	clock.Add(int64(11 * time.Minute))
	for range 30 {
		m.append()
	}
	n.rep.roll()
	n.rep.keeper.work.wakeUp()
	c.eventually("all may be compacted", func() bool {
		return n.rep.dirty(&n.rep.settings.Load().Compaction, time.Now()).to == record.Offset(len(m.records))
	})
	trim := sync.OnceFunc(func() {
		start := n.rep.log.Segments()[0].NextOffset
		if _, err := n.rep.DeleteRecords(testContext(t), start); err != nil {
			t.Fatal(err)
		}
		c.eventually("the first segment is gone", func() bool { return n.rep.log.FirstOffset() == start })
		maps.DeleteFunc(m.newest, func(_ string, at record.Offset) bool { return at < start })
	})
	_, _ = n.rep.Compact(testContext(t), 1<<20, func(context.Context, int) error {
		if _, err := n.mem.Stat("/log/00000000000000000001.log.tmp"); err == nil {
			trim()
		}
		return nil
	})
	if n.rep.log.FirstOffset() == 0 {
		t.Fatal("nothing was trimmed")
	}
	m.compactAll(n)
	m.check(n)
}

// TestReadOvertakenByCompaction: aborted records were read, and their marker has gone before the reader asks for it.
func TestReadOvertakenByCompaction(t *testing.T) {
	var clock atomic.Int64
	c := newCluster(t, 1, compacted(&clock))
	m, n, ctx := newKeyedModel(c, 1), c.leader(), testContext(t)
	ticket, _, err := n.rep.Ticket(7, 0)
	if err == nil {
		_, err = n.rep.Append(ctx, AppendRequest{Ticket: &ticket, Batch: recordtest.Batch(1, 10,
			recordtest.Keys(func(int) []byte { return []byte("k") }), recordtest.Producer(7, 0, 0),
			recordtest.Transactional())})
	}
	if err == nil {
		_, err = n.rep.EndTransaction(ctx, Marker{ProducerID: 7})
	}
	req, res := ReadRequest{MaxBytes: 1 << 20, Isolation: record.ReadCommitted}, ReadResult{}
	if err == nil {
		res, err = n.rep.Read(ctx, req)
	}
	if err != nil || len(res.Aborted) != 1 {
		t.Fatalf("%v, %v", res.Aborted, err)
	}
	c.mustAppend(recordtest.Batch(1, 10, recordtest.Keys(func(int) []byte { return []byte("last") })))
	m.records = make([]record.Record, 3)
	m.compactAll(n)
	m.agree()
	clock.Add(int64(11 * time.Minute))
	m.compactAll(n)
	if res, err = n.rep.withAborted(ctx, req, res, 0); err != nil || len(res.Aborted) > 0 {
		t.Fatalf("%v, %v", res.Aborted, err)
	}
	for _, b := range res.Batches {
		if h, _ := record.ParseHeader(b); h.Count > 0 && h.BaseOffset == 0 {
			t.Error("an aborted record counts as committed")
		}
	}
}

// TestCompactionObeysTheNewestSettings: a topic that is no longer compacted keeps its records, even if this broker does
// not know of the change yet.
func TestCompactionObeysTheNewestSettings(t *testing.T) {
	var clock atomic.Int64
	var state atomic.Int32 // 0: compacted, 1: not any more, 2: nobody can tell
	c := newCluster(t, 1, compacted(&clock), func(cfg *Config) {
		s := cfg.Settings
		cfg.CurrentSettings = func(context.Context) (Settings, bool) {
			s := s
			s.Compaction.Enabled = state.Load() == 0
			return s, state.Load() != 2
		}
	})
	m := newKeyedModel(c, 1)
	for range 200 {
		m.append()
	}
	n := c.leader()
	c.eventually("there is something to compact", func() bool { return n.rep.Backlog().Due })
	for _, s := range []int32{1, 2} {
		state.Store(s)
		if done, err := n.rep.Compact(testContext(t), 1<<20, noPace); !errors.Is(err, ErrNotCompacted) ||
			done != (Compacted{}) {
			t.Errorf("%+v, %v", done, err)
		}
	}
	if got := len(records(t, n.rep)); got != len(m.records) {
		t.Fatalf("%d records are left of %d", got, len(m.records))
	}
	state.Store(0)
	done, err := n.rep.Compact(testContext(t), 1<<20, noPace)
	if got := len(records(t, n.rep)); err != nil || int(done.Records) != len(m.records)-got || done.Records == 0 ||
		done.Bytes <= 0 {
		t.Errorf("%+v, and %d of %d records are left: %v", done, got, len(m.records), err)
	}
	m.check(n)

	off := n.config().Settings
	off.Compaction = Compaction{}
	n.rep.UpdateSettings(off)
	if b := n.rep.Backlog(); b != (Backlog{}) {
		t.Errorf("without compaction: %+v", b)
	}
	keyless := recordtest.Batch(3, 10)
	c.mustAppend(keyless)
	n.rep.UpdateSettings(n.config().Settings)
	if _, err := n.rep.Append(testContext(t), AppendRequest{Batch: keyless}); !errors.Is(err, record.ErrInvalid) {
		t.Errorf("records without a key in a compacted topic: %v", err)
	}
}

// TestCompactionEndsUnderLoad: a broker compacts one replica at a time, so Compact has to return although a producer
// keeps another pass due.
func TestCompactionEndsUnderLoad(t *testing.T) {
	var clock atomic.Int64
	c := newCluster(t, 1, compacted(&clock))
	m, n := newKeyedModel(c, 1), c.leader()
	produce := func() {
		before := n.rep.Backlog().DirtyBytes
		for range 200 {
			m.append()
		}
		c.eventually("there is more to compact", func() bool { return n.rep.Backlog().DirtyBytes > before })
	}
	produce()
	end := n.rep.Offsets().HighWatermark
	meanwhile := sync.OnceFunc(produce)
	_, err := n.rep.Compact(testContext(t), 1<<20, func(context.Context, int) error { meanwhile(); return nil })
	if clean := n.rep.log.Compaction().Clean; err != nil || clean == 0 || clean > end {
		t.Errorf("compacted up to offset %d of the %d that there were at first: %v", clean, end, err)
	}
	m.check(n)
}

// TestCompactionNeedsSpace: compaction may use most of the disk's reserve, so it goes on when producers are refused.
func TestCompactionNeedsSpace(t *testing.T) {
	var clock atomic.Int64
	c := newCluster(t, 1, compacted(&clock))
	m := newKeyedModel(c, 1)
	for range 200 {
		m.append()
	}
	n := c.leader()
	c.eventually("there is something to compact", func() bool { return n.rep.Backlog().Due })
	n.mem.SetFreeBytes(n.config().Limits.ReserveBytes/commandShare - 1)
	if _, err := n.rep.Compact(testContext(t), 1<<20, noPace); !errors.Is(err, ErrStorageFull) {
		t.Errorf("with less than that: %v", err)
	}
	n.mem.SetFreeBytes(n.config().Limits.ReserveBytes/2 - 1)
	if done, err := n.rep.Compact(testContext(t), 1<<20, noPace); err != nil || done.Records == 0 {
		t.Errorf("with space: %+v, %v", done, err)
	}
	m.check(n)
}

// TestCompactionOfTransactions: what an open transaction has written stays as it is, and so does all behind it. Records
// of an aborted one go, and supersede nothing.
func TestCompactionOfTransactions(t *testing.T) {
	var clock atomic.Int64
	c := newCluster(t, 1, compacted(&clock))
	n := c.leader()
	ctx := testContext(t)
	one := func(key, value string, opts ...recordtest.Option) []byte {
		return recordtest.Strings([]string{value}, append(opts, recordtest.Keys(func(int) []byte { return []byte(key) }))...)
	}
	begin := func(producer int64, key, value string) {
		t.Helper()
		ticket, _, err := n.rep.Ticket(producer, 0)
		if err != nil {
			t.Fatal(err)
		}
		batch := one(key, value, recordtest.Producer(producer, 0, 0), recordtest.Transactional())
		if _, err := n.rep.Append(ctx, AppendRequest{Batch: batch, Ticket: &ticket}); err != nil {
			t.Fatal(err)
		}
	}
	end := func(producer int64, commit bool) {
		t.Helper()
		if _, err := n.rep.EndTransaction(ctx, Marker{ProducerID: producer, Commit: commit}); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(upTo record.Offset, want string) {
		t.Helper()
		n.rep.roll()
		n.rep.keeper.work.wakeUp()
		c.eventually(fmt.Sprint("all up to ", upTo, " is compacted"), func() bool {
			if _, err := n.rep.Compact(ctx, 1<<20, noPace); err != nil {
				t.Fatal(err)
			}
			return n.rep.Status().Clean == upTo
		})
		got := ""
		for _, r := range records(t, n.rep) {
			if len(r.Key) == 1 { // and not a marker's
				got += fmt.Sprintf("%s=%s ", r.Key, r.Value)
			}
		}
		if got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	for _, key := range []string{"a", "b", "c", "d"} {
		c.mustAppend(one(key, "old"))
	}
	begin(7, "a", "committed")
	begin(8, "b", "aborted")
	end(7, true)
	end(8, false)
	n.rep.roll()
	_, first := n.rep.Bounds()
	begin(9, "c", "open")
	c.mustAppend(one("d", "new"))
	expect(first, "b=old c=old d=old a=committed c=open d=new ")
	end(9, false)
	_, all := n.rep.Bounds()
	expect(all, "b=old c=old a=committed d=new ")
}

// TestCompactionAfterDeletion: with compact,delete the segments in which there were tombstones may be gone.
func TestCompactionAfterDeletion(t *testing.T) {
	var clock atomic.Int64
	c := newCluster(t, 1, compacted(&clock))
	m := newKeyedModel(c, 2)
	for range 200 {
		m.append()
	}
	n := c.leader()
	compact := func() {
		t.Helper()
		if _, err := n.rep.Compact(testContext(t), 1<<20, noPace); err != nil {
			t.Fatal(err)
		}
	}
	c.eventually("there is something to compact", func() bool { return n.rep.Backlog().Due })
	compact()
	m.agree()
	if _, err := n.rep.DeleteRecords(testContext(t), -1); err != nil {
		t.Fatal(err)
	}
	c.eventually("the segments are gone", func() bool { return n.rep.log.FirstOffset() == record.Offset(len(m.records)) })
	clock.Add(int64(11 * time.Minute))
	if !n.rep.Backlog().Due {
		t.Fatal("there were no tombstones")
	}
	compact()
	if n.rep.Backlog().Due {
		t.Errorf("there is still something to do: %+v", n.rep.log.Compaction())
	}
}

// TestIdlePartitionIsCompacted: the last segment of a partition that nobody writes to ends with what raft wrote when a
// leader was elected. It is compacted all the same.
func TestIdlePartitionIsCompacted(t *testing.T) {
	var clock atomic.Int64
	c := newCluster(t, 1, compacted(&clock))
	m := newKeyedModel(c, 3)
	for range 50 {
		m.append()
	}
	n := c.leader()
	n.stop()
	n.start()
	c.leader()
	m.compactAll(n)
	m.check(n)
}

// Some Kafka clients cannot reach the end of a log without its last record. That one goes once another follows.
func TestCompactionKeepsTheLastRecord(t *testing.T) {
	for name, last := range map[string]record.Record{"tombstone": {Key: []byte("k")}, "no key": {Value: []byte("v")}} {
		t.Run(name, func(t *testing.T) {
			var clock atomic.Int64
			c := newCluster(t, 1, compacted(&clock))
			m, n := newKeyedModel(c, 0), c.leader()
			add := func(r record.Record) {
				m.records = append(m.records, r)
				c.mustAppend(recordtest.Batch(1, 0, recordtest.Keys(func(int) []byte { return r.Key }),
					recordtest.Values(func(int) []byte { return r.Value })))
			}
			expect := func(want ...record.Offset) {
				t.Helper()
				for range 4 {
					m.compactAll(n)
					m.agree()
					clock.Add(int64(11 * time.Minute))
				}
				c.eventually("no pass is due", func() bool {
					m.compactAll(n)
					return !n.rep.Backlog().Due
				})
				if got := offsetsBefore(t, n.rep, 10); !slices.Equal(got, want) {
					t.Fatalf("the records %v are left, want %v", got, want)
				}
			}
			settings := *n.rep.settings.Load()
			n.rep.UpdateSettings(Settings{SegmentBytes: settings.SegmentBytes, RetentionAge: -1, RetentionBytes: -1})
			add(record.Record{Key: []byte("other"), Value: []byte("v")})
			add(last)
			n.rep.UpdateSettings(settings)
			expect(0, 1)
			add(record.Record{Key: []byte("next"), Value: []byte("v")})
			expect(0, 2)
		})
	}
}

// TestDamagedBatchEndsCompaction: a batch whose bytes were damaged before they were stored keeps its records, and the
// tombstones behind it stay. Else what they delete would be back. No other record goes for a key that is wrong.
func TestDamagedBatchEndsCompaction(t *testing.T) {
	var clock atomic.Int64
	c := newCluster(t, 1, compacted(&clock))
	n := c.leader()
	write := func(key string, value []byte, damage int) {
		t.Helper()
		b := recordtest.Batch(1, 0, recordtest.Keys(func(int) []byte { return []byte(key) }),
			recordtest.Values(func(int) []byte { return value }))
		if damage == 0 {
			c.mustAppend(b)
			return
		}
		b[len(b)-damage] ^= 1
		h, err := record.ParseHeader(b)
		if err == nil {
			_, err = n.rep.submit(testContext(t), submission{data: b, batch: true, header: h})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	write("b", []byte("kept"), 0)
	write("c", []byte("old"), len("old")+3) // the key is b now: between it and the end are a length and no headers
	write("c", nil, 0)
	for i := range 100 {
		write(fmt.Sprint(i), make([]byte, 100), 0)
	}
	c.eventually("there is something to compact", func() bool { return n.rep.Backlog().Due })
	if _, err := n.rep.Compact(testContext(t), 1<<20, noPace); !errors.Is(err, record.ErrCorrupt) {
		t.Fatalf("compacted: %v", err)
	}
	if at := n.rep.log.Compaction(); at.Clean > 0 {
		t.Errorf("it counts as compacted up to %d", at.Clean)
	}
	res, err := n.rep.log.ReadBatches(0, 3, 1<<20)
	if err != nil || len(res.Batches) != 3 {
		t.Fatalf("%d batches, %v", len(res.Batches), err)
	}
	for i, b := range res.Batches {
		if h, err := record.ParseHeader(b); err != nil || h.Count != 1 {
			t.Errorf("record %d is gone (%v)", i, err)
		}
	}
}
