package shard

import "slices"

// lostIDsMax is more than the shards that a recovery from a lost quorum can have cost a table.
const lostIDsMax = 1 << 20

// Repair says how a table and its partitions come to agree after a recovery, in which each may have lost changes.
type Repair struct {
	// Raise has the shard epochs that partitions must get first.
	Raise map[int32]uint64
	// Replace has the open shards that must be closed, because the table has lost the change that did that.
	Replace []ID
}

// Repair compares a table that is not Updating with the shard epochs of some of its partitions.
func (t *Table) Repair(epochs map[int32]uint64) Repair {
	r, newest, unknown := Repair{Raise: map[int32]uint64{}}, t.Shards[len(t.Shards)-1], false
	open := map[int32]Shard{}
	for _, s := range t.Open() {
		open[s.Partition] = s
	}
	for partition, epoch := range epochs {
		s, isOpen := open[partition]
		sealed := epoch%2 == 1
		unknown = unknown || epoch > newest.ID.SealedEpoch()
		switch {
		case isOpen && epoch > s.ID.OpenEpoch():
			r.Replace = append(r.Replace, s.ID)
			r.Raise[partition] = epoch | 1
		case isOpen && sealed:
			r.Raise[partition] = s.ID.OpenEpoch()
		case !isOpen && !sealed:
			r.Raise[partition] = epoch | 1
		}
	}
	if unknown && len(r.Replace) == 0 { // later shards need higher IDs, or that partition could never be reused
		r.Replace = []ID{newest.ID}
	}
	slices.Sort(r.Replace)
	return r
}

// Replace gives each of some open shards one child with the same range. The children's IDs skip those of lost shards,
// for which clients may have checkpoints.
func (p *Plan) Replace(ids []ID) error {
	for i, id := range ids {
		s, err := p.open(id)
		if err != nil {
			return err
		}
		p.add(s.First, s.Last, id)
		if i == 0 {
			p.after.Shards[len(p.after.Shards)-1].ID += lostIDsMax
		}
	}
	return nil
}
