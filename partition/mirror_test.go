package partition

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

func asMirror(c *Config) { c.Settings.Role = Role{ModeMirror, 1} }

func always(o Outcome) Resolver {
	return func(context.Context, OpenTransaction, record.Offset) (Outcome, error) { return o, nil }
}

func (c *cluster) mirrorWriter(resolve Resolver) (w *MirrorWriter) {
	c.t.Helper()
	c.eventually("a mirror writer", func() bool {
		var err error
		w, err = c.leader().rep.OpenMirror(context.Background(), resolve)
		return err == nil
	})
	return w
}

func (c *cluster) setRole(role Role) (s MirrorState) {
	c.t.Helper()
	c.eventually("the new role", func() bool {
		var err error
		s, err = c.leader().rep.SetRole(context.Background(), role)
		return err == nil
	})
	return s
}

func (c *cluster) restartAll() {
	c.crashAll()
	for _, n := range c.nodes {
		n.start()
	}
}

func wantError(t testing.TB, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got error %v, want %v", err, want)
	}
}

func transactionalAt(base record.Offset, producer int64) []byte {
	return recordtest.Batch(2, 8, recordtest.At(base, 99), recordtest.Producer(producer, 3, 70),
		recordtest.Transactional())
}

// committedOffsets returns what a consumer with read_committed sees.
func committedOffsets(t testing.TB, r *Replica) (offsets []record.Offset) {
	t.Helper()
	for o := r.Offsets(); o.LogStart < o.Stable; {
		res, err := r.ReadLocal(context.Background(),
			ReadRequest{Offset: o.LogStart, MaxBytes: 500, Isolation: record.ReadCommitted})
		wantError(t, err, nil)
		visible, err := record.Visible(res.Batches, res.Aborted)
		wantError(t, err, nil)
		for _, b := range visible {
			offsets = append(offsets, recordOffsets(t, b)...)
		}
		o.LogStart = res.Next
	}
	return offsets
}

func recordOffsets(t testing.TB, batch []byte) (offsets []record.Offset) {
	wantError(t, record.Walk(batch, recordtest.Limit, func(r *record.Record) error {
		offsets = append(offsets, r.Offset)
		return nil
	}), nil)
	return offsets
}

// sourceModel is a random source log with holes, compacted batches, and transactions that may have lost their markers.
type sourceModel struct {
	batches   [][]byte
	next      record.Offset
	committed []record.Offset
	open      map[int64][]record.Offset
	hidden    map[[2]int64]Outcome // by producer and the offset of its removed marker
}

func (m *sourceModel) add(batch []byte) {
	record.Stamp(batch, m.next, 99)
	h, _ := record.ParseHeader(batch)
	m.batches, m.next = append(m.batches, batch), h.Next()
}

func (m *sourceModel) grow(t testing.TB, rng *rand.Rand) {
	id, commit, kind := 1+rng.Int64N(4), rng.IntN(2) == 0, rng.IntN(10)
	switch kind {
	case 0:
		m.next += 1 << rng.IntN(34)
	case 1:
		m.add(record.BuildEmpty(0, 5, 0))
	case 2, 3, 4:
		if kind == 2 {
			m.hidden[[2]int64{id, int64(m.next)}] = map[bool]Outcome{true: OutcomeCommitted, false: OutcomeRemoved}[commit]
			m.next++
		} else {
			m.add(record.BuildMarker(record.Marker{ProducerID: id, ProducerEpoch: int16(rng.IntN(3)), Commit: commit}, 1))
		}
		if commit {
			m.committed = append(m.committed, m.open[id]...)
		}
		delete(m.open, id)
	}
	opts := []recordtest.Option{recordtest.Compression(record.Compression(rng.IntN(4))),
		recordtest.Producer(id, int16(rng.IntN(3)), rng.Int32())}
	if kind > 4 {
		opts = append(opts, recordtest.Transactional())
	}
	batch, _, err := record.Filter(recordtest.Batch(1+rng.IntN(4), 20, opts...), recordtest.Limit,
		func(*record.Record) bool { return kind <= 4 || rng.IntN(3) > 0 })
	wantError(t, err, nil)
	if m.add(batch); kind > 4 {
		m.open[id] = append(m.open[id], recordOffsets(t, batch)...)
	} else {
		m.committed = append(m.committed, recordOffsets(t, batch)...)
	}
}

func (m *sourceModel) resolve(_ context.Context, t OpenTransaction, hole record.Offset) (Outcome, error) {
	return m.hidden[[2]int64{t.ProducerID, int64(hole)}], nil
}

// copyTo offers all batches from the beginning, without waiting for their commit.
func (m *sourceModel) copyTo(w *MirrorWriter) error {
	for _, b := range m.batches {
		if err := w.Append(context.Background(), bytes.Clone(b)); err != nil {
			return err
		}
	}
	return nil
}

func TestMirrorAgainstModel(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			rng := rand.New(rand.NewPCG(seed, 42))
			c := newCluster(t, 3, asMirror, func(c *Config) { c.Settings.SegmentBytes = 4 << 10 })
			m := &sourceModel{next: record.Offset(seed << 32), open: map[int64][]record.Offset{},
				hidden: map[[2]int64]Outcome{}}
			for round := range 4 {
				for range 80 {
					m.grow(t, rng)
				}
				if err := m.copyTo(c.mirrorWriter(m.resolve)); errors.Is(err, ErrUnmirrorable) {
					t.Fatal(err)
				}
				if leader := c.leader(); round%2 == 0 {
					leader.stop()
					leader.start()
				} else {
					c.restartAll()
				}
			}
			c.eventually("all is copied", func() bool {
				w := c.mirrorWriter(m.resolve)
				return m.copyTo(w) == nil && w.Flush(t.Context()) == nil
			})
			if s := c.setRole(Role{ModeWritable, 2}); s.Offset != m.next || s.OpenTransactions != 0 {
				t.Errorf("promoted as %+v, and the source ends at %d", s, m.next)
			}
			c.waitReplicated() // reads skip different empty batches on each replica, so compare states
			slices.Sort(m.committed)
			for _, n := range c.nodes {
				if n.rep.Digest().Now != c.leader().rep.Digest().Now {
					t.Errorf("%s has another state than the leader", n.server.ID)
				}
				if got := committedOffsets(t, n.rep); !slices.Equal(got, m.committed) {
					t.Errorf("%s shows %v, want %v", n.server.ID, got, m.committed)
				}
			}
			all := readAll(t, c.leader().rep)
			for i, b := range m.batches {
				if record.CountOf(b) > 0 && !bytes.Contains(all, b[16:]) { // from the magic on
					t.Errorf("batch %d has other bytes", i)
				}
			}
		})
	}
}

func TestMirrorIsReadOnlyUntilPromoted(t *testing.T) {
	wantError(t, checkWritable("new", Role{}, Role{ModeMirror, 1}), ErrReadOnly)
	c, ctx := newCluster(t, 1, asMirror), t.Context()
	r := c.leader().rep
	_, err := r.Append(ctx, AppendRequest{Batch: recordtest.Batch(1, 8)})
	wantError(t, err, ErrReadOnly)

	old, w := c.mirrorWriter(nil), c.mirrorWriter(nil)
	wantError(t, old.Append(ctx, transactionalAt(0, 7)), ErrBusy)
	wantError(t, errors.Join(w.Append(ctx, transactionalAt(10, 7)), w.Trim(ctx, 11), w.Flush(ctx)), nil)
	if at, err := r.EndTransaction(ctx, Marker{ProducerID: 7, Epoch: 3}); at != -1 || err != nil {
		t.Fatalf("a local marker went to offset %d: %v", at, err)
	}
	if got, want := r.Offsets(), (record.Offsets{LogStart: 11, Stable: 11, HighWatermark: 12}); got != want {
		t.Fatalf("offsets %+v, want %+v", got, want)
	}

	c.setRole(Role{ModeWritable, 2})
	wantError(t, w.Append(ctx, transactionalAt(12, 7)), ErrBusy)
	c.restartAll() // with settings that still say mirror
	_, err = c.leader().rep.OpenMirror(ctx, nil)
	wantError(t, err, ErrNotMirror)
	if res := c.mustAppend(recordtest.Batch(1, 8, recordtest.Producer(7, 0, 0))); res.BaseOffset != 13 {
		t.Errorf("a local producer with the source's ID got %+v", res)
	}
}

func TestDrainedSourceBecomesMirror(t *testing.T) {
	c, ctx := newCluster(t, 1), t.Context()
	r := c.leader().rep
	ticket, _, err := r.Ticket(7, 0)
	wantError(t, err, nil)
	produce := func(sequence int32) error {
		_, err := r.Append(ctx, AppendRequest{Ticket: &ticket,
			Batch: recordtest.Batch(1, 8, recordtest.Producer(7, 0, sequence), recordtest.Transactional())})
		return err
	}
	wantError(t, produce(0), nil)
	c.setRole(Role{ModeReadOnly, 1})
	wantError(t, produce(0), nil) // a retry learns that its batch is stored
	wantError(t, produce(1), ErrReadOnly)
	_, err = r.SetRole(ctx, Role{ModeMirror, 2})
	wantError(t, err, ErrBusy)
	_, err = r.EndTransaction(ctx, Marker{ProducerID: 7, Commit: true})
	wantError(t, err, nil)
	if s := c.setRole(Role{ModeMirror, 2}); s.Offset != 2 || !s.Begun || len(r.Producers()) != 0 {
		t.Errorf("state %+v with producers %v", s, r.Producers())
	}
}

func TestStoppedMirrorStaysStopped(t *testing.T) {
	c := newCluster(t, 1, asMirror)
	wantError(t, c.mirrorWriter(nil).Stop(t.Context(), "truncated"), nil)
	c.nodes[0].stop()
	c.nodes[0].start()
	_, err := c.leader().rep.OpenMirror(t.Context(), nil)
	wantError(t, err, ErrNotMirror)
	before, after := c.leader().rep.MirrorState(), c.setRole(Role{ModeMirror, 2})
	if before.Stopped != "truncated" || after.Stopped != "" {
		t.Errorf("the reason is %q, and %q in the next epoch", before.Stopped, after.Stopped)
	}
}

func TestMirrorKeepsTombstonesUntilCaughtUp(t *testing.T) {
	c, ctx := newCluster(t, 1, asMirror, compacted(new(atomic.Int64))), t.Context()
	w, r := c.mirrorWriter(nil), c.leader().rep
	wantError(t, errors.Join(w.Append(ctx, recordtest.Batch(3, 8)), w.Flush(ctx), r.AgreeClean(ctx, 3)), nil)
	before := r.cleaned().upTo
	wantError(t, errors.Join(w.MarkCaughtUp(ctx), w.Flush(ctx), r.AgreeClean(ctx, 3)), nil)
	if after := r.cleaned().upTo; before != 0 || after != 3 {
		t.Errorf("clean up to %d while catching up, then %d", before, after)
	}
}

func withValidCRC(batch []byte) []byte {
	batch = bytes.Clone(batch)
	binary.BigEndian.PutUint32(batch[17:], record.Checksum(batch))
	return batch
}

func TestMirrorRefusesBadBatches(t *testing.T) {
	c, ctx := newCluster(t, 1, asMirror), t.Context()
	w := c.mirrorWriter(always(OutcomePending))
	wantError(t, w.Append(ctx, transactionalAt(0, 7)), nil)
	unparsable := transactionalAt(2, 7)
	unparsable[record.HeaderSize] = 0x7f
	wantError(t, w.Append(ctx, unparsable), record.ErrCorrupt)
	for _, b := range [][]byte{withValidCRC(unparsable), transactionalAt(1, 7), transactionalAt(1<<50, 7),
		recordtest.Batch(1, 8, recordtest.At(2, 0), recordtest.Transactional())} {
		wantError(t, w.Append(ctx, b), ErrUnmirrorable)
	}
	// A gap may begin before the mirror's end.
	wantError(t, errors.Join(w.Append(ctx, record.BuildEmpty(0, 9, 0)), w.Flush(ctx)), nil)
	if _, end := c.leader().rep.Bounds(); end != 9 {
		t.Errorf("the mirror ends at %d, want 9", end)
	}
}

// Whatever a source sends, the replica can read its log and its checkpoint, and can be promoted.
func FuzzMirroredBatches(f *testing.F) {
	marker := record.BuildMarker(record.Marker{ProducerID: 7}, 1)
	record.Stamp(marker, 20, 0)
	for outcome := range byte(3) {
		f.Add(slices.Concat(transactionalAt(5, 7), record.BuildEmpty(6, 12, 0), transactionalAt(12, 8), marker), outcome)
	}
	f.Fuzz(func(t *testing.T, data []byte, outcome byte) {
		c := newCluster(t, 1, asMirror)
		w := c.mirrorWriter(always(Outcome(outcome % 3)))
		for batch, rest, err := record.Next(data); err == nil; batch, rest, err = record.Next(rest) {
			if err := w.Append(t.Context(), withValidCRC(batch)); err != nil {
				wantError(t, err, ErrUnmirrorable)
			}
		}
		wantError(t, w.Flush(t.Context()), nil)
		c.nodes[0].stop()
		c.nodes[0].start()
		if s := c.setRole(Role{ModeWritable, 2}); s.Offset != w.Next() || s.OpenTransactions != 0 {
			t.Errorf("promoted as %+v at %d", s, w.Next())
		}
		committedOffsets(t, c.leader().rep)
	})
}

func TestTieredMirrorKeepsItsTransactions(t *testing.T) {
	c, _ := tieredCluster(t, 1, asMirror)
	w := c.mirrorWriter(always(OutcomePending))
	for i := range record.Offset(100) {
		wantError(t, w.Append(t.Context(), transactionalAt(1<<32+3*i, 7)), nil)
	}
	wantError(t, w.Flush(t.Context()), nil)
	cut, err := c.offload().Cut(t.Context())
	var restored state
	wantError(t, errors.Join(err, restored.restore(cut)), nil)
	if entries := new(Backup).finalEntries(&restored, 1, c.first); len(entries) != 1 || !restored.remote.Used() {
		t.Errorf("a restore appends %d entries, and has a catalog: %v", len(entries), restored.remote.Used())
	}
	c.restartAll()
	r := c.leader().rep
	if s := r.MirrorState(); s.Mode != ModeMirror || s.OpenTransactions != 1 || len(records(t, r)) != 200 {
		t.Errorf("the state is %+v, or the records differ", s)
	}
}
