package metadata

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module/topicrules"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func TestOnlyNewClustersBridgeMQTTByDefault(t *testing.T) {
	const key = topicrules.MQTTBridgeSetting
	set := func(value string) Command {
		return &AlterBroker{Broker: api.NoBroker, Set: map[string]string{key: value}}
	}
	step := func(m *machine, c Command, want bool) {
		t.Helper()
		m.must(c)
		if got := m.state.Load().BridgesMQTT(); got != want {
			t.Fatalf("after %+v, BridgesMQTT = %v", c, got)
		}
	}
	restore := func(from *machine, want bool) {
		t.Helper()
		exported, err := from.state.Load().Export()
		if err != nil {
			t.Fatal(err)
		}
		m := newMachine(t)
		m.must(&InitCluster{ClusterID: "restored", Level: feature.MQTTCrossings, Restore: true})
		step(m, &RestoreCluster{Origin: Origin{Backup: "b"}, Metadata: exported}, want)
	}

	fresh := newMachine(t)
	step(fresh, &InitCluster{ClusterID: "new", Level: feature.MQTTCrossings}, true)
	restore(fresh, true)
	step(fresh, set("false"), false)
	step(fresh, &AlterBroker{Broker: api.NoBroker, Unset: []string{key}}, true)

	old := newMachine(t)
	step(old, &InitCluster{ClusterID: "old", Level: feature.MQTTCrossings - 1}, false)
	step(old, &RaiseLevel{To: feature.MQTTCrossings}, false)
	restore(old, false)
	step(old, set("true"), true)
}
