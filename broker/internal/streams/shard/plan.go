package shard

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Plan collects splits and merges that take effect together.
type Plan struct {
	from  *Table
	after *Table // as if each step had finished
}

// Plan begins a change of a table that is not Updating.
func (t *Table) Plan() *Plan { return &Plan{from: t, after: t.next()} }

// Empty reports whether the plan changes nothing.
func (p *Plan) Empty() bool { return len(p.after.Shards) == len(p.from.Shards) }

func (p *Plan) open(id ID) (Shard, error) {
	s := p.after.Find(id)
	if s == nil {
		return Shard{}, api.Errorf(api.CodeUnknownTopicOrPartition, "the stream has no shard %s", id)
	}
	if s.Closed {
		return Shard{}, api.Errorf(api.CodeInvalidRequest, "%s has already been split or merged", id)
	}
	return *s, nil
}

// add relies on the newest shard being open, so that it cannot have expired.
func (p *Plan) add(first, last Key, parents ...ID) Shard {
	t := p.after
	for _, id := range parents {
		t.Find(id).Closed = true
	}
	s := Shard{ID: t.Shards[len(t.Shards)-1].ID + 1, Partition: NoPartition, First: first, Last: last, Parents: parents}
	t.Shards = append(t.Shards, s)
	return s
}

// Split replaces a shard by two, of which the second begins at a key.
func (p *Plan) Split(id ID, at Key) error {
	s, err := p.open(id)
	if err != nil {
		return err
	}
	if at.Compare(s.First) <= 0 || at.Compare(s.Last) > 0 {
		return api.Errorf(api.CodeInvalidRequest, "%s cannot be split at %s: the hash key must be above %s and at most %s",
			id, at, s.First, s.Last)
	}
	p.split(s, at)
	return nil
}

// split cuts a shard at ascending keys. It bisects, so that readers pass few generations.
func (p *Plan) split(s Shard, at ...Key) {
	if len(at) == 0 {
		return
	}
	i := len(at) / 2
	lower, upper := p.add(s.First, at[i].previous(), s.ID), p.add(at[i], s.Last, s.ID)
	p.split(lower, at[:i]...)
	p.split(upper, at[i+1:]...)
}

// Merge replaces two adjacent shards by one.
func (p *Plan) Merge(id, adjacent ID) error {
	lower, err := p.open(id)
	if err != nil {
		return err
	}
	upper, err := p.open(adjacent)
	if err != nil {
		return err
	}
	if lower.First.Compare(upper.First) > 0 {
		lower, upper = upper, lower
	}
	if id == adjacent || lower.Last != upper.First.previous() {
		return api.Errorf(api.CodeInvalidRequest, "%s and %s are not adjacent", id, adjacent)
	}
	p.add(lower.First, upper.Last, id, adjacent)
	return nil
}

// merge joins consecutive shards.
func (p *Plan) merge(run []Shard) Shard {
	if len(run) == 1 {
		return run[0]
	}
	lower, upper := p.merge(run[:len(run)/2]), p.merge(run[len(run)/2:])
	return p.add(lower.First, upper.Last, lower.ID, upper.ID)
}

// Resize leaves n open shards with equal ranges. A shard that has such a range stays open.
func (p *Plan) Resize(n int) error {
	if err := CheckCount(n); err != nil {
		return err
	}
	for _, s := range p.after.Open() {
		var cuts []Key
		for i := range n {
			if k := boundary(i, n); k.Compare(s.First) > 0 && k.Compare(s.Last) <= 0 {
				cuts = append(cuts, k)
			}
		}
		p.split(s, cuts...)
	}
	open := p.after.Open()
	for i := range n {
		p.merge(open[Locate(open, boundary(i, n)) : Locate(open, boundary(i+1, n).previous())+1])
	}
	return nil
}

// CheckCount checks a number of open shards.
func CheckCount(n int) error {
	if n < 1 || n > OpenMax {
		return api.Errorf(api.CodeInvalidPartitions, "%d open shards: a stream has from 1 to %d", n, OpenMax)
	}
	return nil
}

// Begin returns the table with the new shards pending, for a topic with that many partitions, and how many partitions
// the topic needs in addition.
func (p *Plan) Begin(partitions int) (next *Table, more int, err error) {
	if err := CheckCount(len(p.after.Open())); err != nil {
		return nil, 0, err
	}
	next = p.from.next()
	next.Pending = slices.Clone(p.after.Shards[len(p.from.Shards):])
	for i := range next.Pending {
		switch s := &next.Pending[i]; {
		case s.Closed:
		case len(next.Spares) > 0:
			s.Partition, s.Start, next.Spares = next.Spares[0].Partition, next.Spares[0].End, next.Spares[1:]
		default:
			s.Partition = int32(partitions + more)
			more++
		}
	}
	if partitions+more > PartitionsMax || len(p.after.Shards) > ListedMax {
		return nil, 0, api.Errorf(api.CodeInvalidPartitions,
			"the stream would have %d shards in %d partitions, and the limits are %d and %d: wait until closed shards expire",
			len(p.after.Shards), partitions+more, ListedMax, PartitionsMax)
	}
	return next, more, nil
}
