package partition

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
	"github.com/flotilla-log/flotilla/raftlog"
)

// The commands of a pinMachine. Each is followed by an offset in decimal digits.
const (
	pinCommand   = 0xE1
	unpinCommand = 0xE2
	pageCommand  = 0xE3 // it does nothing, and is read again
)

// pinMachine is a SparseKeeper that needs the records that are pinned.
type pinMachine struct {
	mu   sync.Mutex
	pins map[record.Offset]bool
}

func (m *pinMachine) Apply(cmd []byte, _ time.Time, index raftlog.Index) any {
	m.mu.Lock()
	defer m.mu.Unlock()
	var offset record.Offset
	_, _ = fmt.Sscan(string(cmd[1:]), &offset)
	switch cmd[0] {
	case pinCommand:
		m.pins[offset] = true
	case unpinCommand:
		delete(m.pins, offset)
	}
	return index
}

func (m *pinMachine) pinned() []record.Offset {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.pins))
}

func (m *pinMachine) Checkpoint() (b []byte, _ error) {
	for _, offset := range m.pinned() {
		b = fmt.Appendln(b, offset)
	}
	return b, nil
}

func (m *pinMachine) Restore(b []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pins = map[record.Offset]bool{}
	for len(b) > 0 {
		var offset record.Offset
		if _, err := fmt.Sscan(string(b), &offset); err != nil {
			return err
		}
		m.pins[offset], b = true, b[slices.Index(b, '\n')+1:]
	}
	return nil
}

func (m *pinMachine) Unsettled() record.Offset { return append(m.pinned(), 1<<62)[0] }

func (m *pinMachine) ListUnsettled(_ *Replica, needs *Needs) error {
	for _, offset := range m.pinned() {
		needs.Keep(offset, offset+1)
	}
	return nil
}

func (m *pinMachine) Rereads(cmd []byte) bool { return cmd[0] == pageCommand }

// pinHolder also holds its first pin, as a Pulsar subscription does.
type pinHolder struct{ *pinMachine }

func (m pinHolder) Held() (record.Offset, bool) { return m.Unsettled(), true }

const pinSegmentBytes, pinRetentionBytes = 16 << 10, 16 << 10

func withPins(cfg *Config) {
	cfg.Machine = &pinMachine{pins: map[record.Offset]bool{}}
	cfg.Settings.SegmentBytes, cfg.Settings.RetentionBytes = pinSegmentBytes, pinRetentionBytes
	cfg.Settings.KeepUnsettled = true
}

func (c *cluster) command(kind byte, offset record.Offset) raftlog.Index {
	c.t.Helper()
	index, err := c.leader().rep.Propose(testContext(c.t.(*testing.T)), fmt.Append([]byte{kind}, offset))
	if err != nil {
		c.t.Fatal(err)
	}
	return index.(raftlog.Index)
}

// pass appends batches of four records, each followed by a command.
func (c *cluster) pass(batches int) {
	c.t.Helper()
	for range batches {
		c.mustAppend(recordtest.Batch(4, 250))
		c.command(unpinCommand, -1)
	}
}

func (c *cluster) askMember(_ context.Context, server raft.Server) (MemberProgress, error) {
	for _, n := range c.running() {
		if s := n.rep.Status(); s.LocalID == server.ID {
			return MemberProgress{raftlog.Index(s.AppliedIndex), raftlog.Index(s.LastIndex)}, nil
		}
	}
	return MemberProgress{}, errors.New("the member is down")
}

func (n *node) awaitCheckpoints() {
	n.c.eventually("the last sealed segment has a checkpoint", func() bool {
		n.rep.keeper.work.wakeUp()
		sealed := slices.DeleteFunc(n.rep.log.Segments(), func(s raftlog.SegmentInfo) bool { return !s.Sealed })
		return len(sealed) == 0 || sealed[len(sealed)-1].Checkpointed
	})
}

// expire makes a pass when the replica's sealed segments have their checkpoints.
func (n *node) expire(ctx context.Context) (Compacted, error) {
	n.awaitCheckpoints()
	return (&Expiry{Replica: n.rep, Ask: n.c.askMember, MemoryBytes: 1 << 20}).Run(ctx, noPace)
}

func (n *node) mustExpire() Compacted {
	n.c.t.Helper()
	done, err := n.expire(context.Background())
	if err != nil {
		n.c.t.Fatal(err)
	}
	return done
}

func offsetsBefore(t *testing.T, r *Replica, end record.Offset) (offsets []record.Offset) {
	for _, rec := range records(t, r) {
		if rec.Offset < end {
			offsets = append(offsets, rec.Offset)
		}
	}
	return offsets
}

func TestExpiryLeavesTheUnsettledAndTheRetained(t *testing.T) {
	c := newCluster(t, 3, withPins)
	pins := []record.Offset{1, 2, 130, 431, 700}
	for _, offset := range pins {
		c.command(pinCommand, offset)
	}
	c.pass(100)
	page := c.command(pageCommand, 7)
	c.pass(200)
	c.waitReplicated()
	all := records(t, c.leader().rep)
	for _, n := range c.nodes {
		if done := n.mustExpire(); done.Records == 0 {
			t.Fatalf("%s has removed nothing", n.server.ID)
		}
	}
	c.crashAll()
	for _, n := range c.nodes {
		n.start()
	}
	c.waitReplicated()
	for _, n := range c.nodes {
		if got := offsetsBefore(t, n.rep, 1000); !slices.Equal(got, pins) {
			t.Errorf("%s has the old records %v, want %v", n.server.ID, got, pins)
		}
		left := records(t, n.rep)
		for _, rec := range left {
			if string(rec.Value) != string(all[rec.Offset].Value) {
				t.Errorf("%s has another record at %d", n.server.ID, rec.Offset)
			}
		}
		if recent := len(left) - len(pins); recent < pinRetentionBytes/320 {
			t.Errorf("%s has only %d records within the retention", n.server.ID, recent)
		}
		if size := sizeOfSegments(n.rep); size > pinRetentionBytes+2*pinSegmentBytes {
			t.Errorf("%s has %d bytes", n.server.ID, size)
		}
		if cmd, err := n.rep.Command(page); err != nil || string(cmd) != "\xE37" {
			t.Errorf("%s has the page %q, %v", n.server.ID, cmd, err)
		}
		if got := n.rep.cfg.Machine.(*pinMachine).pinned(); !slices.Equal(got, pins) {
			t.Errorf("%s has the state %v", n.server.ID, got)
		}
	}

	for _, offset := range pins[1:] {
		c.command(unpinCommand, offset)
	}
	c.waitReplicated()
	c.leader().mustExpire()
	if got := offsetsBefore(t, c.leader().rep, 1000); !slices.Equal(got, pins[:1]) {
		t.Errorf("after more were settled, the old records are %v", got)
	}
}

func sizeOfSegments(r *Replica) (size int64) {
	for _, seg := range r.log.Segments() {
		size += seg.Bytes
	}
	return size
}

// A replica that is cut off has not heard that a record is needed again. The others know that it lacks entries.
func TestExpiryWaitsForAReplicaThatLags(t *testing.T) {
	c := newCluster(t, 3, withPins)
	c.command(pinCommand, 0)
	c.pass(60)
	c.waitReplicated()
	leader, behind := c.leader(), c.followers()[0]
	c.isolate(behind)
	c.command(pinCommand, 100)
	c.pass(60)

	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if done, err := behind.expire(ctx); !errors.Is(err, ErrNotExpired) || done.Records > 0 {
		t.Fatalf("the replica that lags: %+v, %v", done, err)
	}
	leader.mustExpire()
	if end := leader.rep.CondensedEnd(); end == 0 || end > 240 {
		t.Fatalf("the leader has gaps up to %d, and a follower ends at 240", end)
	}
	c.heal()
	c.waitReplicated()
	behind.mustExpire()
	if got := offsetsBefore(t, behind.rep, 300); !slices.Equal(got, []record.Offset{0, 100}) {
		t.Errorf("the old records are %v", got)
	}

	behind.stop()
	c.pass(60)
	if done, err := c.leader().expire(t.Context()); !errors.Is(err, ErrNotExpired) || done.Records > 0 {
		t.Errorf("while a member is down: %+v, %v", done, err)
	}
}

func TestExpiryKeepsEverything(t *testing.T) {
	current := func(change func(*Settings) bool) func(*Config) {
		return func(cfg *Config) {
			cfg.CurrentSettings = func(context.Context) (Settings, bool) {
				s := cfg.Settings
				ok := change(&s)
				return s, ok
			}
		}
	}
	for name, change := range map[string]func(*Config){
		"retention was raised": current(func(s *Settings) bool { s.RetentionBytes = -1; return true }),
		"unknown settings":     current(func(*Settings) bool { return false }),
		"key index":            current(func(s *Settings) bool { s.KeyIndex = true; return true }),
		"no queue any more":    current(func(s *Settings) bool { s.KeepUnsettled = false; return true }),
		"a holder":             func(cfg *Config) { cfg.Machine = pinHolder{cfg.Machine.(*pinMachine)} },
		"tiering":              current(func(s *Settings) bool { s.Tiering.Enabled = true; return true }),
		"flush=os":             func(cfg *Config) { cfg.Settings.Flush = raftlog.DurabilityOS },
		"table":                func(cfg *Config) { cfg.TableHold = func() (TableHold, bool) { return TableHold{}, true } },
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 1, withPins, change)
			c.command(pinCommand, 0)
			c.pass(60)
			if _, err := c.leader().expire(t.Context()); err != nil && !errors.Is(err, ErrNotExpired) {
				t.Fatal(err)
			}
			if n := len(records(t, c.leader().rep)); n != 240 {
				t.Errorf("%d records of 240 are left", n)
			}
		})
	}
}

// latestByKey returns what a reader by key sees. A deletion has its offset too.
func latestByKey(t *testing.T, r *Replica) map[string]record.Offset {
	latest := map[string]record.Offset{}
	for _, rec := range records(t, r) {
		if rec.Key != nil {
			latest[string(rec.Key)] = rec.Offset
		}
	}
	return latest
}

// The first record is unsettled, and later ones replace or delete its key. Two rounds merge condensed segments.
func TestExpiryKeepsTheLatestOfEachKey(t *testing.T) {
	const batches, batchRecords = 150, 4
	for name, c := range map[string]struct {
		keys, keyedPercent int
		memoryBytes        int64
		removesMost        bool
	}{
		"one routing key":      {1, 100, 1 << 20, true},
		"a few groups":         {5, 100, 1 << 20, true},
		"rare keys":            {50, 3, 1 << 20, true},
		"distinct keys":        {1 << 30, 100, 1 << 20, false},
		"more keys than fit":   {12, 100, 600, false},
		"no keys, and no room": {1, 0, 600, true},
	} {
		t.Run(name, func(t *testing.T) {
			cluster, rng := newCluster(t, 1, withPins), rand.New(rand.NewPCG(1, 2))
			cluster.command(pinCommand, 0)
			key := func(int) []byte {
				if rng.IntN(100) >= c.keyedPercent {
					return nil
				}
				return fmt.Append(nil, rng.IntN(c.keys))
			}
			value := func(int) []byte { return [][]byte{nil, make([]byte, 250), make([]byte, 500)}[rng.IntN(3)] }
			n := cluster.leader()
			e := &Expiry{Replica: n.rep, MemoryBytes: c.memoryBytes}
			var removed int64
			for range 2 {
				for range batches {
					cluster.mustAppend(recordtest.Batch(batchRecords, 0, recordtest.Keys(key), recordtest.Values(value)))
				}
				n.awaitCheckpoints()
				want := latestByKey(t, n.rep)
				e.paused = time.Time{}
				done, err := e.Run(t.Context(), noPace)
				if got := latestByKey(t, n.rep); err != nil || !maps.Equal(got, want) {
					t.Fatalf("the latest records are %v, want %v: %v", got, want, err)
				}
				removed += done.Records
			}
			if removed > batches*batchRecords != c.removesMost {
				t.Errorf("%d records are removed", removed)
			}
			s := n.rep.settings.Load()
			if p, err := e.plan(s, n.rep.released(s), 0, math.MaxUint64); err != nil || p.due {
				t.Errorf("the segment from offset %d on would be read again: %v", p.last.BaseOffset, err)
			}
		})
	}
}

func TestExpiryKeepsTheLastRecord(t *testing.T) {
	c := newCluster(t, 1, withPins, func(cfg *Config) { cfg.Settings.RetentionBytes = 1 })
	c.command(pinCommand, 0)
	n := c.leader()
	for _, last := range []record.Offset{239, 479} {
		c.pass(60)
		n.rep.roll()
		c.command(unpinCommand, -1) // it is the byte that retention keeps
		n.mustExpire()
		if got := offsetsBefore(t, n.rep, last+1); !slices.Equal(got, []record.Offset{0, last}) {
			t.Fatalf("the records %v are left, want 0 and %d", got, last)
		}
	}
}

// The aborted record stays in a segment that is not rewritten, and its marker is in one that is.
func TestExpiryKeepsAbortedRecordsHidden(t *testing.T) {
	c := newCluster(t, 1, withPins)
	r := c.leader().rep
	for offset := range record.Offset(60) {
		c.command(pinCommand, offset+1)
	}
	ticket, _, err := r.Ticket(7, 0)
	if err != nil {
		t.Fatal(err)
	}
	batch := recordtest.Batch(1, 10, recordtest.Producer(7, 0, 0), recordtest.Transactional())
	ticket.Number = 1
	if _, err := r.Append(t.Context(), AppendRequest{Batch: batch, Ticket: &ticket}); err != nil {
		t.Fatal(err)
	}
	c.pass(40)
	if _, err := r.EndTransaction(t.Context(), Marker{ProducerID: 7, Number: 1}); err != nil {
		t.Fatal(err)
	}
	c.pass(60)
	c.leader().mustExpire()
	res, err := r.Read(t.Context(), ReadRequest{MaxBytes: 1, Isolation: record.ReadCommitted})
	if err != nil || r.CondensedEnd() < 170 || record.CountOf(res.Batches[0]) != 1 || len(res.Aborted) != 1 {
		t.Errorf("with gaps up to %d, the aborted transactions are %v, %v", r.CondensedEnd(), res.Aborted, err)
	}
}

// The backlog sets the rate of a pass. Without it, a busy queue would fill the disk faster than the passes free it.
func TestExpiryBacklog(t *testing.T) {
	c := newCluster(t, 1, withPins)
	c.command(pinCommand, 1)
	c.pass(200)
	n := c.leader()
	c.eventually("the backlog has most of the log", func() bool {
		return n.rep.ExpiryBacklog() > sizeOfSegments(n.rep)/2
	})
	n.mustExpire()
	if left := n.rep.ExpiryBacklog(); left > pinSegmentBytes {
		t.Errorf("after a pass, the backlog has %d bytes", left)
	}
}

func TestExpiryKeepsGroupsWhole(t *testing.T) {
	r := &Replica{cfg: Config{Limits: Limits{StateBytes: 1 << 20}}}
	for header, want := range map[string]int{"group": 2, "other": 1} {
		b := record.NewBuilder(record.BuilderOptions{})
		first := record.Record{Headers: []record.HeaderField{{Key: header, Value: []byte("2")}}}
		appended := errors.Join(b.Append(first),
			b.Append(record.Record{Value: []byte("needed")}), b.Append(first))
		batch, built := b.Build()
		h, parsed := record.ParseHeader(batch)
		if err := errors.Join(appended, built, parsed); err != nil {
			t.Fatal(err)
		}
		needs := NewNeeds(100, 1<<20)
		needs.Keep(1, 2)
		needs.KeepGroupsWhole("group")
		kept, err := r.keepNeeded(batch, h, needs)
		if err != nil || int(record.CountOf(kept)) != want {
			t.Errorf("with the header %q, %d records stay, want %d: %v", header, record.CountOf(kept), want, err)
		}
	}
}

// A queue that is settled in order is left to the trim.
func TestExpiryPlansNothingForABacklog(t *testing.T) {
	var segments []raftlog.SegmentInfo
	for i := range 10 {
		segments = append(segments, raftlog.SegmentInfo{FirstIndex: raftlog.Index(100*i + 1),
			LastIndex: raftlog.Index(100*i + 100), BaseOffset: record.Offset(100 * i), NextOffset: record.Offset(100*i + 100),
			Bytes: 1000, Sealed: true, Checkpointed: true})
	}
	for _, tc := range []struct {
		open, next record.Offset
		due        bool
	}{{290, 295, false}, {290, 310, false}, {290, 399, false}, {290, 400, true}} {
		needs := NewNeeds(tc.next, 1<<10)
		needs.Keep(tc.open, tc.open+1)
		if p := findExpired(expirable(segments, needs, 1000), needs, nil, 0, 100); p.due != tc.due {
			t.Errorf("%+v: %+v", tc, p)
		}
	}
}

// Needs has all that was added. It has nothing else before its tail, which falls only if memory is short.
func TestNeeds(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		const end = 500
		memory := int64(seed%2) << 20
		needs, added := NewNeeds(end, memory), [end + 10]bool{}
		for range rng.IntN(100) {
			from := rng.IntN(end)
			to := from + rng.IntN(5)
			needs.Keep(record.Offset(from), record.Offset(to))
			for i := from; i < to; i++ {
				added[i] = true
			}
		}
		needs.normalize()
		if memory > 0 && needs.Tail() != end || len(needs.ranges) > needs.rangesMax {
			t.Fatalf("seed %d: tail %d, %d ranges", seed, needs.Tail(), len(needs.ranges))
		}
		var sum int64
		for i := range record.Offset(len(added)) {
			got := needs.count(i, i+1)
			sum += got
			if want := added[i] || i >= needs.Tail(); want != (got == 1) || needs.count(0, i+1) != sum {
				t.Fatalf("seed %d: offset %d counts %d", seed, i, got)
			}
		}
	}
}
