package shard

import (
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// model is a stream whose changes finish at once.
type model struct {
	*Table
	partitions int
}

func (m *model) apply(p *Plan) error {
	next, more, err := p.Begin(m.partitions)
	if err == nil {
		m.Table, m.partitions = next.Finish(make([]record.Offset, len(next.Closing())), 1), m.partitions+more
	}
	return err
}

func (m *model) check(t *testing.T) {
	t.Helper()
	open, used := m.Open(), map[int32]bool{}
	for i, s := range open {
		if open[0].First != (Key{}) || s.Last != open[(i+1)%len(open)].First.previous() || s.Partition == NoPartition {
			t.Fatalf("the open shards do not cover the keys: %v", open)
		}
	}
	for _, s := range m.Spares {
		used[s.Partition] = true
	}
	for _, s := range m.Shards {
		if c := m.Children(s.ID); s.Closed && (len(c) == 0 || len(c) > 2 || c[0].ID <= s.ID ||
			c[0].First.Compare(s.First) > 0 || c[len(c)-1].Last.Compare(s.Last) < 0) {
			t.Fatalf("%v has the children %v", s, c)
		}
		if used[s.Partition] && s.Partition != NoPartition {
			t.Fatalf("partition %d is used twice", s.Partition)
		}
		used[s.Partition] = true
	}
	if delete(used, NoPartition); len(used) != m.partitions {
		t.Fatalf("the table has %d of %d partitions", len(used), m.partitions)
	}
}

func TestRandomChanges(t *testing.T) {
	rng, m := rand.New(rand.NewPCG(1, 1)), model{New(3, false, 1), 3}
	for range 500 {
		p, open := m.Plan(), m.Open()
		i, want := rng.IntN(len(open)), 1+rng.IntN(9)
		var err error
		switch kind := rng.IntN(3); {
		case kind == 0:
			want, err = len(open)+1, p.Split(open[i].ID, open[i].Middle())
		case kind == 1 && i > 0:
			want, err = len(open)-1, p.Merge(open[i].ID, open[i-1].ID)
		default:
			err = p.Resize(want)
		}
		if err != nil || m.apply(p) != nil || len(m.Open()) != want {
			t.Fatalf("%d open shards, want %d: %v", len(m.Open()), want, err)
		}
		if next := m.Expire(func(Shard) bool { return rng.IntN(10) > 0 }); next != nil {
			m.Table = next
		}
		m.check(t)
	}
	var decoded Table
	text, _ := json.Marshal(m.Table)
	if err := json.Unmarshal(text, &decoded); err != nil || !reflect.DeepEqual(decoded.Shards, m.Shards) {
		t.Errorf("%s: %v", text, err)
	}
}

func TestInvalidChanges(t *testing.T) {
	table := New(3, false, 0)
	p, second := table.Plan(), table.Shards[1].First
	if second.String() != "113427455640312821154458202477256070485" {
		t.Errorf("the second of three shards begins at %s", second)
	}
	for i, err := range []error{p.Split(0, second), p.Split(1, second), p.Split(3, second), p.Merge(0, 2), p.Merge(2, 0),
		p.Merge(0, 3), New(1, false, 0).Plan().Merge(0, 0), p.Resize(0), p.Resize(OpenMax + 1)} {
		if err == nil || !p.Empty() {
			t.Errorf("change %d was accepted", i)
		}
	}
}

func TestExpiryMakesRoom(t *testing.T) {
	m := model{New(1, false, 0), 1}
	resize := func(n int) error {
		p := m.Plan()
		if err := p.Resize(n); err != nil {
			t.Fatal(err)
		}
		return m.apply(p)
	}
	n := OpenMax
	for resize(n) == nil {
		n--
	}
	if err := resize(n); api.CodeOf(err) != api.CodeInvalidPartitions || m.partitions > PartitionsMax {
		t.Fatalf("with %d partitions: %v", m.partitions, err)
	}
	before := m.partitions
	m.Table = m.Expire(func(Shard) bool { return true })
	if err := resize(n); err != nil || m.partitions != before {
		t.Errorf("from %d to %d partitions: %v", before, m.partitions, err)
	}
}

func TestScalingSettles(t *testing.T) {
	m, trends := model{New(OnDemandMin, true, 0), OnDemandMin}, map[ID]Trend{}
	for _, phase := range []struct {
		even, hotKey float64
		open         int
	}{{3.9, 0, 4}, {4.1, 0, 8}, {3.9, 0, 8}, {20, 0, 32}, {1.5, 0, 8}, {0, 0, 4}, {0, 5, 4}} {
		for sample := range 12 * idleSamples {
			open := m.Open()
			for i, s := range open {
				width, _ := s.Last.minus(s.First).words()
				load := phase.even * float64(width) / (1 << 64)
				if i == Locate(open, Hash([]byte("hot"))) {
					load += phase.hotKey
				}
				trends[s.ID] = trends[s.ID].Add(load)
			}
			p := m.Plan()
			if p.Scale(func(id ID) Trend { return trends[id] }); !p.Empty() && (sample > 6*idleSamples || m.apply(p) != nil) {
				t.Fatalf("%+v still changes at sample %d", phase, sample)
			}
		}
		if m.check(t); len(m.Open()) != phase.open {
			t.Errorf("%+v has %d open shards", phase, len(m.Open()))
		}
	}
}

func FuzzParseKey(f *testing.F) {
	for _, s := range []string{"", "0", "-1", "1_0", Key{}.previous().String(), strings.Repeat("9", 39)} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if k, err := ParseKey(s); err == nil && strings.TrimLeft(k.String(), "0") != strings.TrimLeft(s, "0") {
			t.Errorf("%q became %s", s, k)
		}
	})
}
