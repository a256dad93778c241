package pressure

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls/callstest"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/wake"
)

func TestCallsCarryEverything(t *testing.T) { callstest.Carry(t, methodReport) }

func FuzzCalls(f *testing.F) {
	f.Add([]byte{2, 1, 4, 1, 'a', 0, 3})
	f.Fuzz(func(t *testing.T, b []byte) { callstest.Read(t, methodReport, b) })
}

func newExchange() *Exchange {
	log := hclog.NewNullLogger()
	return &Exchange{reports: map[api.BrokerID]received{}, observe: func(string, queue.Pressure, queue.Pressure) {},
		pools: map[string]*queue.MemoryPool{"a": queue.NewMemoryPool(1000, log), "b": queue.NewMemoryPool(1000, log)}}
}

func TestAReportThrottlesOnlyWhatTheFollowerHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		on := func(topic string, a, b api.BrokerID) *metadata.Partition {
			return &metadata.Partition{Topic: topic, Replicas: []metadata.Replica{{Broker: a}, {Broker: b}}}
		}
		noisy := tenancy.NewKey("noisy").Prefix()
		led := slices.Values([]*metadata.Partition{on(noisy+"t", 1, 2), on(noisy+"apart", 1, 3), on("quiet", 1, 2)})
		followed := slices.Values([]*metadata.Partition{on(noisy+"t", 1, 2), on("quiet", 4, 2)})
		leader, follower := newExchange(), newExchange()
		expect := func(pool, topic string, want queue.Pressure) {
			t.Helper()
			leader.apply(led)
			if got := leader.pools[pool].Open(topic).Pressure(); got != want {
				t.Errorf("%q has level %d in pool %s, want %d", topic, got, pool, want)
			}
		}

		follower.pools["a"].Open(noisy + "t").Add(2001)
		r := report{Broker: 2, Levels: follower.ownLevels()}
		if got := recipients(r, followed); !slices.Equal(got, []api.BrokerID{1}) {
			t.Errorf("the report goes to %v", got)
		}
		_, _ = leader.receive(t.Context(), r)
		expect("a", noisy+"t", queue.BeyondDouble)
		expect("b", noisy+"t", queue.WithinShare)
		expect("a", noisy+"apart", queue.WithinShare)
		expect("a", "quiet", queue.WithinShare)
		if echo := leader.ownLevels(); echo != nil {
			t.Errorf("the leader reports %v", echo)
		}

		r.Levels[0].Pressure = 256
		_, _ = leader.receive(t.Context(), r)
		expect("a", noisy+"t", queue.Exhausted)
		wake.Pause(t.Context(), lifetime+interval)
		expect("a", noisy+"t", queue.WithinShare)
	})
}
