package partition

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/partition/internal/archive"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
	"github.com/flotilla-log/flotilla/raftlog"
)

// memoryRemote is a RemoteStore without a cache.
type memoryRemote struct {
	objects     sync.Map
	down        atomic.Bool
	afterCreate func()
}

func (m *memoryRemote) CheckEvict() error { return nil }

func (m *memoryRemote) Create(_ context.Context, name string, body io.Reader, _ int64) error {
	b, err := io.ReadAll(body)
	if err != nil || m.down.Load() {
		return errors.Join(err, context.DeadlineExceeded)
	}
	if _, used := m.objects.LoadOrStore(name, b); used {
		panic("a name is used twice: " + name)
	}
	if m.afterCreate != nil {
		m.afterCreate()
	}
	return nil
}

func (m *memoryRemote) ReadPage(_ context.Context, o RemoteObject) ([]byte, error) {
	b, ok := m.objects.Load(o.Name)
	if !ok || m.down.Load() {
		return nil, context.DeadlineExceeded
	}
	return b.([]byte), nil
}

func (m *memoryRemote) ReadObject(
	ctx context.Context, o RemoteObject, f func(*raftlog.Object, io.ReaderAt) error,
) error {
	b, err := m.ReadPage(ctx, o)
	if err != nil {
		return err
	}
	index, err := raftlog.OpenObject(bytes.NewReader(b), o.Info)
	if err != nil {
		return err
	}
	return f(index, bytes.NewReader(b))
}

// tieredCluster has replicas that roll their segments at different entries, and keep none that is archived.
func tieredCluster(t *testing.T, n int, change ...func(*Config)) (*cluster, *memoryRemote) {
	store := new(memoryRemote)
	return newCluster(t, n, append(change, func(cfg *Config) {
		cfg.Remote, cfg.Settings.Tiering = store, Tiering{Enabled: true, LocalAge: -1}
		cfg.Settings.SegmentBytes, cfg.Limits.TailCacheBytes = 4<<10+1500*int64(cfg.LocalID[0]-'1'), -1
	})...), store
}

// offload archives and evicts all sealed segments of the leader.
func (c *cluster) offload() *Replica {
	c.t.Helper()
	var r *Replica
	c.eventually("the sealed segments are archived and evicted", func() bool {
		r = c.leader().rep
		for more := true; more; {
			more, _ = r.Offload(c.t.Context())
		}
		return !slices.ContainsFunc(r.log.Segments(), func(s raftlog.SegmentInfo) bool {
			return s.Sealed && s.NextOffset > s.BaseOffset
		})
	})
	return r
}

// keepingRemote refuses eviction while keeps is set.
type keepingRemote struct {
	memoryRemote
	keeps atomic.Bool
}

func (k *keepingRemote) CheckEvict() error {
	if k.keeps.Load() {
		return errors.New("eviction is refused")
	}
	return nil
}

func TestReadAheadEndsAtTheLocalLog(t *testing.T) {
	store := new(keepingRemote)
	c := newCluster(t, 1, func(cfg *Config) {
		cfg.Remote, cfg.Settings.Tiering = store, Tiering{Enabled: true, LocalAge: -1}
		cfg.Settings.SegmentBytes = 4 << 10
	})
	write := func() {
		for range 20 {
			if _, err := c.leader().rep.Append(t.Context(), AppendRequest{Batch: recordtest.Batch(1, 1000)}); err != nil {
				t.Fatal(err)
			}
		}
	}
	write()
	r := c.offload()
	store.keeps.Store(true)
	write()
	c.eventually("a segment is both archived and local", func() bool {
		_, _ = r.Offload(t.Context())
		catalog, _ := r.catalog()
		return slices.ContainsFunc(catalog.Entries, func(e archive.Entry) bool { return e.NextOffset > r.LocalStart() })
	})
	local := r.LocalStart()
	objects := slices.Collect(r.objectsAfter(t.Context(), 0))
	if len(objects) == 0 || objects[len(objects)-1].Info.BaseOffset >= local {
		t.Errorf("the local log begins at %d, and the read-ahead has %+v", local, objects)
	}
}

// sweep deletes the garbage, and counts it.
func (m *memoryRemote) sweep(c *cluster) (deleted int) {
	garbage, err := c.leader().rep.Garbage()
	if err != nil {
		c.t.Fatal(err)
	}
	for name := range m.objects.Range {
		if unused, err := garbage(c.t.Context(), name.(string)); err != nil {
			c.t.Fatal(err)
		} else if unused {
			m.objects.Delete(name)
			deleted++
		}
	}
	return deleted
}

// The model also checks the log start after restarts (KAFKA-15351), and reads after changes of leader (KAFKA-15168).
func TestTieredTransactionsAgainstModel(t *testing.T) {
	c, store := tieredCluster(t, 3)
	w := &txnWorld{cluster: c, rng: rand.New(rand.NewPCG(1, 0)), model: txnModel{producers: map[int64]*modelProducer{}}}
	transfer := func() { _ = w.leader().rep.TransferLeadership(testContext(t), nil) }
	for _, event := range []func(){transfer, w.powerLoss, transfer, w.restart, transfer, w.trim, transfer, w.trim} {
		for range 120 {
			[]func(){w.write, w.write, w.write, w.plain, w.end}[w.rng.IntN(5)]()
		}
		w.offload()
		event()
		store.sweep(c)
		w.check()
		w.checkRead(w.leader().rep, w.model.logStart)
	}
	if catalog, _ := w.offload().catalog(); catalog.Entries[0].Level == 0 || catalog.Start.Offset == 0 {
		t.Errorf("the test reached no page, or forgot nothing: %+v", catalog)
	}
	w.ensureSame()
}

func TestTimesAcrossTiers(t *testing.T) {
	c, _ := tieredCluster(t, 1)
	rng := rand.New(rand.NewPCG(1, 0))
	var times []int64
	for i := range 150 {
		times = append(times, 1000+int64(min(i, 60))+rng.Int64N(20))
		c.mustAppend(recordtest.Batch(1, 1000, recordtest.Time(times[i])))
	}
	r := c.offload()
	for _, start := range []int{0, 50, 110, 149} {
		if _, err := r.DeleteRecords(t.Context(), record.Offset(start)); err != nil {
			t.Fatal(err)
		}
		rest := times[start:]
		for ms := int64(1000); ms < 1085; ms++ {
			want := slices.IndexFunc(rest, func(ts int64) bool { return ts >= ms })
			got, _, found, err := r.OffsetForTimestamp(ms)
			if err != nil || found != (want >= 0) || found && int(got) != start+want {
				t.Fatalf("from %d, time %d: offset %d, want %d: %v", start, ms, got, start+want, err)
			}
		}
		if got, _, _, err := r.MaxTimestamp(); err != nil || int(got) != start+slices.Index(rest, slices.Max(rest)) {
			t.Fatalf("from %d, the newest is %d: %v", start, got, err)
		}
		if age, err := r.Age(0); err != nil || age <= 0 || age > patience {
			t.Fatalf("age %v: %v", age, err)
		}
	}
}

// KAFKA-16073
func TestReadsDuringEvictionSucceed(t *testing.T) {
	c, _ := tieredCluster(t, 1)
	c.fill(200, 1000)
	r := c.leader().rep
	var done atomic.Bool
	var readers sync.WaitGroup
	defer readers.Wait()
	defer done.Store(true)
	readers.Go(func() {
		for !done.Load() {
			at := min(r.LocalStart(), 199)
			res, err := r.Read(t.Context(), ReadRequest{Offset: at, Isolation: record.ReadCommitted})
			if err != nil || res.Next != at+1 {
				t.Errorf("offset %d: next %d, %v", at, res.Next, err)
				return
			}
		}
	})
	c.offload()
}

func TestStoreFailuresAreRetriable(t *testing.T) {
	c, store := tieredCluster(t, 1)
	c.fill(20, 1000)
	r := c.offload()
	unavailable := func(what string) {
		t.Helper()
		_, err := r.Read(t.Context(), ReadRequest{MaxBytes: 1 << 20})
		_, _, _, byTime := r.OffsetForTimestamp(0)
		if !errors.Is(err, ErrRemoteUnavailable) || !errors.Is(byTime, ErrRemoteUnavailable) || r.broken() != nil {
			t.Fatalf("%s: %v; by time: %v; the replica: %v", what, err, byTime, r.broken())
		}
	}
	store.down.Store(true)
	unavailable("outage")
	before, _ := r.catalog()
	c.fill(20, 1000)
	_, err := r.Offload(t.Context())
	if now, _ := r.catalog(); err == nil || now.LocalStart != before.LocalStart || r.RemoteStatus().BacklogBytes < 15_000 {
		t.Fatalf("during the outage: %+v, %v", r.RemoteStatus(), err)
	}
	store.down.Store(false)
	first, _ := store.ReadPage(t.Context(), remoteObject(before.Entries[0]))
	first[100] ^= 1
	unavailable("corruption")
	first[100] ^= 1
	if got := len(records(t, r)); got != 40 {
		t.Fatalf("%d records", got)
	}
	r.state.mu.Lock()
	r.state.remote = archive.Catalog{}
	r.state.mu.Unlock()
	unavailable("a checkpoint from before the first upload")
}

// Redpanda 9072. The follower that was away gets only the local part.
func TestUploadOfADeposedLeaderIsAnOrphan(t *testing.T) {
	c, store := tieredCluster(t, 3)
	c.fill(20, 1000)
	old := c.leader()
	store.afterCreate = func() {
		c.eventually("another replica leads", func() bool {
			_ = old.rep.TransferLeadership(testContext(t), nil)
			return c.leader() != old
		})
	}
	if uploaded, err := old.rep.Offload(t.Context()); uploaded || err == nil {
		t.Fatalf("uploaded: %v, %v", uploaded, err)
	}
	store.afterCreate = nil
	old.stop()
	c.fill(40, 1000)
	if c.offload(); store.sweep(c) != 1 {
		t.Error("there is not exactly one orphan")
	}
	old.start()
	c.fill(1, 10)
	if c.ensureSame(); old.rep.LocalStart() < 50 {
		t.Errorf("the follower's log begins at %d", old.rep.LocalStart())
	}
}

func TestRetentionCountsBothTiersOnce(t *testing.T) {
	c, store := tieredCluster(t, 1)
	r := c.leader().rep
	s := *r.settings.Load()
	s.Tiering.LocalBytes = 40_000
	r.UpdateSettings(s)
	for i := range 150 {
		c.mustAppend(recordtest.Batch(1, 1000, recordtest.Time(int64(i)*1000)))
		// A keeper that falls behind drops checkpoints, and a segment without one is evicted later.
		c.eventually("the checkpoints are written", func() bool { _, pending := r.keeper.next(); return !pending })
	}
	segments, now := r.log.Segments(), time.Unix(150, 0)
	for range 45 { // some segments are only remote, some in both tiers, some only local
		if _, err := r.Offload(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	c.eventually("segments are evicted", func() bool { return r.LocalStart() > 100 })
	segments = append(segments[:len(segments)-1], segmentsFrom(r.log.Segments(), 149)...) // the commands count too
	for i := range int64(170) {
		for _, s := range []*Settings{
			{RetentionAge: -1, RetentionBytes: i * 1000}, {RetentionAge: time.Duration(i) * time.Second, RetentionBytes: -1},
		} {
			if got, want := r.retainedInTiers(t.Context(), s, now), retainedFrom(segments, s, now); got != want {
				t.Fatalf("%d bytes, %v: retained from %d, untiered from %d", s.RetentionBytes, s.RetentionAge, got, want)
			}
		}
	}
	if _, err := r.DeleteRecords(t.Context(), 148); err != nil { // beyond the catalog
		t.Fatal(err)
	}
	s.Tiering.LocalBytes = 0
	r.UpdateSettings(s)
	c.fill(20, 1000)
	if c.offload(); store.sweep(c) < 30 || len(records(t, r)) != 22 {
		t.Fatalf("%+v", r.RemoteStatus())
	}
}

// pagingMachine needs records and commands.
type pagingMachine struct {
	wordMachine
	unsettled, command atomic.Int64
}

func (m *pagingMachine) Unsettled() record.Offset { return record.Offset(m.unsettled.Load()) }

func (m *pagingMachine) OldestCommand() (raftlog.Index, bool) {
	return raftlog.Index(m.command.Load()), true
}

func TestEvictionKeepsWhatTheMachineNeeds(t *testing.T) {
	m := new(pagingMachine)
	m.unsettled.Store(30)
	m.command.Store(15)
	c, _ := tieredCluster(t, 1, func(cfg *Config) { cfg.Machine, cfg.Settings.KeepUnsettled = m, true })
	r := c.leader().rep
	for range 10 { // a keeper that falls behind drops checkpoints, and then keeps more segments
		c.fill(6, 1000)
		c.eventually("the checkpoints are written", func() bool { _, pending := r.keeper.next(); return !pending })
	}
	for more := true; more; {
		more, _ = r.Offload(t.Context())
	}
	r.keeper.work.close()
	r.keeper.run()
	if start, _ := r.log.Start(); start >= 15 {
		t.Fatalf("the log begins after entry %d", start)
	}
	m.command.Store(1000)
	if r.keeper.run(); r.LocalStart() < 15 || r.LocalStart() > 30 {
		t.Fatalf("the log begins at offset %d", r.LocalStart())
	}
}

// With flush=os, a power failure may lose recent entries. It must not lose those that let older segments go.
func TestEvictionSurvivesPowerFailureWithoutFlush(t *testing.T) {
	c, _ := tieredCluster(t, 1, func(cfg *Config) { cfg.Settings.Flush = raftlog.DurabilityOS })
	c.fill(10, 1000)
	c.offload()
	c.crashAll()
	c.nodes[0].start()
	if got := len(records(t, c.leader().rep)); got < 9 {
		t.Fatalf("%d records", got)
	}
}
