package backup

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/raftlog"
)

func rangeOf(first, last raftlog.Index, salt uint64) extent {
	return extent{Salt: salt, Info: raftlog.ObjectInfo{FirstIndex: first, LastIndex: last, SegmentBytes: 1, Size: 1}}
}

// Each backup comes from a leader with other segment boundaries.
func TestCoverUploadsOnlyWhatIsNew(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var stored []extent
	for first, last := raftlog.Index(1), raftlog.Index(0); last < 5000; {
		segment, added, uploaded := raftlog.Index(1+rng.IntN(10)), raftlog.Index(rng.IntN(30)), raftlog.Index(0)
		first, last = min(first+raftlog.Index(rng.IntN(20)), last+1), last+added
		stored, _ = cover(first, last, stored, func(from, to raftlog.Index) (extent, error) {
			to = min(to, (from/segment+1)*segment-1)
			uploaded += to + 1 - from
			return rangeOf(from, to, 1), nil
		})
		next := first
		for _, x := range stored {
			if x.Info.FirstIndex != next {
				t.Fatalf("entry %d is missing or repeated: %v", next, stored)
			}
			next = x.Info.LastIndex + 1
		}
		if next != last+1 || uploaded >= added+10 { // a trim may split one range
			t.Fatalf("ends at %d of %d; uploaded %d entries for %d new ones", next-1, last, uploaded, added)
		}
	}
}

func TestSmallRangesAreMerged(t *testing.T) {
	l := &partitionLog{}
	for last := range raftlog.Index(200) {
		l.Ranges, _ = cover(1, last, candidates(l, l, nil), func(first, last raftlog.Index) (extent, error) {
			return rangeOf(first, last, 1), nil
		})
		if len(l.Ranges) > smallRangesMax {
			t.Fatalf("%d ranges", len(l.Ranges))
		}
	}
}

func TestCompactedRangesNeedTheSameSalt(t *testing.T) {
	known := &partitionLog{Ranges: []extent{rangeOf(1, 5, 7), rangeOf(6, 9, 8)}}
	l := &partitionLog{condensed: true, Tiered: []extent{rangeOf(1, 5, 0)}}
	if got := candidates(l, known, func(raftlog.Index) uint64 { return 8 }); len(got) != 1 || got[0] != known.Ranges[1] {
		t.Errorf("%+v", got)
	}
}

func TestCopyStoresNothingCorrupt(t *testing.T) {
	ctx, store, page := t.Context(), objectstore.NewMemory(1), []byte("a page of a catalog")
	x := extent{Object: "old", Info: raftlog.ObjectInfo{Size: int64(len(page))}}
	if err := store.Create(ctx, x.Object, bytes.NewReader(page), x.Info.Size); err != nil {
		t.Fatal(err)
	}
	err := x.copyTo(ctx, store, "new")
	if _, missing := store.Stat(ctx, "new"); !errors.Is(err, errCorrupt) || missing == nil {
		t.Fatalf("%v, %v", err, missing)
	}
	x.Info.Checksum = x.sum(page)
	err = x.copyTo(ctx, store, "new")
	if got, _, _ := store.Load(ctx, "new"); err != nil || !bytes.Equal(got, page) {
		t.Fatalf("%q, %v", got, err)
	}
}
