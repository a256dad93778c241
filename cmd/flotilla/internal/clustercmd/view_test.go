package clustercmd

import (
	"bytes"
	"testing"
)

// TestTopFits: what stands first stays on a small terminal, and all of a large one is used.
func TestTopFits(t *testing.T) {
	for _, c := range []struct{ height, topics, groups, wantTopics, wantGroups int }{
		{24, 10, 10, 5, 6}, {24, 10, 2, 9, 2}, {24, 1, 10, 1, 10}, {60, 10, 10, 10, 10}, {3, 10, 10, 1, 1},
	} {
		top := &TopJSON{Cluster: &ClusterJSON{Brokers: make([]brokerJSON, 3)}, Brokers: make([]TopBroker, 3),
			Topics: make([]TopTopic, c.topics), Groups: make([]TopGroup, c.groups)}
		top.fit(c.height)
		if len(top.Topics) != c.wantTopics || len(top.Groups) != c.wantGroups {
			t.Errorf("%+v: %d topics, %d groups", c, len(top.Topics), len(top.Groups))
		}
		var page bytes.Buffer
		top.Write(&page)
		lines := bytes.Count(page.Bytes(), []byte("\n"))
		if c.height >= 24 && lines >= c.height {
			t.Errorf("%+v: %d lines", c, lines)
		}
		if n := bytes.Count(screenful(page.Bytes(), c.height), []byte("\n")); n != min(lines, c.height-1) {
			t.Errorf("%+v: %d of %d lines are shown", c, n, lines)
		}
	}
}

func TestHealthy(t *testing.T) {
	well := ClusterJSON{Controller: 1, Brokers: []brokerJSON{{State: "alive"}, {State: "drained"}}}
	if !well.Healthy() {
		t.Error("a sound cluster is not healthy")
	}
	for name, sick := range map[string]ClusterJSON{
		"no controller": {Controller: -1},
		"failed broker": {Controller: 1, Brokers: []brokerJSON{{State: "failed"}}},
		"left broker":   {Controller: 1, Brokers: []brokerJSON{{State: "left"}}},
		"problem":       {Controller: 1, Problems: []PartitionIssue{{}}},
	} {
		if sick.Healthy() {
			t.Errorf("%s: healthy", name)
		}
	}
}
