package pmap

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// Every version keeps agreeing with a built-in map, and any two versions have the right difference.
func TestAgainstBuiltInMap(t *testing.T) {
	const keys = 60
	r := rand.New(rand.NewPCG(1, 2))
	versions, models := []Map[int, int]{{}}, []map[int]int{{}}
	for step := range 2000 {
		from := max(0, step-r.IntN(3))
		m, model, batch := versions[from], maps.Clone(models[from]), []*Batch{nil, {}}[r.IntN(2)]
		for range r.IntN(10) {
			if key, value := r.IntN(keys), r.IntN(3); value == 0 {
				m.Remove(batch, key)
				delete(model, key)
			} else {
				m.Put(batch, key, value)
				model[key] = value
			}
		}
		versions, models = append(versions, m), append(models, model)
	}
	for i, m := range versions {
		model, j, first := models[i], max(0, i-r.IntN(1<<r.IntN(8))), r.IntN(keys)
		var got, want [][3]int
		var tail, wantTail []int
		greatest := 0
		for key := range keys {
			if model[key] != models[j][key] {
				want = append(want, [3]int{key, models[j][key], m.At(key)})
			}
			if model[key] != 0 {
				if greatest = key; key >= first {
					wantTail = append(wantTail, key)
				}
			}
		}
		for key, c := range m.Diff(versions[j], Same) {
			got = append(got, [3]int{key, c.Old, c.New})
		}
		for key := range m.From(first) {
			tail = append(tail, key)
		}
		if !slices.Equal(got, want) || !slices.Equal(tail, wantTail) {
			t.Fatalf("version %d: diff %v, want %v; tail %v, want %v", i, got, want, tail, wantTail)
		}
		if all := maps.Collect(m.All()); !maps.Equal(all, model) || m.Len() != len(model) || m.Max() != greatest {
			t.Fatalf("version %d is %v (length %d, max %d), want %v", i, all, m.Len(), m.Max(), model)
		}
	}
}

func TestDiffSkipsSharedNodes(t *testing.T) {
	var m Map[int, int]
	batch := new(Batch)
	for i := range 50_000 {
		m.Put(batch, i, i)
	}
	compared := 0
	diff := maps.Collect(m.Delete(m.root.key).Set(-1, 1).Diff(m, func(a, b int) bool { compared++; return a == b }))
	if len(diff) != 2 || compared > 200 {
		t.Errorf("%d comparisons found %v", compared, diff)
	}
}
