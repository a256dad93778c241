package backup

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"runtime"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/raftlog"
)

// withTiered returns the stored manifest with n tiered objects in topic t, and their log.
func withTiered(t testing.TB, n int) (*manifest, *partitionLog) {
	m, _ := storedManifest(t)
	topic, rng := m.state.Topic("t"), rand.New(rand.NewPCG(1, 1))
	l, prefix := m.logOf(topic.ID, 0), objectstore.PartitionPrefix(m.info.ClusterID, topic.ID, 0)
	for range n {
		l.Tiered = append(l.Tiered, extent{Object: fmt.Sprintf("%s%016x%016x", prefix, rng.Uint64(), rng.Uint64()),
			Info: raftlog.ObjectInfo{SegmentBytes: 1 << 20, Size: 2 << 20, Checksum: rng.Uint32()}})
	}
	return m, l
}

func storeManifest(t testing.TB, store objectstore.Store, m *manifest) entry {
	t.Helper()
	data, err := m.encode()
	if err != nil {
		t.Fatal(err)
	}
	found := entry{Info: objectstore.Info{Name: manifestName(m.info.ID, m.info.ClusterID), Size: int64(len(data))}}
	if err := store.Create(t.Context(), found.Name, bytes.NewReader(data), found.Size); err != nil {
		t.Fatal(err)
	}
	return found
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// scanMemory returns how much memory a scan of n tiered objects holds at its last one.
func scanMemory(t testing.TB, n int) (held int64) {
	m, _ := withTiered(t, n)
	store := objectstore.NewMemory(1)
	found := storeManifest(t, store, m)
	before, seen := liveHeap(), 0
	_, err := found.load(t.Context(), store, func(x listed) error {
		if x.role != roleTiered {
			return nil
		}
		seen++
		if seen == n {
			held = liveHeap() - before
		}
		return nil
	})
	if err != nil || seen != n {
		t.Fatalf("%d of %d objects: %v", seen, n, err)
	}
	return held
}

// The objects would take 4 MB as a list. A scan holds two pages and the state of gzip.
func TestScanHoldsNoListOfObjects(t *testing.T) {
	if held := scanMemory(t, 20_000); held > 6*manifestPageBytes {
		t.Errorf("a scan holds %d bytes", held)
	}
}

// Released brokers decode the body in one piece, and wrote it in one piece.
func TestScanAgreesWithWholeJSON(t *testing.T) {
	m, l := withTiered(t, 3)
	l.Ranges[0].Object = l.Tiered[0].Object
	l.Tiered[0] = l.Ranges[0]
	l.Lost, l.Compaction.Clean, m.Committing = []lostObject{{Object: "lost", Local: true}}, 1, map[int64]uint64{1: 2}
	streamed, err := m.encode()
	if err != nil {
		t.Fatal(err)
	}
	h, body, _ := decodeHeader(streamed)
	text, err := gzip.NewReader(bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	var whole manifest
	if err := json.NewDecoder(text).Decode(&whole); err != nil || !reflect.DeepEqual(whole.Logs, m.Logs) {
		t.Fatalf("the streamed body has other logs: %v", err)
	}
	marshalled, _ := json.Marshal(m)
	released, _ := frameManifest(h, writing(marshalled))
	var size int64
	open := func(context.Context) io.Reader { return bytes.NewReader(released) }
	scanned, err := scanManifest(t.Context(), open, func(x listed) error {
		if x.role != roleTieredRange {
			size += x.Info.Size
		}
		if x.role == roleTiered || x.role == roleTieredRange {
			x.log.Tiered = append(x.log.Tiered, x.extent)
		}
		return keepRanges(x)
	})
	if err != nil || !reflect.DeepEqual(scanned.Logs, m.Logs) || !reflect.DeepEqual(scanned.Committing, m.Committing) {
		t.Fatalf("a scan finds other logs: %v", err)
	}
	m.info.Bytes = 0
	if err := m.count(); err != nil || size != m.info.Bytes {
		t.Errorf("a scan visits %d bytes of %d: %v", size, m.info.Bytes, err)
	}
}

// failingPages fails each read of a manifest's later pages.
type failingPages struct {
	objectstore.Store
	err error
}

func (s failingPages) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	if offset > 0 {
		return nil, s.err
	}
	return s.Store.Get(ctx, name, offset, length)
}

func TestFailedPageIsNoCorruption(t *testing.T) {
	m, _ := withTiered(t, manifestPageBytes/20+100) // each has 20 random bytes, so there is a second page
	store := objectstore.NewMemory(1)
	found := storeManifest(t, store, m)
	// Neither cause is retried.
	causes := map[error]error{objectstore.ErrFenced: objectstore.ErrFenced, objectstore.ErrNotFound: ErrNoBackup}
	for cause, want := range causes {
		_, err := found.load(t.Context(), failingPages{store, cause}, ignoreExtents)
		if !errors.Is(err, want) || errors.Is(err, errCorrupt) {
			t.Errorf("after %q: %v", cause, err)
		}
	}
}
