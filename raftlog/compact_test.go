package raftlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

func noPace(context.Context, int) error { return nil }

// keeping is an edit that removes the records for which stays is false.
func keeping(stays func(record.Offset) bool) func([]byte) ([]byte, error) {
	return func(batch []byte) ([]byte, error) {
		out, _, err := record.Filter(batch, 1<<20, func(r *record.Record) bool { return stays(r.Offset) })
		return out, err
	}
}

// edited is what Rewrite should make of entries.
func edited(t testing.TB, entries []*raft.Log, next record.Offset, edit func([]byte) ([]byte, error)) []*raft.Log {
	t.Helper()
	out := slices.Clone(entries)
	for i, e := range entries {
		after, accepted := Accept(e, next)
		if next = after; !accepted {
			continue
		}
		h, err := record.ParseHeader(e.Data)
		if err != nil {
			t.Fatal(err)
		}
		if h.Attributes.IsControl() {
			continue
		}
		data, err := edit(e.Data)
		if err != nil {
			t.Fatal(err)
		}
		if len(data) == len(e.Data) {
			continue
		}
		c := *e
		c.Data = data
		if c.Extensions, err = appendOriginal(e.Extensions, h); err != nil {
			t.Fatal(err)
		}
		out[i] = &c
	}
	return out
}

// extended gives entries with extensions some that can be read.
func (r *crashRun) extended(entries []*raft.Log) []*raft.Log {
	for _, e := range entries {
		if string(e.Extensions) == "extension" {
			e.Extensions = AppendExtension(nil, 9, []byte("another's"))
		}
	}
	return entries
}

// TestCrashRewrite: whenever a crash comes, each segment is as it was or as it was to be, and never a mixture.
func TestCrashRewrite(t *testing.T) {
	r := newCrashRun(t, DurabilityQuorum)
	var all []*raft.Log
	for len(r.log.Segments()) < 5 {
		all = r.store(all, r.extended(r.random(appenderFor(t, r.log), 6)))
	}
	segs := r.log.Segments()
	mustCheckpoint(t, r.log, segs[len(segs)-2].LastIndex)
	edits := []func([]byte) ([]byte, error){
		keeping(func(o record.Offset) bool { return o%3 == 0 }),
		keeping(func(record.Offset) bool { return false }),
	}
	rewritten := 0
	for _, edit := range edits {
		for _, seg := range segs[:len(segs)-1] {
			was := all
			will := slices.Clone(all)
			copy(will[seg.FirstIndex-1:], edited(t, all[seg.FirstIndex-1:seg.LastIndex], seg.BaseOffset, edit))
			r.expect(func(l *Log, got []*raft.Log) error {
				if err := exactly(was)(l, got); err != nil {
					return exactly(will)(l, got)
				}
				return nil
			})
			saved, err := r.log.Rewrite(context.Background(), seg.FirstIndex, edit, noPace)
			if err != nil {
				t.Fatal(err)
			}
			if saved != 0 {
				rewritten++
			}
			all = will
			r.expect(exactly(all))
			r.crash("after a rewriting")
		}
	}
	if rewritten < 3 {
		t.Fatalf("only %d segments were rewritten", rewritten)
	}
	r.close()
}

// TestRewriteIsRefused where raft may still take entries back, and where there is nothing.
func TestRewriteIsRefused(t *testing.T) {
	l := mustOpen(t, testOptions(newMem(t)))
	defer l.Close()
	fill(t, l, 20, 900)
	segs := l.Segments()
	nothing := keeping(func(record.Offset) bool { return false })
	mustCheckpoint(t, l, segs[0].LastIndex)
	for _, first := range []Index{segs[1].FirstIndex, segs[len(segs)-1].FirstIndex, segs[0].FirstIndex + 1, 0, 1 << 40} {
		if _, err := l.Rewrite(context.Background(), first, nothing, noPace); !errors.Is(err, ErrInvalid) {
			t.Errorf("segment %d: %v", first, err)
		}
	}
	moved := func(b []byte) ([]byte, error) {
		b = bytes.Clone(b)
		record.Stamp(b, 99, 1)
		return b, nil
	}
	if _, err := l.Rewrite(context.Background(), segs[0].FirstIndex, moved, noPace); !errors.Is(err, ErrInvalid) {
		t.Errorf("other offsets: %v", err)
	}
	if err := l.Err(); err != nil {
		t.Fatal(err)
	}
}

// TestDamagedBatchIsNotPassedOver: whoever compacts learns that a batch still has what was to go.
func TestDamagedBatchIsNotPassedOver(t *testing.T) {
	l := mustOpen(t, testOptions(newMem(t)))
	defer l.Close()
	all := fill(t, l, 1, 900)
	damaged := appenderFor(t, l).batch(2, 900, 1)
	damaged.Data = recordtest.Corrupt(damaged.Data)
	mustStore(t, l, damaged)
	all = append(append(all, damaged), fill(t, l, 20, 900)...)
	seg := l.Segments()[0]
	mustCheckpoint(t, l, seg.LastIndex)
	nothing := keeping(func(record.Offset) bool { return false })
	if _, err := l.Rewrite(context.Background(), seg.FirstIndex, nothing, noPace); !errors.Is(err, record.ErrCorrupt) {
		t.Errorf("rewritten: %v", err)
	}
	mustContain(t, l, all)
}

// TestRewriteUnderFaults: whatever fails, no entry is lost, and what cannot be said to be on the disk poisons the log.
func TestRewriteUnderFaults(t *testing.T) {
	for _, fault := range []struct {
		op     vfs.Op
		path   string
		poison bool
	}{
		{vfs.OpCreate, "*.tmp", false}, {vfs.OpWrite, "*.tmp", false}, {vfs.OpSync, "*.log.tmp", false},
		{vfs.OpRename, "*.log*", false}, {vfs.OpRemove, "*.idx", false}, {vfs.OpSyncDir, "*", true},
	} {
		t.Run(fmt.Sprintf("%v %s", fault.op, fault.path), func(t *testing.T) {
			mem := newMem(t)
			faulty := vfs.NewFaulty(mem)
			opts := testOptions(faulty)
			l := mustOpen(t, opts)
			all := fill(t, l, 20, 900)
			seg := l.Segments()[0]
			mustCheckpoint(t, l, seg.LastIndex)
			waitIndexes(l)
			edit := keeping(func(o record.Offset) bool { return o%2 == 0 })
			faulty.Add(vfs.Rule{Op: fault.op, Glob: fault.path, Err: vfs.ErrNoSpace})
			if _, err := l.Rewrite(context.Background(), seg.FirstIndex, edit, noPace); err == nil {
				t.Fatal("no error")
			}
			faulty.Clear()
			if poisoned := l.Err() != nil; poisoned != fault.poison {
				t.Fatalf("poisoned: %v, want %v (%v)", poisoned, fault.poison, l.Err())
			}
			if !fault.poison {
				mustContain(t, l, all)
				if _, err := l.Rewrite(context.Background(), seg.FirstIndex, edit, noPace); err != nil {
					t.Fatalf("afterwards: %v", err)
				}
				copy(all, edited(t, all[:seg.LastIndex], 0, edit))
				mustContain(t, l, all)
			}
			l.Close()
			again := mustOpen(t, opts)
			defer again.Close()
			if got, err := contents(again); err != nil || len(got) != len(all) {
				t.Fatalf("%d entries, want %d: %v", len(got), len(all), err)
			}
		})
	}
}

// TestReadersDuringRewrites read, and must find every record that stays, in order, while segments are replaced under
// them.
func TestReadersDuringRewrites(t *testing.T) {
	opts := testOptions(newMem(t))
	opts.TailCacheBytes = -1
	l := mustOpen(t, opts)
	defer l.Close()
	fill(t, l, 60, 700)
	segs := l.Segments()
	sealed := segs[:len(segs)-1]
	mustCheckpoint(t, l, sealed[len(sealed)-1].LastIndex)
	stays := func(o record.Offset) bool { return o%16 == 5 }
	stop := make(chan struct{})
	var readers sync.WaitGroup
	read := func(seed uint64) error {
		rng := rand.New(rand.NewPCG(seed, 0))
		for {
			select {
			case <-stop:
				return nil
			default:
			}
			seen := map[record.Offset]bool{}
			for at, end := record.Offset(0), l.NextOffset(); at < end; {
				res, err := l.ReadBatches(at, end, 1+rng.IntN(3000))
				if err != nil {
					return err
				}
				if res.Next <= at || len(res.Batches) == 0 {
					return fmt.Errorf("no progress at %d", at)
				}
				for _, b := range res.Batches {
					records, err := record.Decode(b, 1<<20)
					if err != nil {
						return err
					}
					for _, r := range records {
						seen[r.Offset] = true
					}
				}
				at = res.Next
			}
			for o := range l.NextOffset() {
				if stays(o) && !seen[o] {
					return fmt.Errorf("record %d was not read", o)
				}
			}
			var e raft.Log
			if err := l.GetLog(1+rng.Uint64N(60), &e); err != nil {
				return err
			}
			if _, _, err := l.BatchForTimestamp(1000+rng.Int64N(60), 0, l.NextOffset()); err != nil {
				return err
			}
		}
	}
	for i := range 3 {
		readers.Go(func() {
			if err := read(uint64(i)); err != nil {
				t.Error(err)
			}
		})
	}
	readers.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
			}
			if err := l.Scrub(context.Background(), noPace); err != nil {
				t.Errorf("scrub: %v", err)
				return
			}
		}
	})
	for step := record.Offset(2); step <= 16; step *= 2 {
		for _, seg := range sealed {
			edit := keeping(func(o record.Offset) bool { return o%step == 5%step })
			if _, err := l.Rewrite(context.Background(), seg.FirstIndex, edit, noPace); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, seg := range sealed {
		mustCondense(t, l, sealed[0], seg, keeping(stays))
	}
	close(stop)
	readers.Wait()
	if err := l.Err(); err != nil {
		t.Fatal(err)
	}
}

// TestLateReaderOfARewrittenSegment: a reader who found the old segment, and comes to its files when they are the new
// one's, starts anew. Nothing is wrong with the index.
func TestLateReaderOfARewrittenSegment(t *testing.T) {
	var warnings bytes.Buffer
	opts := testOptions(newMem(t))
	opts.Logger = hclog.New(&hclog.LoggerOptions{Output: &warnings, Level: hclog.Warn})
	l := mustOpen(t, opts)
	defer l.Close()
	fill(t, l, 20, 700)
	waitIndexes(l)
	old := l.segs[0]
	mustCheckpoint(t, l, old.last)
	if _, err := l.Rewrite(t.Context(), 1, keeping(func(record.Offset) bool { return false }), noPace); err != nil {
		t.Fatal(err)
	}
	waitIndexes(l)
	if _, err := l.acquire(old); !errors.Is(err, errMoved) || warnings.Len() > 0 {
		t.Errorf("got %v, and the log says %q", err, warnings.String())
	}
}

// TestReadsPassEmptyBatches: a read goes over batches without records, and returns the last of them only where nothing
// else follows.
func TestReadsPassEmptyBatches(t *testing.T) {
	for _, cache := range []int64{-1, 1 << 20} {
		opts := testOptions(newMem(t))
		opts.TailCacheBytes = cache
		l := mustOpen(t, opts)
		a := appenderFor(t, l)
		for i := range record.Offset(200) {
			e := a.batch(1, 20, 1000+int64(i))
			if i != 150 {
				e = edited(t, []*raft.Log{e}, i, keeping(func(record.Offset) bool { return false }))[0]
			}
			mustStore(t, l, e)
		}
		var offsets []record.Offset
		var counts []int
		for at := record.Offset(0); at < 200; {
			res, err := l.ReadBatches(at, 200, 1000)
			if err != nil || res.Next <= at {
				t.Fatalf("next offset %d after %d: %v", res.Next, at, err)
			}
			for _, b := range res.Batches {
				h, _ := record.ParseHeader(b)
				offsets, counts = append(offsets, h.BaseOffset), append(counts, int(h.Count))
			}
			if last := offsets[len(offsets)-1]; res.Next != last+1 {
				t.Fatalf("the last batch is at %d, and the next offset %d: a Kafka client would read on elsewhere", last, res.Next)
			}
			at = res.Next
		}
		if !slices.Contains(offsets, 150) || offsets[len(offsets)-1] != 199 || len(offsets) > 60 {
			t.Errorf("batches at %v with %v records", offsets, counts)
		}
		b, ok, err := l.BatchForTimestamp(1000, 0, 200)
		if h, _ := record.ParseHeader(b); err != nil || !ok || h.BaseOffset != 150 {
			t.Errorf("the first record since 1000 is at %d, %v, %v", h.BaseOffset, ok, err)
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestCompactionRecord(t *testing.T) {
	mem := newMem(t)
	opts := testOptions(mem)
	l := mustOpen(t, opts)
	fill(t, l, 3, 100)
	want := Compaction{Clean: 5, Tombstones: 3}
	if err := l.SetCompaction(want); err != nil {
		t.Fatal(err)
	}
	reopen := func(want Compaction) {
		t.Helper()
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		l = mustOpen(t, opts)
		if got := l.Compaction(); got != want {
			t.Fatalf("%+v, want %+v", got, want)
		}
	}
	reopen(want)
	c := Checkpoint{Index: 50, Term: 9, NextOffset: 500, Configuration: testConfiguration()}
	if err := installSnapshot(l, c); err != nil {
		t.Fatal(err)
	}
	reopen(Compaction{}) // it was of another log
	if err := l.SetCompaction(want); err != nil {
		t.Fatal(err)
	}
	flip(t, mem, compactedName, 20)
	reopen(Compaction{})
	l.Close()
}

// TestRewriteHearsOfEverySync: a sync in the middle of the new file fails, and the last one would succeed.
func TestRewriteHearsOfEverySync(t *testing.T) {
	mem := newMem(t)
	opts := testOptions(mem)
	opts.SegmentBytes = rewriteSync * 15 / 8 // so that there is one such sync
	l := mustOpen(t, opts)
	defer l.Close()
	all := fill(t, l, 40, rewriteSync/16)
	seg := l.Segments()[0]
	mustCheckpoint(t, l, seg.LastIndex)
	waitIndexes(l)
	broken := errors.New("broken")
	mem.FailSync("*"+tmpExt, broken)
	most := keeping(func(o record.Offset) bool { return o > 0 })
	if _, err := l.Rewrite(t.Context(), seg.FirstIndex, most, noPace); !errors.Is(err, broken) {
		t.Errorf("got %v", err)
	}
	mustContain(t, l, all)
}
