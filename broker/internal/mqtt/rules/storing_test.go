package rules

import (
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

func TestStoring(t *testing.T) {
	cluster := &metadata.State{Topics: map[string]*metadata.Topic{}}
	for name, filters := range map[string]string{"mqtt": "", "all": "a/#", "one": "a/+", "exact": "a/b", "deep": "b/+/#"} {
		cluster.Topics[name] = &metadata.Topic{Name: name, Settings: map[string]string{mqtt.FiltersSetting: filters}}
	}
	table := New(cluster).Of(tenancy.Default)
	for filter, want := range map[string]string{"a/b": "exact", "a/c": "one", "a/+": "exact one", "a/#": "all exact one",
		"a/b/#": "all exact one", "b/#": "deep mqtt", "b/c/#": "deep", "c": "mqtt", "one": "mqtt one",
		"#": "all deep exact mqtt one"} {
		var got []string
		for _, topic := range table.Storing(filter) {
			got = append(got, topic.Name)
		}
		slices.Sort(got)
		if strings.Join(got, " ") != want {
			t.Errorf("%s is stored in %q, want %s", filter, got, want)
		}
	}
}
