package pulsar

import (
	"maps"
	"slices"
	"testing"
)

func TestAbsentProducersAreForgotten(t *testing.T) {
	s := &shortState{silentMax: 100}
	h := s.load(t)
	h.leader, h.log, h.following = s, new(entryLog), true // so that attach starts no goroutine
	for _, name := range []string{"gone", "idle", "returned"} {
		h.producers[name] = progress{Name: name, Sequence: 7}
	}
	if err := h.save(t.Context()); err != nil {
		t.Fatal(err)
	}
	pass := func(rounds int32, want ...string) {
		t.Helper()
		for range rounds {
			h.forgetAbsent(t.Context(), map[string]bool{"idle": true})
			h.expire(t.Context())
		}
		if got := slices.Sorted(maps.Keys(s.load(t).producers)); !slices.Equal(got, want) {
			t.Fatalf("the snapshot has %v, want %v", got, want)
		}
	}
	pass(absentRounds, "gone", "idle", "returned")
	if _, err := h.attach(t.Context(), nil, "returned"); err != nil {
		t.Fatal(err)
	}
	h.detach()
	pass(1, "idle", "returned")
	if saved := s.load(t).of("returned"); saved != (progress{Name: "returned", Sequence: 7}) {
		t.Errorf("the snapshot has %+v", saved)
	}
	pass(absentRounds, "idle")
}
