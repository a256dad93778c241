package backup

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"os"
	"runtime/metrics"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/raftlog"
)

const firstID, secondID = "20260101-000000-000aaaaaa", "20260102-000000-000aaaaaa"

// fakeCluster has the topics of the stored manifest. Partition t/0 has any number of tiered objects and ranges, which
// its store lists without holding them. The leader and the coordinator handle their lists with the code of a broker.
type fakeCluster struct {
	objectstore.Store // of the manifests
	t                 testing.TB
	stored            *manifest
	group             transport.GroupID
	prefix, dir       string
	tiered, ranges    int
	lostRange         int // the store lacks it, unless it is 0
}

func newFakeCluster(t testing.TB, tiered, ranges int) *fakeCluster {
	m, _ := storedManifest(t)
	topic := m.state.Topic("t")
	return &fakeCluster{Store: objectstore.NewDir(t.TempDir()), t: t, stored: m, group: topic.Partitions[0].Group,
		prefix: objectstore.PartitionPrefix(m.info.ClusterID, topic.ID, 0), dir: t.TempDir(),
		tiered: tiered, ranges: ranges}
}

func (c *fakeCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *fakeCluster) tieredObject(n int) extent {
	nonce := uint64(n) * 0x9e3779b97f4a7c15
	return extent{Object: fmt.Sprintf("%s%020d-%020d-1-%016x.0", c.prefix, n, n, nonce),
		Info: raftlog.ObjectInfo{SegmentBytes: 1, Size: 1, Checksum: uint32(nonce >> 32)}}
}

// dataObject 0 has the checkpoints, and each other has one entry.
func (c *fakeCluster) dataObject(n int) extent {
	x := rangeOf(raftlog.Index(n), raftlog.Index(n), uint64(n))
	x.Object = fmt.Sprintf("%s%026d", dataPrefix(c.stored.info.ClusterID), n)
	return x
}

func (c *fakeCluster) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Info, error] {
	if prefix == manifestPrefix {
		return c.Store.List(ctx, prefix)
	}
	type folder struct {
		count  int
		object func(int) extent
	}
	folders := map[string]folder{
		c.prefix: {c.tiered, c.tieredObject}, dataPrefix(c.stored.info.ClusterID): {1 + c.ranges, c.dataObject},
	}
	return func(yield func(objectstore.Info, error) bool) {
		for _, name := range slices.Sorted(maps.Keys(folders)) {
			for n := 0; strings.HasPrefix(name, prefix) && n < folders[name].count; n++ {
				if name != c.prefix && n > 0 && n == c.lostRange {
					continue
				}
				if more := yield(objectstore.Info{Name: folders[name].object(n).Object, Size: 1}, nil); !more {
					return
				}
			}
		}
	}
}

// uploadLog stands for uploader.uploadLog. Each range that is not reused counts as one byte.
func (c *fakeCluster) uploadLog(u *uploader, known *partitionLog, tiered *section) (*partitionLog, error) {
	objects, err := newListing(c.t.Context(), c, c.dir, c.prefix)
	c.must(err)
	defer objects.close()
	for n := range c.tiered {
		if x := c.tieredObject(n); !objects.missing(x) {
			c.must(tiered.add(x))
		}
	}
	known, err = known.inMemory()
	c.must(errors.Join(err, objects.err))
	l := &partitionLog{Cut: c.dataObject(0)}
	l.Cut.Info.LastIndex = raftlog.Index(c.ranges)
	l.Ranges, err = cover(1, l.Cut.Info.LastIndex, candidates(l, known, nil), func(n, _ raftlog.Index) (extent, error) {
		u.bytes++
		c.lostRange = 0
		return c.dataObject(int(n)), nil
	})
	return l, err
}

// upload stands for session.upload.
func (c *fakeCluster) upload(s *session, known logs) *uploadResult {
	u := &uploader{done: logs{}, lists: &s.done}
	for group := range c.stored.Logs {
		c.must(u.addLog(group, func(tiered *section) (*partitionLog, error) {
			if group == c.group {
				return c.uploadLog(u, known[group], tiered)
			}
			return &partitionLog{Cut: c.dataObject(0)}, nil
		}))
	}
	return &uploadResult{Logs: u.done, Bytes: u.bytes}
}

func throughJSON[T any](c *fakeCluster, sent T) (received T) {
	data, err := json.Marshal(sent)
	c.must(err)
	c.must(json.Unmarshal(data, &received))
	return received
}

// attempt is one upload by a new leader. before may fail a call.
func (c *fakeCluster) attempt(d *draft, pageBytes int, before func(request) error) (*manifest, error) {
	s := &session{known: spool{dir: c.dir}, done: spool{dir: c.dir}}
	defer s.known.close()
	defer s.done.close()
	call := func(req request) (rep reply, err error) {
		if err := before(req); err != nil {
			return rep, err
		}
		req = throughJSON(c, req)
		if req.Step == stepUpload {
			req.Known.attach(req.Places, &s.known)
			rep.Upload = c.upload(s, req.Known).export(&s.done, req.Paged)
		} else {
			err = s.take(c.t.Context(), req, &rep)
		}
		return throughJSON(c, rep), err
	}
	u := leaderUpload{call: call, pageBytes: pageBytes, progress: new(meter), received: d.newSpool()}
	result, err := u.run(d.known(slices.Collect(maps.Keys(c.stored.Logs))))
	m := &manifest{info: Info{ClusterID: d.clusterID}, state: c.stored.state, Metadata: c.stored.Metadata, Logs: logs{}}
	if result != nil {
		d.add(m, result)
	}
	return m, err
}

func failNothing(request) error { return nil }

func (c *fakeCluster) newDraft() *draft {
	d := &draft{store: c, clusterID: c.stored.info.ClusterID, dir: c.dir, stored: logs{}}
	c.must(d.reuseLatest(c.t.Context()))
	return d
}

func (c *fakeCluster) complete(d *draft, id string, pageBytes int) Info {
	m, err := c.attempt(d, pageBytes, failNothing)
	c.must(err)
	m.info.ID = id
	data, err := d.finish(c.t.Context(), m)
	c.must(err)
	c.must(data.create(c.t.Context(), c, manifestName(id, d.clusterID)))
	return m.info
}

func (c *fakeCluster) create(id string, pageBytes int) Info {
	d := c.newDraft()
	defer d.close()
	return c.complete(d, id, pageBytes)
}

func (c *fakeCluster) manifest(id string) []byte {
	data, _, err := c.Load(c.t.Context(), manifestName(id, c.stored.info.ClusterID))
	c.must(err)
	return data
}

// Without pages, the lists travel as they do below feature.BackupPages.
func TestPageSizeDoesNotChangeTheManifest(t *testing.T) {
	var want []byte
	for _, pageBytes := range []int{0, 7, 1000, listPageBytes} {
		c := newFakeCluster(t, 50, 20)
		full := c.create(firstID, pageBytes)
		c.ranges, c.lostRange = 23, 5
		next := c.create(secondID, pageBytes)
		if full.UploadedBytes != 20 || next.UploadedBytes != 4 || next.Bytes != int64(50+23+len(c.stored.Logs)) {
			t.Errorf("pages of %d bytes: %+v, and then %+v", pageBytes, full, next)
		}
		got := slices.Concat(c.manifest(firstID), c.manifest(secondID))
		if want == nil {
			want = got
		}
		if !bytes.Equal(got, want) {
			t.Errorf("pages of %d bytes give other manifests", pageBytes)
		}
	}
}

func TestLeaderFailsBetweenPages(t *testing.T) {
	const pageBytes = 1000
	undisturbed, errDown := newFakeCluster(t, 50, 20), errors.New("the leader is down")
	undisturbed.create(firstID, pageBytes)
	undisturbed.create(secondID, pageBytes)
	for _, failing := range []step{stepPutPage, stepGetPage} {
		c := newFakeCluster(t, 50, 20)
		c.create(firstID, pageBytes)
		d := c.newDraft()
		m, err := c.attempt(d, pageBytes, func(req request) error {
			if req.Step == failing && req.Offset == 2*pageBytes {
				return errDown
			}
			return nil
		})
		if !errors.Is(err, errDown) || len(m.Logs) > 0 {
			t.Fatalf("%s: the attempt has %d logs: %v", failing, len(m.Logs), err)
		}
		c.complete(d, secondID, pageBytes)
		d.close()
		if !bytes.Equal(c.manifest(secondID), undisturbed.manifest(secondID)) {
			t.Errorf("%s: the next attempt gives another manifest", failing)
		}
	}
}

func TestChangedPageFailsTheBackup(t *testing.T) {
	c := newFakeCluster(t, 50, 20)
	d := c.newDraft()
	defer d.close()
	m, err := c.attempt(d, listPageBytes, failNothing)
	c.must(err)
	received := m.Logs[c.group].spooled.Tiered.spool.tail
	received[bytes.LastIndex(received, []byte(`"Checksum":`))+len(`"Checksum":`)+1] ^= 1 // it stays a digit
	if _, err := d.finish(t.Context(), m); !errors.Is(err, errSpoolCorrupt) {
		t.Error(err)
	}
}

// The objects would take over 5 MB as a list. They outgrow the memory of each spool but the manifest's.
func TestCreateHoldsNoListOfObjects(t *testing.T) {
	c := newFakeCluster(t, 20_000, 20)
	before := liveHeap()
	d := c.newDraft()
	defer d.close()
	c.complete(d, firstID, listPageBytes)
	if held := liveHeap() - before; held > 3*spoolMemoryBytes {
		t.Errorf("the coordinator holds %d bytes", held)
	}
	seen := 0
	_, err := loadManifest(t.Context(), c, "", firstID, func(x listed) error {
		if x.role == roleTiered && x.extent == c.tieredObject(seen) {
			seen++
		}
		return nil
	})
	if err != nil || seen != c.tiered {
		t.Errorf("the manifest has %d objects: %v", seen, err)
	}
	d.close()
	if left, err := os.ReadDir(c.dir); err != nil || len(left) > 0 {
		t.Errorf("temporary files are left: %v, %v", left, err)
	}
}

func TestLogIsWrittenAsByMarshal(t *testing.T) {
	x := rangeOf(1, 2, 3)
	for _, l := range []*partitionLog{
		{},
		{Ranges: []extent{x}, Cut: x},
		{Begin: x, Ranges: []extent{x, x}, Cut: x, Compaction: raftlog.Compaction{Clean: 1}, Tiered: []extent{x, x},
			Lost: []lostObject{{Object: "lost"}}},
	} {
		want, _ := json.Marshal(l)
		err := l.moveTo(new(spool))
		var got bytes.Buffer
		w := bodyWriter{to: bufio.NewWriter(&got)}
		w.log(l)
		if err := errors.Join(err, w.err, w.to.Flush()); err != nil || got.String() != string(want) {
			t.Errorf("got %s, want %s: %v", &got, want, err)
		}
	}
}

// peakHeap returns by how much the heap grows during f, garbage included. It looks every millisecond.
func peakHeap(f func()) int64 {
	before, stop, result := liveHeap(), make(chan struct{}), make(chan int64)
	go func() {
		sample, peak := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}, before
		for tick := time.Tick(time.Millisecond); ; {
			select {
			case <-tick:
				metrics.Read(sample)
				peak = max(peak, int64(sample[0].Value.Uint64()))
			case <-stop:
				result <- peak
				return
			}
		}
	}()
	f()
	close(stop)
	return <-result - before
}

// BenchmarkManifestMemory reports the peak heap of a full and an incremental Create, for the coordinator and the leader
// together, and the memory that a scan holds. One partition has all the objects, and 1,000 segments on its disk.
func BenchmarkManifestMemory(b *testing.B) {
	for _, n := range []int{10_000, 100_000, 1_000_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				c := newFakeCluster(b, n, 1000)
				b.ReportMetric(float64(peakHeap(func() { c.create(firstID, listPageBytes) })), "full-peak-B")
				b.ReportMetric(float64(peakHeap(func() { c.create(secondID, listPageBytes) })), "incremental-peak-B")
				b.ReportMetric(float64(scanMemory(b, n)), "scan-B")
			}
		})
	}
}
