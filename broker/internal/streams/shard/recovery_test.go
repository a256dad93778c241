package shard

import (
	"maps"
	"slices"
	"testing"
)

func TestRepair(t *testing.T) {
	// Shard 0 was split into 2 and 3, so partition 0 is sealed with epoch 3, and the others have 0, 6 and 8.
	for name, c := range map[string]struct {
		epochs, raise map[int32]uint64
		replace       []ID
	}{
		"nothing is lost":            {epochs: map[int32]uint64{0: 3, 1: 0, 2: 6, 3: 8}},
		"a partition lost its seal":  {epochs: map[int32]uint64{0: 0, 2: 0}, raise: map[int32]uint64{0: 1}},
		"a partition lost its reuse": {epochs: map[int32]uint64{2: 1}, raise: map[int32]uint64{2: 6}},
		"the table lost a split": {epochs: map[int32]uint64{1: 5, 2: 6}, raise: map[int32]uint64{1: 5},
			replace: []ID{1}},
		"the table lost a split and a reuse": {epochs: map[int32]uint64{2: 20}, raise: map[int32]uint64{2: 21},
			replace: []ID{2}},
		"the table lost only a reuse": {epochs: map[int32]uint64{0: 20}, raise: map[int32]uint64{0: 21},
			replace: []ID{3}},
	} {
		t.Run(name, func(t *testing.T) {
			m := model{New(2, false, 1), 2}
			p := m.Plan()
			if err := p.Split(0, m.Find(0).Middle()); err != nil || m.apply(p) != nil {
				t.Fatal("the split has failed", err)
			}
			r := m.Repair(c.epochs)
			if !maps.Equal(r.Raise, c.raise) || !slices.Equal(r.Replace, c.replace) {
				t.Fatalf("got %+v", r)
			}
			p = m.Plan()
			if err := p.Replace(r.Replace); err != nil || m.apply(p) != nil {
				t.Fatal("the replacement has failed", err)
			}
			m.check(t)
			maps.Copy(c.epochs, r.Raise)
			if again := m.Repair(c.epochs); len(again.Raise)+len(again.Replace) > 0 {
				t.Errorf("a second repair is %+v", again)
			}
		})
	}
}
