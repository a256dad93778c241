package partition

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/partition/internal/keyindex"
	"github.com/flotilla-log/flotilla/proto/record"
)

var keySeeds = flag.Uint64("keys.seeds", 3, "number of seeds for TestKeysAgainstModel")

// collidingKeys have the same hash.
var collidingKeys = [2]string{"f68caf9991c4", "2998259c9994"}

func (m *memoryRemote) ReadKeyFile(ctx context.Context, name string, _ int64) ([]byte, error) {
	if _, ok := m.objects.Load(name); !ok && !m.down.Load() {
		return nil, fs.ErrNotExist
	}
	return m.ReadPage(ctx, RemoteObject{Name: name})
}

// indexed enables a key index that flushes after so many records.
func indexed(flushAfter int64) func(*Config) {
	return func(c *Config) {
		c.Settings.KeyIndex, c.Budget = true, NewBudget(16<<20, 1024)
		c.Budget.forKeyIndexes()
		c.Budget.keys = keyindex.NewPool(32 * flushAfter)
	}
}

func buildBatch(t testing.TB, opts record.BuilderOptions, records ...record.Record) []byte {
	b := record.NewBuilder(opts)
	for _, r := range records {
		if err := b.Append(r); err != nil {
			t.Error(err)
		}
	}
	batch, err := b.Build()
	if err != nil {
		t.Error(err)
	}
	return batch
}

func (n *node) setKeyIndex(on bool) {
	s := *n.rep.settings.Load()
	s.KeyIndex = on
	n.rep.UpdateSettings(s)
}

func (n *node) keyFiles() (paths []string) {
	dir := filepath.Join("/log", keyIndexDir)
	infos, _ := n.mem.ReadDir(dir)
	for _, info := range infos {
		paths = append(paths, filepath.Join(dir, info.Name))
	}
	return paths
}

// byKey calls the leader until the error is not one to retry.
func (c *cluster) byKey(call func(*Replica) error) (err error) {
	c.t.Helper()
	c.eventually("an answer by key", func() bool {
		err = call(c.leader().rep)
		return !retriable(err) && !errors.Is(err, ErrKeyIndexBuilding) && !errors.Is(err, ErrNotRegistered)
	})
	return err
}

// keyWorld adds keys to the model of transactions.
type keyWorld struct {
	txnWorld
	keys    []string
	written map[string][]record.Record
	removed map[record.Offset]bool // from the leader's log, by compaction
	clock   atomic.Int64
}

func (w *keyWorld) key() string { return w.keys[w.rng.IntN(1+w.rng.IntN(len(w.keys)))] }

// live returns the records of a key that are neither removed nor aborted.
func (w *keyWorld) live(key string) []record.Record {
	return slices.DeleteFunc(slices.Clone(w.written[key]), func(r record.Record) bool {
		txn := w.model.entries[r.Offset].txn
		return r.Offset < w.model.logStart || w.removed[r.Offset] || txn != nil && txn.marker >= 0 && !txn.commit
	})
}

func (w *keyWorld) pending(r record.Record) bool {
	txn := w.model.entries[r.Offset].txn
	return txn != nil && txn.marker < 0
}

// condition returns a right or wrong condition for a batch of a transaction, and the error that it should get.
func (w *keyWorld) condition(own *modelTxn) (c *KeyCondition, last record.Offset, want error) {
	key, last := w.key(), NoOffset
	for _, r := range w.live(key) {
		if last = r.Offset; w.pending(r) && w.model.entries[last].txn != own {
			want = ErrKeyInTransaction
		}
	}
	c = &KeyCondition{[]byte(key), []record.Offset{last, last, last, NoOffset, last + 1}[w.rng.IntN(5)]}
	if want == nil && c.Last != last {
		want = ErrKeyConflict
	}
	return c, last, want
}

func (w *keyWorld) randomRecords(c *KeyCondition) (records []record.Record) {
	for i := range record.Offset(1 + w.rng.IntN(12)) {
		r := record.Record{Offset: w.model.next() + i, Timestamp: int64(w.count), Key: []byte(w.key())}
		if c != nil {
			r.Key = c.Key
		} else if w.rng.IntN(10) == 0 && !w.nodes[0].rep.settings.Load().Compaction.Enabled {
			r.Key = nil
		}
		if w.rng.IntN(5) > 0 {
			r.Value = fmt.Appendf(nil, "%0*d", w.rng.IntN(100), r.Offset)
		}
		records = append(records, r)
	}
	return records
}

// append writes a batch, which may be compressed, transactional, conditional and repeated.
func (w *keyWorld) append() {
	w.count++
	id, p := int64(1000+w.count), new(modelProducer)
	opts := record.BuilderOptions{Compression: []record.Compression{record.None, record.Snappy}[w.rng.IntN(2)]}
	if w.rng.IntN(3) == 0 {
		id, p = w.producer()
		opts.Attributes = record.Transactional
	}
	opts.ProducerID, opts.ProducerEpoch, opts.BaseSequence = id, p.epoch, p.next
	condition, last, want := w.condition(p.open)
	if w.rng.IntN(2) == 0 {
		condition, want = nil, nil
	}
	records := w.randomRecords(condition)
	for range 1 + w.rng.IntN(2) {
		var res AppendResult
		err := w.byKey(func(r *Replica) error {
			ticket, _, err := r.Ticket(id, p.epoch)
			if err == nil {
				res, err = r.Append(w.t.Context(),
					AppendRequest{Batch: buildBatch(w.t, opts, records...), Ticket: &ticket, IfKey: condition})
			}
			return err
		})
		conflict, ok := errors.AsType[*KeyConflictError](err)
		if !errors.Is(err, want) || ok && conflict.Actual != last || err == nil && res.BaseOffset != w.model.next() {
			w.t.Fatalf("condition %+v with last offset %d: %+v, %v; want %v", condition, last, res, err, want)
		}
	}
	if want != nil {
		return
	}
	if p.next += int32(len(records)); opts.Attributes != 0 && p.open == nil {
		p.open = &modelTxn{producer: id, first: w.model.next(), marker: -1}
	}
	for _, r := range records {
		if w.model.entries = append(w.model.entries, modelEntry{"record", p.open}); r.Key != nil {
			w.written[string(r.Key)] = append(w.written[string(r.Key)], r)
		}
	}
}

func (w *keyWorld) checkKeys() {
	w.removed = map[record.Offset]bool{}
	if r := w.leader().rep; r.settings.Load().Compaction.Enabled {
		for o := range w.model.next() {
			w.removed[o] = true
		}
		for _, rec := range records(w.t, r) {
			delete(w.removed, rec.Offset)
		}
	}
	for range 12 {
		w.checkLatest(w.key())
		w.checkHistory(w.key(), record.Offset(w.rng.Int64N(int64(w.model.next()+5))*w.rng.Int64N(2)))
	}
	w.checkLatest("never written")
}

func (w *keyWorld) same(key string, got KeyResult, want []record.Record, pending bool) {
	w.t.Helper()
	if got.Pending != pending || len(got.Records)+len(want) > 0 && !reflect.DeepEqual(got.Records, want) {
		w.t.Fatalf("key %q: got %+v\nwant %+v, pending %v", key, got, want, pending)
	}
}

func (w *keyWorld) checkLatest(key string) {
	var got KeyResult
	wantError(w.t, w.byKey(func(r *Replica) (err error) {
		got, err = r.LatestByKey(w.t.Context(), []byte(key))
		return err
	}), nil)
	live := w.live(key)
	pending := len(live) > 0 && w.pending(live[len(live)-1])
	live = slices.DeleteFunc(live, w.pending)
	w.same(key, got, live[max(len(live)-1, 0):], pending)
}

func (w *keyWorld) checkHistory(key string, from record.Offset) {
	got := KeyResult{Next: from, More: true}
	for got.More {
		req := KeyRequest{Key: []byte(key), From: got.Next, MaxRecords: 1 + w.rng.IntN(60), MaxBytes: 1 + w.rng.IntN(3000)}
		before, bytes := got.Records, 0
		wantError(w.t, w.byKey(func(r *Replica) (err error) {
			got, err = r.ReadByKey(w.t.Context(), req)
			return err
		}), nil)
		for _, r := range got.Records {
			bytes += len(r.Key) + len(r.Value)
		}
		if n := len(got.Records); n > req.MaxRecords || n > 1 && bytes > req.MaxBytes {
			w.t.Fatalf("%+v: %d records with %d bytes", req, n, bytes)
		}
		got.Records = append(before, got.Records...)
	}
	want := slices.DeleteFunc(w.live(key), func(r record.Record) bool { return r.Offset < from })
	open := slices.IndexFunc(want, w.pending)
	if open >= 0 {
		if got.Next != want[open].Offset {
			w.t.Fatalf("key %q: the next page begins at %d, want %d", key, got.Next, want[open].Offset)
		}
		want = want[:open]
	}
	w.same(key, got, want, open >= 0)
}

// spoil corrupts, shortens or removes an index file of each replica.
func (w *keyWorld) spoil() {
	for _, n := range w.nodes {
		files, pick, how := n.keyFiles(), w.rng.Int(), w.rng.IntN(3)
		if len(files) == 0 {
			continue
		}
		path := files[pick%len(files)]
		f, err := n.mem.OpenFile(path)
		if err != nil {
			continue // merged meanwhile
		}
		switch how {
		case 0:
			_, _ = f.WriteAt([]byte("spoiled"), 8)
		case 1:
			_ = f.Truncate(100)
		default:
			_ = n.mem.Remove(path)
		}
		f.Close()
	}
}

func (w *keyWorld) toggle() {
	for _, n := range w.nodes {
		n.setKeyIndex(false)
		w.eventually("the index is deleted", func() bool { return len(n.keyFiles()) == 0 })
		n.setKeyIndex(true)
	}
}

func (w *keyWorld) compact() {
	w.waitReplicated()
	w.clock.Add(int64(11 * time.Minute))
	clean := w.model.next()
	for _, n := range w.nodes {
		_, err := n.rep.Compact(w.t.Context(), 1<<20, noPace)
		wantError(w.t, err, nil)
		clean = min(clean, n.rep.Status().Clean)
	}
	w.retry(func(ctx context.Context, r *Replica) error { return r.AgreeClean(ctx, clean) })
}

func TestKeysAgainstModel(t *testing.T) {
	if keyindex.Hash([]byte(collidingKeys[0])) != keyindex.Hash([]byte(collidingKeys[1])) {
		t.Fatal("the hash function has changed, and it is part of the format")
	}
	for seed := range *keySeeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := &keyWorld{keys: []string{collidingKeys[0], collidingKeys[1], ""}, written: map[string][]record.Record{}}
			w.rng, w.model.producers = rand.New(rand.NewPCG(seed, 0)), map[int64]*modelProducer{}
			for i := range 5 + w.rng.IntN(100) {
				w.keys = append(w.keys, fmt.Sprint("key-", i))
			}
			index, upkeep := indexed(4<<w.rng.IntN(6)), func() {}
			switch seed % 3 {
			case 0:
				w.cluster = newCluster(t, 3, index, func(c *Config) { c.Settings.SegmentBytes = 4 << 10 << (seed % 5) })
			case 1:
				w.cluster, upkeep = newCluster(t, 3, index, compacted(&w.clock)), w.compact
			case 2:
				c, store := tieredCluster(t, 3, index)
				w.cluster, upkeep = c, func() { c.offload(); store.sweep(c) }
			}
			transfer := func() { _ = w.leader().rep.TransferLeadership(testContext(t), nil) }
			events := []func(){transfer, transfer, w.powerLoss, w.restart, w.trim, w.trim, w.spoil, w.spoil, w.toggle}
			for _, event := range w.rng.Perm(len(events)) {
				for range 50 {
					[]func(){w.append, w.append, w.end}[w.rng.IntN(3)]()
				}
				upkeep()
				events[event]()
				w.checkKeys()
			}
		})
	}
}
