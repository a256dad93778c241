package partition

import (
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

var (
	benchKeys     = flag.Int("keys.count", 10_000_000, "number of keys for BenchmarkKeyIndex")
	benchReplicas = flag.Int("keys.replicas", 3, "number of replicas for BenchmarkKeyIndex")
)

func benchKey(b []byte, i int) []byte {
	return strconv.AppendInt(append(b, "order-"...), 1e9+int64(i), 10)
}

func liveHeap() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

func processNanos() float64 {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return float64(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkKeyIndex fills replicas on disk with records of 16-byte keys and 100-byte values, and looks keys up.
// Run it with -benchtime 1x.
func BenchmarkKeyIndex(b *testing.B) {
	for _, shape := range []struct {
		name        string
		records     int
		compression record.Compression
	}{{"16KiB", 128, record.None}, {"1MiB-lz4", 8000, record.LZ4}} {
		for _, on := range []bool{false, true} {
			b.Run(fmt.Sprintf("%s/index=%v", shape.name, on), func(b *testing.B) {
				dir, keys := b.TempDir(), float64(*benchKeys)
				c := newCluster(b, *benchReplicas, func(cfg *Config) {
					cfg.FS, cfg.Dir = vfs.OS(), filepath.Join(dir, string(cfg.LocalID))
					cfg.Settings.KeyIndex, cfg.Budget = on, NewBudget(128<<20, 1024)
				})
				r, heap, cpu, began := c.leader().rep, liveHeap(), processNanos(), time.Now()
				produceKeys(b, r, shape.records, shape.compression)
				c.eventually("the indexes have caught up", func() bool {
					return !on || !slices.ContainsFunc(c.nodes, (*node).indexing)
				})
				b.ReportMetric(keys/time.Since(began).Seconds(), "records/s")
				b.ReportMetric((processNanos()-cpu)/keys, "cpu-ns/record")
				if on {
					benchLookups(b, r)
					b.ReportMetric(float64(r.KeyIndexStatus().MemoryBytes)/keys, "memory-B/key")
					b.ReportMetric(float64(r.KeyIndexStatus().DiskBytes)/keys, "disk-B/key")
				}
				b.ReportMetric((liveHeap()-heap)/float64(*benchReplicas)/keys, "heap-B/key")
			})
		}
	}
}

func (n *node) indexing() bool {
	x := n.rep.keys.indexer.Load()
	return slices.ContainsFunc([]*keyTask{&x.update, &x.maintain}, func(t *keyTask) bool {
		t.mu.Lock()
		defer t.mu.Unlock()
		return t.running
	})
}

func produceKeys(b *testing.B, r *Replica, perBatch int, compression record.Compression) {
	var pending sync.WaitGroup
	builder, random := record.NewBuilder(record.BuilderOptions{Compression: compression}), rand.NewChaCha8([32]byte{})
	rec := record.Record{Value: make([]byte, 100)}
	for i := range *benchKeys {
		rec.Key = benchKey(rec.Key[:0], i)
		_, _ = random.Read(rec.Value[:32])
		if err := builder.Append(rec); err != nil {
			b.Fatal(err)
		}
		if builder.Len() < perBatch && i+1 < *benchKeys {
			continue
		}
		batch, err := builder.Build()
		wantError(b, err, nil)
		builder.Reset()
		pending.Add(1)
		r.AppendAsync(b.Context(), AppendRequest{Batch: batch}, func(_ AppendResult, err error) {
			defer pending.Done()
			if err != nil {
				b.Error(err)
			}
		})
	}
	pending.Wait()
}

func benchLookups(b *testing.B, r *Replica) {
	rng := rand.New(rand.NewPCG(1, 0))
	measure := func(name string, n int, prepare func(), call func(key int)) {
		took := make([]float64, n)
		for i := range took {
			prepare()
			began := time.Now()
			call(rng.IntN(*benchKeys/n)*n + i) // no key twice
			took[i] = time.Since(began).Seconds() * 1000
		}
		slices.Sort(took)
		b.ReportMetric(took[n/2], name+"-p50-ms")
		b.ReportMetric(took[n*99/100], name+"-p99-ms")
	}
	get := func(key int) {
		res, err := r.LatestByKey(b.Context(), benchKey(nil, key))
		found := len(res.Records) > 0
		if err != nil || found != (key < *benchKeys) || found && res.Records[0].Offset != record.Offset(key) {
			b.Fatalf("key %d: %+v, %v", key, res, err)
		}
	}
	measure("hit", 3000, func() {}, get)
	measure("miss", 3000, func() {}, func(key int) { get(*benchKeys + key) })
	measure("cold", 500, func() { uncacheTree(b, r.cfg.Dir) }, get)
	measure("append", 500, func() {}, func(key int) {
		_, err := r.Append(b.Context(), ifKey(b, string(benchKey(nil, key)), record.Offset(key)))
		wantError(b, err, nil)
	})
}

// uncacheTree drops all files below a directory from the page cache.
func uncacheTree(b *testing.B, dir string) {
	wantError(b, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if f, err := vfs.OS().Open(path); err == nil {
			f.Uncache(1 << 40)
			f.Close()
		}
		return err
	}), nil)
}
