package backup

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/raftlog"
)

// reversedStore lists its objects in the wrong order.
type reversedStore struct{ objectstore.Store }

func (s reversedStore) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Info, error] {
	var all []objectstore.Info
	for o := range s.Store.List(ctx, prefix) {
		all = append(all, o)
	}
	return func(yield func(objectstore.Info, error) bool) {
		for _, o := range slices.Backward(all) {
			if more := yield(o, nil); !more {
				return
			}
		}
	}
}

// The names fill several blocks, and some are the beginning of others.
func TestListingFindsMissingAndTruncatedObjects(t *testing.T) {
	const names = 3000
	store, rng, sizes := objectstore.NewMemory(1), rand.New(rand.NewPCG(1, 2)), map[int]int64{}
	for n := range names {
		size := rng.Int64N(3)
		if size == 0 {
			continue
		}
		sizes[n] = size
		if err := store.Create(t.Context(), fmt.Sprint("p/", n), strings.NewReader("ab"), size); err != nil {
			t.Fatal(err)
		}
	}
	for _, s := range []objectstore.Store{store, reversedStore{store}} {
		objects, err := newListing(t.Context(), s, t.TempDir(), "p/")
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range rng.Perm(names) {
			x := extent{Object: fmt.Sprint("p/", n), Offset: rng.Int64N(2), Info: raftlog.ObjectInfo{Size: 1}}
			if got := objects.missing(x); got != (sizes[n] <= x.Offset) || objects.err != nil {
				t.Fatalf("%T: %+v of %d bytes: missing is %v: %v", s, x, sizes[n], got, objects.err)
			}
		}
		objects.close()
	}
}
