package partition

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition/internal/keyindex"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

func keyedBatch(t testing.TB, opts record.BuilderOptions, keys ...string) []byte {
	var records []record.Record
	for _, key := range keys {
		records = append(records, record.Record{Key: []byte(key), Value: make([]byte, 200)})
	}
	return buildBatch(t, opts, records...)
}

// ifKey is a conditional append of a record whose value is the expected offset.
func ifKey(t testing.TB, key string, last record.Offset) AppendRequest {
	return AppendRequest{IfKey: &KeyCondition{[]byte(key), last},
		Batch: buildBatch(t, record.BuilderOptions{}, record.Record{Key: []byte(key), Value: fmt.Append(nil, last)})}
}

// fillKeys writes the keys from "from" up to "to", each in a batch.
func (c *cluster) fillKeys(from, to int) {
	for i := from; i < to; i++ {
		c.mustAppend(keyedBatch(c.t, record.BuilderOptions{}, fmt.Sprint(i)))
	}
}

func (c *cluster) wantLatest(key string, want record.Offset) {
	c.t.Helper()
	got := NoOffset
	err := c.byKey(func(r *Replica) error {
		res, err := r.LatestByKey(c.t.Context(), []byte(key))
		if len(res.Records) > 0 {
			got = res.Records[0].Offset
		}
		return err
	})
	if err != nil || got != want {
		c.t.Fatalf("key %q is at offset %d, want %d: %v", key, got, want, err)
	}
}

func shortContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	t.Cleanup(cancel)
	return ctx
}

func TestKeyConditionsRace(t *testing.T) {
	c := newCluster(t, 3, indexed(64))
	r, ctx := c.leader().rep, testContext(t)
	var writers sync.WaitGroup
	for i := range 8 {
		writers.Go(func() {
			key, last := collidingKeys[i%2], NoOffset
			for stored := 0; stored < 40; {
				req := ifKey(t, key, last)
				if i < 2 {
					req = AppendRequest{Batch: keyedBatch(t, record.BuilderOptions{Compression: record.LZ4}, "a", key, "b")}
				}
				res, err := r.Append(ctx, req)
				if conflict, ok := errors.AsType[*KeyConflictError](err); ok {
					last = conflict.Actual
				} else if err == nil {
					last, stored = res.BaseOffset, stored+1
				} else if !errors.Is(err, ErrKeyIndexBuilding) {
					t.Error(err)
					return
				}
			}
		})
	}
	writers.Wait()
	last, checked := map[string]record.Offset{collidingKeys[0]: NoOffset, collidingKeys[1]: NoOffset}, 0
	for _, rec := range records(t, r) {
		if before := last[string(rec.Key)]; rec.Value[0] != 0 {
			if checked++; string(rec.Value) != fmt.Sprint(before) {
				t.Errorf("offset %d expected %s, but follows %d", rec.Offset, rec.Value, before)
			}
		}
		last[string(rec.Key)] = rec.Offset
	}
	if checked != 6*40 || len(r.seq.keyWatches.byHash) != 0 {
		t.Errorf("%d conditional records, and watches %+v", checked, r.seq.keyWatches)
	}
}

func TestKeyConditionSeesBatchesInFlight(t *testing.T) {
	c := newCluster(t, 3)
	n, ctx := c.leader(), testContext(t)
	_, err := n.rep.Append(ctx, ifKey(t, "k", NoOffset))
	wantError(t, err, ErrNoKeyIndex)
	outcomes := make(chan error, 20)
	done := func(_ AppendResult, err error) { outcomes <- err }
	n.rep.AppendAsync(ctx, AppendRequest{Batch: keyedBatch(t, record.BuilderOptions{}, "k")}, done)
	n.setKeyIndex(true)
	for last := range record.Offset(cap(outcomes) - 1) {
		n.rep.AppendAsync(ctx, ifKey(t, "k", last), done)
	}
	for range cap(outcomes) {
		wantError(t, <-outcomes, nil)
	}
	for _, bad := range []KeyCondition{{nil, 0}, {[]byte("k"), -2}, {[]byte("another"), NoOffset}} {
		_, err := n.rep.Append(ctx, AppendRequest{Batch: ifKey(t, "k", 0).Batch, IfKey: &bad})
		wantError(t, err, record.ErrInvalid)
	}
}

func TestIsolatedLeaderAnswersNothingByKey(t *testing.T) {
	c := newCluster(t, 3, indexed(4))
	c.fillKeys(0, 10)
	c.wantLatest("3", 3)
	old, others := c.leader(), c.followers()
	c.isolate(old)
	old.rep.AppendAsync(t.Context(), ifKey(t, "lost", NoOffset), func(AppendResult, error) {})
	if res, err := old.rep.LatestByKey(shortContext(t), []byte("3")); err == nil {
		t.Errorf("a read without a quorum: %+v", res)
	}
	for _, key := range []string{"3", "lost"} {
		if _, err := old.rep.Append(shortContext(t), ifKey(t, key, NoOffset)); err == nil || errors.Is(err, ErrKeyConflict) {
			t.Errorf("a condition on %q without a quorum: %v", key, err)
		}
	}
	old.discard()
	_, err := c.leader(others...).rep.Append(testContext(t), ifKey(t, "3", 3))
	wantError(t, err, nil)
	c.heal()
	old.start()
	c.reconcile([]raft.Server{old.server})
	c.wantLatest("3", 10)
	c.wantLatest("lost", NoOffset)
}

// watchedRemote counts the reads of objects, and holds them while stall is locked.
type watchedRemote struct {
	RemoteKeyStore
	reads atomic.Int64
	stall sync.RWMutex
}

func (w *watchedRemote) ReadObject(
	ctx context.Context, o RemoteObject, f func(*raftlog.Object, io.ReaderAt) error,
) error {
	w.reads.Add(1)
	w.stall.RLock()
	defer w.stall.RUnlock()
	return w.RemoteKeyStore.ReadObject(ctx, o, f)
}

func TestKeysInTheObjectStore(t *testing.T) {
	c, store := tieredCluster(t, 1)
	c.fillKeys(0, 60)
	r := c.offload()

	store.down.Store(true)
	c.nodes[0].setKeyIndex(true)
	_, err := r.LatestByKey(testContext(t), []byte("7"))
	wantError(t, err, ErrKeyIndexBuilding)
	store.down.Store(false)
	c.wantLatest("7", 7)
	c.fillKeys(60, 120)
	c.offload()
	store.sweep(c)

	watched := &watchedRemote{RemoteKeyStore: store}
	c.change = append(c.change, indexed(16), func(cfg *Config) { cfg.Remote = watched })
	moved := c.addNode(1)
	moved.start()
	c.reconcile([]raft.Server{moved.server})
	c.wantLatest("absent", NoOffset)
	if n := watched.reads.Load(); n != 0 || moved.rep.LocalStart() < 100 {
		t.Fatalf("the new replica has read %d objects, and its log begins at %d", n, moved.rep.LocalStart())
	}

	watched.stall.Lock()
	slow := make(chan error)
	go func() {
		_, err := moved.rep.Append(t.Context(), ifKey(t, "7", 7))
		slow <- err
	}()
	c.eventually("a lookup waits for the store", func() bool { return watched.reads.Load() > 0 })
	_, err = moved.rep.Append(testContext(t), ifKey(t, "new", NoOffset))
	c.mustAppend(keyedBatch(t, record.BuilderOptions{Compression: record.Gzip}, "7"))
	watched.stall.Unlock()
	wantError(t, err, nil)
	wantError(t, <-slow, ErrKeyConflict)

	for name := range store.objects.Range {
		if strings.Contains(name.(string), ".key-") {
			store.objects.Store(name, []byte("corrupt"))
		}
	}
	moved.stop()
	wantError(t, moved.mem.RemoveAll("/log/"+keyIndexDir), nil)
	moved.start()
	c.wantLatest("8", 8)

	_, err = moved.rep.DeleteRecords(t.Context(), 122)
	wantError(t, err, nil)
	c.offload()
	store.sweep(c)
	for name := range store.objects.Range {
		t.Errorf("%s is left", name)
	}
	c.eventually("the index files are deleted", func() bool { return len(moved.keyFiles()) == 0 })
}

func TestKeyWithMoreRecordsThanAKeyFile(t *testing.T) {
	const count = keyFileOffsets + 300
	c, _ := tieredCluster(t, 1, indexed(30_000), func(cfg *Config) { cfg.Settings.MaxMessageBytes = 8 << 20 })
	c.mustAppend(buildBatch(t, record.BuilderOptions{}, slices.Repeat([]record.Record{{Key: []byte("k")}}, count)...))
	c.fillKeys(0, 2)
	c.offload()
	n := c.nodes[0]
	n.stop()
	wantError(t, n.mem.RemoveAll("/log/"+keyIndexDir), nil)
	n.start()
	c.wantLatest("absent", NoOffset)
	c.wantLatest("k", count-1)
	next := record.Offset(keyFileOffsets - 25_000)
	for res := (KeyResult{Next: next, More: true}); res.More; {
		var err error
		if res, err = n.rep.ReadByKey(t.Context(), KeyRequest{Key: []byte("k"), From: res.Next}); err != nil ||
			len(res.Records) > MaxKeyRecords {
			t.Fatalf("%d records: %v", len(res.Records), err)
		}
		for _, rec := range res.Records {
			if next++; rec.Offset != next-1 {
				t.Fatalf("offset %d, want %d", rec.Offset, next-1)
			}
		}
	}
	if next != count || n.rep.LocalStart() < next {
		t.Errorf("the pages end at %d, and the local log begins at %d", next, n.rep.LocalStart())
	}
}

func TestKeyLookupOvertakenByCompaction(t *testing.T) {
	c := newCluster(t, 1, indexed(8), compacted(new(atomic.Int64)))
	c.fillKeys(0, 40)
	r, last := c.leader().rep, NoOffset
	overwrite := sync.OnceFunc(func() {
		c.fillKeys(0, 40)
		c.eventually("the first record is compacted", func() bool {
			_, err := r.Compact(t.Context(), 1<<20, noPace)
			return err == nil && records(t, r)[0].Offset > 0
		})
	})
	err := c.byKey(func(r *Replica) error {
		_, err := r.lookUpKey(t.Context(), []byte("0"), func(l *keyLookup) (err error) {
			overwrite()
			last, _, err = l.last(t.Context(), noProducer)
			return err
		})
		return err
	})
	if err != nil || last != 40 {
		t.Errorf("the key is at offset %d: %v", last, err)
	}
	c.eventually("the index forgets the compacted record", func() bool {
		found, err := r.keys.indexer.Load().index.Find(t.Context(),
			keyindex.Query{Hash: keyindex.Hash([]byte("0")), To: 40, Limit: 1})
		return err == nil && len(found) == 0
	})
}

func TestKeysOfAMirror(t *testing.T) {
	c := newCluster(t, 1, indexed(1), asMirror)
	w := c.mirrorWriter(nil)
	for _, base := range []record.Offset{5, 1 << 33} {
		batch := keyedBatch(t, record.BuilderOptions{BaseOffset: base}, "k", fmt.Sprint(base))
		wantError(t, w.Append(t.Context(), batch), nil)
		wantError(t, w.Flush(t.Context()), nil)
	}
	c.wantLatest("k", 1<<33)
	c.wantLatest("5", 6)
	c.setRole(Role{ModeWritable, 2})
	_, err := c.leader().rep.Append(testContext(t), ifKey(t, "5", 6))
	wantError(t, err, nil)
}

func TestNewReplicaIndexesArchivedKeysUnasked(t *testing.T) {
	c, _ := tieredCluster(t, 1, indexed(16))
	c.fillKeys(0, 60)
	r := c.offload()
	added := c.addNode(1)
	added.start()
	c.eventually("the empty log is indexed", func() bool { return added.rep.KeyIndexStatus().Ready })
	c.reconcile([]raft.Server{c.nodes[0].server, added.server})
	c.eventually("the archived records are indexed", func() bool {
		st := added.rep.KeyIndexStatus()
		return st.Ready && st.Next >= r.LocalStart()
	})
}

func TestKeyIndexFarBehindIsNotReady(t *testing.T) {
	c := newCluster(t, 1, indexed(1000))
	c.wantLatest("k", NoOffset)
	r := c.leader().rep
	c.mustAppend(keyedBatch(t, record.BuilderOptions{Compression: record.Gzip}, "k"))
	decoders := r.seq.decoders().decoders
	for range cap(decoders) { // the indexer needs one for that batch
		decoders <- struct{}{}
	}
	r.keys.indexer.Load().applied(applySummary{bytes: keyBacklogMax})
	if st := r.KeyIndexStatus(); st.Ready && st.Next == 0 {
		t.Errorf("the index is ready: %+v", st)
	}
	for range cap(decoders) {
		<-decoders
	}
	c.eventually("the index catches up", func() bool { return r.KeyIndexStatus().Ready })
}
