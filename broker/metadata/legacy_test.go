package metadata

import (
	"testing"

	"github.com/flotilla-log/flotilla/proto/feature"
)

func TestEntriesOfTheFirstReleaseKeepTheirEffect(t *testing.T) {
	f, index := newFSM(), uint64(0)
	apply := func(commands ...Command) *State {
		for _, c := range commands {
			index++
			f.run(c, index)
		}
		return f.state.Load()
	}
	register := func(incarnation string) Command {
		return &RegisterBroker{Broker: Broker{ID: 1, Incarnation: incarnation}}
	}
	s := apply(&InitCluster{ClusterID: "c"}, register("a"), &SetDraining{ID: 1, Draining: true}, register("b"))
	if b := s.Brokers[1]; !b.Draining || b.Incarnation != "b" || len(s.Retired) > 0 {
		t.Errorf("a drained broker with a new directory: %+v; retired: %v", b, s.Retired)
	}
	if s = apply(&RemoveBroker{ID: 1}); len(s.Brokers) > 0 || len(s.Retired) > 0 {
		t.Errorf("after the removal: %v; retired: %v", s.Brokers, s.Retired)
	}
	s = apply(register("b"), &AdoptCluster{})
	if s.Brokers[1].Draining || s.Level != feature.Migration || s.MigratedBelow != s.NextGroup {
		t.Errorf("after the migration: %+v", s)
	}
	if apply(&AdoptCluster{}, &RemoveBroker{ID: 1}) != s {
		t.Error("the rules of the first release still apply")
	}
}
