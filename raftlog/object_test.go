package raftlog

import (
	"bytes"
	"errors"
	"io"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record/crc"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func exported(t testing.TB, l *Log, first, last Index) ([]byte, ObjectInfo) {
	t.Helper()
	e := must(l.Export(first, last))
	defer e.Close()
	size := e.Info().Size
	b := must(io.ReadAll(e))
	if err := VerifyObject(bytes.NewReader(b), e.Info()); err != nil || int64(len(b)) != size {
		t.Fatalf("entries %d to %d: %d of %d bytes: %v", first, last, len(b), size, err)
	}
	return b, e.Info()
}

func randomLog(t testing.TB, entries int) *Log {
	opts := testOptions(newMem(t))
	opts.SegmentBytes = 100 << 10
	l := mustOpen(t, opts)
	t.Cleanup(func() { l.Close() })
	a, rng := appenderFor(t, l), rand.New(rand.NewPCG(1, 2))
	for i := range entries {
		a.term = uint64(1 + i/50)
		e := a.random(rng)
		if _, _, err := TransactionOf(e.Extensions); err != nil { // compaction needs valid ones
			e.Extensions = nil
		}
		mustStore(t, l, e)
	}
	mustCheckpoint(t, l, a.index)
	return l
}

func TestObjectsAnswerAsTheLog(t *testing.T) {
	l, rng := randomLog(t, 700), rand.New(rand.NewPCG(3, 4))
	for range 40 {
		first := Index(1 + rng.IntN(700))
		b, info := exported(t, l, first, first+Index(rng.IntN(300)))
		r := bytes.NewReader(b)
		o, end := must(OpenObject(r, info)), info.NextOffset
		for from := info.BaseOffset; from < end; from += 17 {
			ms := rng.Int64N(1000)
			byTime, _, _ := l.BatchForTimestamp(ms, from, end)
			newest, _, _ := l.MaxTimestampBatch(from, end)
			gotNewest, _, _ := o.MaxTimestampBatch(r, from, end)
			for name, pair := range map[string][2]any{
				"batch":    {must(o.ReadBatches(r, from, end, 1)).Batches, must(l.ReadBatches(from, end, 1)).Batches},
				"by time":  {must(o.BatchForTimestamp(r, ms, from, end)), byTime},
				"newest":   {gotNewest, newest},
				"appended": {must(o.AppendedAt(r, from)), must(l.AppendedAt(from, end))},
				"aborted":  {append(o.Aborted(from, end), must(l.Aborted(end, end))...), must(l.Aborted(from, end))},
			} {
				if !reflect.DeepEqual(pair[0], pair[1]) {
					t.Fatalf("%s at offset %d of %+v differs", name, from, info)
				}
			}
		}
	}
}

func TestObjectsRebuildALog(t *testing.T) {
	l := randomLog(t, 700)
	mustCondense(t, l, l.Segments()[0], l.Segments()[0], everyNth(16))
	var files SealedFiles
	objects := map[Index][]byte{}
	for first := Index(1); first <= 700; {
		b, info := exported(t, l, first, first+30)
		files.Segments = append(files.Segments, SealedFile{First: first, Bytes: info.SegmentBytes})
		files.End = must(must(OpenObject(bytes.NewReader(b), info)).Checkpoint(bytes.NewReader(b)))
		objects[first], first = b[:info.SegmentBytes], info.LastIndex+1
	}
	opts := testOptions(newMem(t))
	err := CopySealed(opts, files, func(f SealedFile, at int64) ([]byte, error) { return objects[f.First][at:], nil })
	if err != nil {
		t.Fatal(err)
	}
	copied := mustOpen(t, opts)
	defer copied.Close()
	if err := compareEntries(must(contents(copied)), must(contents(l))); err != nil {
		t.Fatal(err)
	}
}

func TestEveryChangedByteOfAnObjectIsFound(t *testing.T) {
	b, info := exported(t, randomLog(t, 8), 2, 8)
	for i := range b {
		b[i] ^= 4
		if err := VerifyObject(bytes.NewReader(b), info); !errors.Is(err, ErrCorruptObject) {
			t.Fatalf("byte %d changed: %v", i, err)
		}
		b[i] ^= 4
		if VerifyObject(bytes.NewReader(b[:i]), info) == nil {
			t.Fatalf("%d of %d bytes pass", i, len(b))
		}
	}
}

func TestExportRefusesACorruptFrame(t *testing.T) {
	l := randomLog(t, 700)
	flip(t, l.fs, numbered(1, segmentExt), 40<<10)
	e := must(l.Export(1, 700))
	defer e.Close()
	var damage *DamageError
	if _, err := io.ReadAll(e); !errors.As(err, &damage) || l.Err() == nil {
		t.Fatalf("read: %v; log: %v", err, l.Err())
	}
}

// FuzzObject changes an object's index and repairs the CRCs, so that the checks behind them are reached.
func FuzzObject(f *testing.F) {
	whole, info := exported(f, randomLog(f, 100), 2, 99)
	for at := uint16(0); at < 400; at += 4 {
		f.Add(at, []byte{0x48})
	}
	f.Fuzz(func(t *testing.T, at uint16, patch []byte) {
		b := slices.Clone(whole)
		copy(b[(int(info.SegmentBytes)+int(at))%len(b):], patch)
		index := b[info.SegmentBytes:]
		points := le.Uint32(whole[info.SegmentBytes+76:])
		le.PutUint32(index[80:], crc.Sum(index[indexHeaderSize:][:points*indexPointSize]))
		le.PutUint32(index[124:], crc.Sum(index[:124]))
		r := bytes.NewReader(b)
		if err := VerifyObject(r, info); (err == nil) != bytes.Equal(b, whole) {
			t.Fatalf("verify: %v", err)
		}
		if o, err := OpenObject(r, info); err == nil {
			_, _ = o.ReadBatches(r, info.NextOffset-1, info.NextOffset, 100)
			_, _, _ = o.MaxTimestampBatch(r, 0, math.MaxInt64)
		}
	})
}
