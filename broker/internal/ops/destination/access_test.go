package destination

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestDelayQueuesAreGuarded(t *testing.T) {
	for _, vhost := range []string{"/", "shop", "a.b/é"} {
		topic := Name{vhost, DelayQueue}.Topic()
		for op, want := range map[api.Operation]Scope{
			api.OpWrite: Reserved, api.OpCreate: Reserved, api.OpAlterConfigs: Reserved, api.OpRead: EveryQueue,
		} {
			if a, ok := Behind(op, topic); !ok || a.Scope != want || a.Name.VHost != vhost {
				t.Errorf("operation %v on %s needs %+v (%t)", op, topic, a, ok)
			}
		}
		if name, ok := SchedulerOf(Name{vhost, "own." + DelayQueue}.Topic()); ok {
			t.Errorf("an ordinary queue counts as %v", name)
		}
	}
}
