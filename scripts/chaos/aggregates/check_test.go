package aggregates

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/client"
)

// faulty is a store in memory that shows one bug now and then.
type faulty struct {
	bug string
	rng *rand.Rand
	log []*client.Record
}

func (f *faulty) shows(bug string) bool { return f.bug == bug && f.rng.IntN(10) == 0 }

func (f *faulty) of(key []byte, from int64) []*client.Record {
	return slices.DeleteFunc(slices.Clone(f.log[from:]), func(r *client.Record) bool { return !slices.Equal(r.Key, key) })
}

func (f *faulty) Latest(_ context.Context, key []byte) (*client.Record, error) {
	all := f.of(key, 0)
	switch {
	case len(all) == 0:
		return nil, client.ErrKeyNotFound
	case f.shows("stale read"):
		return all[0], nil
	}
	return all[len(all)-1], nil
}

func (f *faulty) Read(_ context.Context, key []byte, from int64, _ int) (client.KeyPage, error) {
	all := f.of(key, from)
	if len(all) > 1 && f.shows("gap in a page") {
		all = all[1:]
	}
	return client.KeyPage{Records: all, Next: int64(len(f.log))}, nil
}

func (f *faulty) Append(_ context.Context, key []byte, last int64, records ...*client.Record) (int64, error) {
	actual := client.NoOffset
	for _, r := range f.of(key, 0) {
		actual = r.Offset
	}
	if actual != last && !f.shows("ignored condition") || f.shows("false conflict") {
		return 0, &client.Error{Code: client.CodeKeyConflict, LastOffset: actual}
	}
	switch {
	case f.shows("lost messages"):
		return 0, client.ErrOutcomeUnknown
	case f.shows("lost append"):
		return int64(len(f.log) + len(records) - 1), nil
	case f.shows("stored twice"):
		records = slices.Repeat(records, 2)
	}
	for _, r := range records {
		last = int64(len(f.log))
		f.log = append(f.log, &client.Record{Key: key, Value: r.Value, Offset: last})
	}
	switch {
	case f.shows("lost messages"):
		return 0, client.ErrOutcomeUnknown
	case f.shows("conflict with itself"):
		return 0, &client.Error{Code: client.CodeKeyConflict, LastOffset: last}
	}
	return last, nil
}

func TestCheckFindsSeededBugs(t *testing.T) {
	for bug, want := range map[string]string{
		"none": "", "lost messages": "",
		"stale read": "not linearizable", "false conflict": "not linearizable", "ignored condition": "lost update",
		"gap in a page": "wrong read", "lost append": "wrong log", "stored twice": "duplicate",
		"conflict with itself": "refused but visible",
	} {
		ctx, rng := t.Context(), rand.New(rand.NewPCG(1, 2))
		w, s := &Work{}, &faulty{bug: bug, rng: rng}
		for range 200 {
			_ = w.Command(ctx, s, rng, func() { _ = w.Command(ctx, s, rng, func() { _ = w.Replay(ctx, s, rng) }) })
		}
		_, err := w.Check(ctx, s, s.log)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %.200v, want %q", bug, err, want)
		}
	}
}
