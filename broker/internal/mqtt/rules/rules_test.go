package rules

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

func TestRouting(t *testing.T) {
	acme, cluster := tenancy.NewKey("acme"), &metadata.State{Topics: map[string]*metadata.Topic{}}
	for name, filters := range map[string]string{"mqtt": "", "plain": "", "all": "a/#", "one": "a/+, x", "same": "x",
		"exact": "a/b,a", acme.Qualify("own"): "#"} {
		cluster.NextGroup++
		cluster.Topics[name] = &metadata.Topic{Name: name, Settings: map[string]string{mqtt.FiltersSetting: filters},
			Partitions: []*metadata.Partition{{Group: cluster.NextGroup}}}
	}
	set := New(cluster)
	table := set.Of(tenancy.Default)
	for name, want := range map[string]string{"a": "exact", "a/b": "exact", "a/c": "one", "a/b/c": "all", "x": "one",
		"y": "mqtt"} {
		if to := table.Route(name); to.Topic != want || to.Name([]byte(name)) != name {
			t.Errorf("%s goes to %s, want %s", name, to.Topic, want)
		}
	}
	for _, key := range []string{"", "y", "a/+"} {
		if got := table.Route("x").Name([]byte(key)); got != "one" {
			t.Errorf("the key %q is delivered as %q", key, got)
		}
	}
	if got := set.Of(acme).Route("a").Name(nil); got != "own" || len(table.Sources) != 5 {
		t.Errorf("the tenant's topic is %q, and the default tenant reads %d partitions", got, len(table.Sources))
	}
}
