package group

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
)

func TestTopicOffsetsAgreeWithAMap(t *testing.T) {
	for seed := range uint64(20) {
		rng, list, model := rand.New(rand.NewPCG(seed, 0)), new(topicOffsets), map[int32]offset{}
		for step := range 300 {
			p, o := rng.Int32N(40), offset{1, record.Offset(step), 2, 3, ""}
			switch rng.IntN(30) {
			case 0:
				maps.DeleteFunc(model, func(q int32, _ offset) bool { return q%3 != p%3 })
				for q := range list.descending {
					if q%3 != p%3 {
						list.remove(q)
					}
				}
			case 1, 2:
				o.metadata = "text"
			}
			list.set(p, o)
			model[p] = o
			var order []int32
			for q := range list.ascending {
				order = append(order, q)
			}
			if got := maps.Collect(list.ascending); !maps.Equal(got, model) || !slices.IsSorted(order) {
				t.Fatalf("seed %d, step %d: got %v in the order %v, want %v", seed, step, got, order, model)
			}
		}
	}
}
