package tiering

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/partitiontest"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
	"github.com/flotilla-log/flotilla/raftlog"
)

func newService(t *testing.T, cfg Config) *Service {
	cfg.Logger, cfg.ClusterID = hclog.NewNullLogger(), func() string { return "cluster" }
	s := New(cfg)
	t.Cleanup(s.Close)
	return s
}

func storeWith(t *testing.T, size int) (*objectstore.Memory, []byte) {
	store, content := objectstore.NewMemory(1), make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	if err := store.Direct().Create(t.Context(), "o", bytes.NewReader(content), int64(size)); err != nil {
		t.Fatal(err)
	}
	return store, content
}

func (c *cache) usedBytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.used
}

func TestCacheStaysWithinItsLimit(t *testing.T) {
	store, content := storeWith(t, 12*chunkBytes+77)
	store.SetFaults(objectstore.Faults{Unavailable: 0.05, Truncate: 0.05})
	s := newService(t, Config{Store: store, CacheBytes: 4 * chunkBytes})
	var readers sync.WaitGroup
	for seed := range uint64(12) {
		readers.Go(func() {
			r := chunkReader{ctx: t.Context(), s: s, name: "o", size: int64(len(content))}
			rng, p := rand.New(rand.NewPCG(seed, 0)), make([]byte, 500<<10)
			for read := 0; read < 10; {
				pos := rng.IntN(len(content) - len(p))
				n, err := r.ReadAt(p, int64(pos))
				if !bytes.Equal(p[:n], content[pos:pos+n]) || s.cache.usedBytes() > s.cache.limit {
					t.Errorf("wrong bytes at %d, or too many in the cache: %d", pos, s.cache.usedBytes())
				}
				if err == nil {
					read++
				}
				if rng.IntN(10) == 0 {
					s.cache.forget("o")
				}
			}
		})
	}
	readers.Wait()
	s.Close()
	if s.cache.forget("o"); s.cache.used != 0 || s.cache.unread != 0 {
		t.Errorf("an empty cache counts %d bytes, %d unread", s.cache.used, s.cache.unread)
	}
}

// The cache has room for two chunks, so each lent one is dropped long before it is given back.
func TestLentChunksAreNotReused(t *testing.T) {
	store, content := storeWith(t, 8*chunkBytes-77)
	s := newService(t, Config{Store: store, CacheBytes: 3 * chunkBytes})
	r := chunkReader{ctx: t.Context(), s: s, name: "o", size: int64(len(content))}
	var checks []func()
	for pos := 5; pos < len(content); pos += chunkBytes {
		data, giveBack, err := r.Lend(int64(pos))
		_, giveBackAtOnce, again := r.Lend(int64(pos))
		if err := errors.Join(err, again); err != nil || s.cache.usedBytes() > s.cache.limit {
			t.Fatalf("the cache has %d bytes: %v", s.cache.usedBytes(), err)
		}
		giveBackAtOnce()
		giveBackAtOnce()
		checks = append(checks, func() {
			if !bytes.Equal(data, content[pos:min(pos-5+chunkBytes, len(content))]) {
				t.Errorf("the bytes lent at %d have changed", pos)
			}
			giveBack()
		})
	}
	whole := make([]byte, len(content))
	for _, check := range checks {
		if _, err := r.ReadAt(whole, 0); err != nil || !bytes.Equal(whole, content) {
			t.Fatalf("wrong bytes: %v", err)
		}
		check()
	}
	s.Close()
	if s.cache.forget("o"); s.cache.used != 0 {
		t.Errorf("an empty cache counts %d bytes", s.cache.used)
	}
}

func TestLargeReadsReturnEveryBatch(t *testing.T) {
	p := newSizedPartition(t, nil, 3*chunkBytes, 70, 100_000)
	p.Start()
	p.Eventually("the segments are evicted", func() bool { return p.replica.LocalStart() >= 55 })
	for req := (partition.ReadRequest{MaxBytes: chunkBytes}); req.Offset < 55; {
		res, err := p.replica.Read(t.Context(), req)
		if err != nil || len(res.Batches) == 0 {
			t.Fatalf("offset %d: %d batches: %v", req.Offset, len(res.Batches), err)
		}
		for _, batch := range res.Batches {
			if h, err := record.ValidateStored(batch); err != nil || h.LastOffset() != req.Offset {
				t.Fatalf("offset %d: %+v, %v", req.Offset, h, err)
			}
			req.Offset++
		}
		if res.Release != nil {
			res.Release()
		}
	}
}

func TestSequentialReadMakesLargeRequests(t *testing.T) {
	store, content := storeWith(t, 24*chunkBytes)
	r := chunkReader{ctx: t.Context(), s: newService(t, Config{Store: store}), name: "o", size: int64(len(content))}
	p := make([]byte, 300<<10)
	for pos := 0; pos < len(content); pos += len(p) {
		if n, _ := r.ReadAt(p, int64(pos)); !bytes.Equal(p[:n], content[pos:min(pos+len(p), len(content))]) {
			t.Fatalf("wrong bytes at %d", pos)
		}
	}
	if n := store.Requests(); n != 4 {
		t.Errorf("%d requests, want one chunk and three runs", n)
	}
}

func TestFooterAndIndexTakeOneRequest(t *testing.T) {
	store, content := storeWith(t, 2*chunkBytes)
	info := raftlog.ObjectInfo{SegmentBytes: chunkBytes, Size: int64(len(content))}
	r := newTailReader(directReader{newService(t, Config{Store: store}), "o"}, info)
	for _, read := range []struct{ fromEnd, length, requests int64 }{{32, 32, 1}, {2000, 1968, 1}, {99_000, 98_968, 2}} {
		p, pos := make([]byte, read.length), info.Size-read.fromEnd
		_, err := r.ReadAt(p, pos)
		if err != nil || !bytes.Equal(p, content[pos:pos+read.length]) || store.Requests() != read.requests {
			t.Errorf("%+v: wrong bytes, or %d requests: %v", read, store.Requests(), err)
		}
	}
}

// count returns how many objects have an item with a chunk number.
func (c *cache) count(chunk int64) (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for k := range c.items {
		if k.chunk == chunk {
			n++
		}
	}
	return n
}

func TestReadAheadContinuesInTheNextObjects(t *testing.T) {
	p := newSizedPartition(t, nil, 2*chunkBytes, 90, 100_000) // four objects of about 20 batches
	p.Start()
	p.Eventually("the segments are evicted", func() bool { return p.replica.LocalStart() >= 75 })
	read := func(maxBytes int) {
		res, err := p.replica.Read(t.Context(), partition.ReadRequest{MaxBytes: maxBytes})
		if err != nil || len(res.Batches) == 0 {
			t.Fatalf("%d batches: %v", len(res.Batches), err)
		}
	}
	read(1)
	if n := p.cache.count(0); n != 1 {
		t.Errorf("a lookup loaded %d objects", n)
	}
	read(chunkBytes * 3 / 2)
	p.Eventually("the next objects are loaded", func() bool {
		return p.cache.count(1) >= 1+runsAhead && p.cache.count(wholeItem) >= 1+runsAhead
	})
	p.Service.Close()
	if n := p.cache.count(0); n > 1+runsAhead {
		t.Errorf("a consumer loaded %d objects", n)
	}
}

// switchFence counts what it refuses.
type switchFence struct {
	objectstore.Unfenced
	closed  atomic.Bool
	refused atomic.Int64
}

func (f *switchFence) CheckDelete(context.Context) error { return f.CheckEvict() }

func (f *switchFence) CheckEvict() error {
	if !f.closed.Load() {
		return nil
	}
	f.refused.Add(1)
	return objectstore.ErrFenced
}

// tieredPartition is a Service with one partition.
type tieredPartition struct {
	*partitiontest.Cluster
	*Service
	replica *partition.Replica
	store   *objectstore.Memory
	fence   switchFence
}

func newTieredPartition(t *testing.T, referenced func(context.Context) (func(string) bool, error)) *tieredPartition {
	return newSizedPartition(t, referenced, 4<<10, 10, 1000)
}

func newSizedPartition(
	t *testing.T, referenced func(context.Context) (func(string) bool, error), segmentBytes int64, batches, valueBytes int,
) *tieredPartition {
	p := &tieredPartition{store: objectstore.NewMemory(1)}
	p.Service = newService(t, Config{Store: objectstore.Guard(p.store, &p.fence), CheckEvict: p.fence.CheckEvict,
		Led: func() []Partition { return []Partition{{Replica: p.replica}} }, Referenced: referenced,
		Every: 2 * time.Millisecond, Grace: 5 * time.Millisecond})
	p.Cluster = partitiontest.New(t, partitiontest.Options{Brokers: 1,
		Configure: func(_ *partitiontest.Broker, cfg *partition.Config) {
			cfg.Remote = p.Remote([16]byte{}, 0)
			cfg.Settings = partition.Settings{SegmentBytes: segmentBytes, RetentionAge: -1,
				Tiering: partition.Tiering{Enabled: true, LocalAge: -1}}
		}})
	p.replica = p.Leader(1).Replica(1)
	for range batches {
		req := partition.AppendRequest{Batch: recordtest.Batch(1, valueBytes)}
		if _, err := p.replica.Append(t.Context(), req); err != nil {
			t.Fatal(err)
		}
	}
	return p
}

func (p *tieredPartition) objects() (names []string) {
	for o := range p.store.Direct().List(context.Background(), "") {
		names = append(names, o.Name)
	}
	return names
}

// Aiven's plug-in 596: uploads stalled unnoticed.
func TestStatusShowsStalledUploads(t *testing.T) {
	p := newTieredPartition(t, nil)
	p.store.SetDown(true)
	p.fence.closed.Store(true)
	p.Start()
	p.Eventually("the backlog and the error are shown", func() bool {
		s := p.Status()[0]
		return s.LastError != "" && s.BacklogBytes > 9000 && s.RemoteBytes == 0
	})
	p.store.SetDown(false)
	p.Eventually("the backlog is uploaded", func() bool { return p.Status()[0].BacklogBytes == 0 })
	if p.replica.LocalStart() != 0 {
		t.Error("segments were evicted against the fence")
	}
	p.fence.closed.Store(false)
	p.Eventually("the segments are evicted", func() bool {
		s := p.Status()[0]
		return s.LastError == "" && s.RemoteBytes > 9000 && s.LocalBytes < 4096
	})
}

func TestDeletionWaitsForBackupsAndTheFence(t *testing.T) {
	var kept atomic.Pointer[string]
	var asked atomic.Int64
	p := newTieredPartition(t, func(context.Context) (func(string) bool, error) {
		if asked.Add(1); kept.Load() == nil {
			return nil, errors.New("the backups cannot be listed")
		}
		return func(name string) bool { return name == *kept.Load() }, nil
	})
	p.Start()
	p.Eventually("the segments are evicted", func() bool { return p.replica.LocalStart() == 9 })
	all := p.objects()
	if _, err := p.replica.DeleteRecords(t.Context(), -1); err != nil {
		t.Fatal(err)
	}
	p.Eventually("sweeps ask for backups", func() bool { return asked.Load() > 1 })
	p.fence.closed.Store(true)
	kept.Store(&all[0])
	p.Eventually("sweeps ask the fence", func() bool { return p.fence.refused.Load() > 1 })
	if len(p.objects()) != len(all) {
		t.Fatalf("left: %v", p.objects())
	}
	p.fence.closed.Store(false)
	p.Eventually("only the backup's object is left", func() bool {
		left := p.objects()
		return len(left) == 1 && left[0] == all[0]
	})
	kept.Store(new(string))
	p.Eventually("no object is left", func() bool { return len(p.objects()) == 0 })
}
