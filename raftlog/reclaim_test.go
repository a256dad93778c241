package raftlog

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// TestReclaim: a replaced segment is freed in steps, when no crash can bring it back, and only if nobody reads it.
func TestReclaim(t *testing.T) {
	for _, read := range []bool{false, true} {
		mem := newMem(t)
		opts := testOptions(mem)
		opts.SegmentBytes = 4 * reclaimStep
		l := mustOpen(t, opts)
		fill(t, l, 40, reclaimStep/8)
		seg, path := l.Segments()[0], l.segs[0].path
		mustCheckpoint(t, l, seg.LastIndex)
		waitIndexes(l)
		var reader vfs.File
		if read {
			reader, _ = mem.Open(path)
		}
		var steps atomic.Int32
		mem.OnMutation(func(op string) {
			if !strings.HasPrefix(op, "truncate") || !strings.HasSuffix(op, segmentExt) {
				return
			}
			steps.Add(1)
			if sizeOf(t, mem.CrashClone(nil), numbered(seg.FirstIndex, segmentExt)) > reclaimStep {
				t.Errorf("a crash at %q brings the old file back", op)
			}
		})
		nothing := keeping(func(record.Offset) bool { return false })
		if _, err := l.Rewrite(t.Context(), seg.FirstIndex, nothing, noPace); err != nil {
			t.Fatal(err)
		}
		l.reclaiming.Wait()
		mem.OnMutation(nil)
		if read {
			if size, err := reader.Size(); size != seg.Bytes {
				t.Errorf("the reader has %d of %d bytes: %v", size, seg.Bytes, err)
			}
		} else if steps.Load() != 3 {
			t.Errorf("%d bytes were freed in %d steps", seg.Bytes, steps.Load())
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// slowClose is a file that calls a function when it is closed.
type slowClose struct {
	vfs.File
	meanwhile func()
}

func (f slowClose) Close() error {
	f.meanwhile()
	return nil
}

// TestLastReaderHoldsUpNobody: closing a removed segment takes long, and appends need the cache meanwhile.
func TestLastReaderHoldsUpNobody(t *testing.T) {
	c := fileCache{budget: NewFileBudget(0)}
	seg, free := &segment{}, false
	h, _ := c.put(seg, slowClose{meanwhile: func() {
		if free = c.mu.TryLock(); free {
			c.mu.Unlock()
		}
	}}, nil, nil, false)
	c.drop(seg)
	if c.release(h); !free {
		t.Error("the file was not closed, or with the cache locked")
	}
}
