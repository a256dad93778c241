package tiering

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/partitiontest"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// countingStore adds up the ranges that are requested.
type countingStore struct {
	objectstore.Store
	requested atomic.Int64
}

func (s *countingStore) Get(ctx context.Context, name string, pos, length int64) (io.ReadCloser, error) {
	s.requested.Add(length)
	return s.Store.Get(ctx, name, pos, length)
}

// tieredPartitions returns replicas whose first batches are only in the store. Each batch has one record.
func tieredPartitions(t *testing.T, store objectstore.Store, count, batches, valueBytes int) []*partition.Replica {
	var led []Partition
	var groups []transport.GroupID
	for i := range count {
		groups = append(groups, transport.GroupID(i+1))
	}
	s := newService(t, Config{Store: store, CheckEvict: func() error { return nil }, CacheBytes: 8 * chunkBytes,
		Led: func() []Partition { return led }, Every: 2 * time.Millisecond,
		Referenced: func(context.Context) (func(string) bool, error) { return func(string) bool { return true }, nil }})
	c := partitiontest.New(t, partitiontest.Options{Brokers: 1, Groups: groups,
		Configure: func(_ *partitiontest.Broker, cfg *partition.Config) {
			cfg.Remote = s.Remote([16]byte{}, int32(cfg.Group))
			cfg.Settings = partition.Settings{SegmentBytes: 4 * chunkBytes, RetentionAge: -1,
				Tiering: partition.Tiering{Enabled: true, LocalAge: -1}}
		}})
	var replicas []*partition.Replica
	for _, g := range groups {
		r := c.Leader(g).Replica(g)
		for range batches {
			if _, err := r.Append(t.Context(), partition.AppendRequest{Batch: recordtest.Batch(1, valueBytes)}); err != nil {
				t.Fatal(err)
			}
		}
		p := Partition{Replica: r}
		p.Partition = int32(g)
		led, replicas = append(led, p), append(replicas, r)
	}
	s.Start()
	for _, r := range replicas {
		c.Eventually("a segment is evicted", func() bool { return r.LocalStart() > 0 })
	}
	return replicas
}

// The cache has room to read ahead in one partition, and for the chunks of two.
func TestReplayDownloadsEachByteAboutOnce(t *testing.T) {
	for _, c := range []struct{ partitions, valueBytes, maxBytes int }{
		{1, 20_000, chunkBytes}, {2, 20_000, chunkBytes}, {10, 20_000, chunkBytes}, {10, 600_000, chunkBytes},
		{10, 1_000_000, 100_000},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			store := &countingStore{Store: objectstore.NewMemory(1)}
			replicas := tieredPartitions(t, store, c.partitions, 5*chunkBytes/c.valueBytes+1, c.valueBytes)
			store.requested.Store(0)
			next, read := make([]record.Offset, len(replicas)), int64(0)
			for before := int64(-1); read > before; {
				before = read
				for i, r := range replicas {
					if next[i] < r.LocalStart() {
						read += readOn(t, r, &next[i], c.maxBytes)
					}
				}
			}
			if requested := store.requested.Load(); requested > read*13/10 {
				t.Errorf("%d bytes were downloaded for %d", requested, read)
			}
		})
	}
}

// readOn checks one read, and returns its bytes.
func readOn(t *testing.T, r *partition.Replica, next *record.Offset, maxBytes int) int64 {
	res, err := r.Read(t.Context(), partition.ReadRequest{Offset: *next, MaxBytes: maxBytes})
	if err != nil || len(res.Batches) == 0 || len(res.Batches) > 1 && res.Bytes > maxBytes {
		t.Fatalf("offset %d: %d batches with %d bytes: %v", *next, len(res.Batches), res.Bytes, err)
	}
	for _, batch := range res.Batches {
		if h, err := record.ValidateStored(batch); err != nil || h.BaseOffset != *next {
			t.Fatalf("offset %d: %+v, %v", *next, h, err)
		}
		*next++
	}
	return int64(res.Bytes)
}

// These readers use one batch of each read, as a client with a small limit does.
func TestCrowdedReadersShareWhatFitsInTheCache(t *testing.T) {
	store := &countingStore{Store: objectstore.NewMemory(1)}
	replicas := tieredPartitions(t, store, 5, 53, 100_000)
	store.requested.Store(0)
	for range 2 {
		for offset := range record.Offset(10) {
			for _, r := range replicas {
				readOn(t, r, new(offset), chunkBytes)
			}
		}
	}
	if requested := store.requested.Load(); requested > 3*5*chunkBytes {
		t.Errorf("%d bytes were downloaded for 1 MB of each partition", requested)
	}
}

func TestReadAheadReturnsWhenOtherReadersHaveLeft(t *testing.T) {
	var r readers
	var others int64
	for i := range int32(1000) {
		others = r.note(partitionID{number: i % 100})
	}
	if others != 99 {
		t.Errorf("a partition shares the cache with %d of 99 others", others)
	}
	for range ownReads + 1 {
		others = r.note(partitionID{})
	}
	if others != 0 {
		t.Errorf("a partition that is read alone shares the cache with %d others", others)
	}
}
