package brokercmd

import (
	"testing"

	metrics "github.com/hashicorp/go-metrics/compat"
)

func TestRaftMetricsCopyNoLabels(t *testing.T) {
	dropRaftLabels()
	key, labels := []string{"raft", "replication"}, []metrics.Label{{Name: "peer_id", Value: "2"}}
	if n := testing.AllocsPerRun(1000, func() { metrics.IncrCounterWithLabels(key, 1, labels) }); n > 0 {
		t.Errorf("a metric takes %v allocations", n)
	}
}
