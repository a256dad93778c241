package pressure

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls/callstest"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/transport"
)

func TestCallsCarryEverything(t *testing.T) { callstest.Carry(t, methodReport) }

func FuzzCalls(f *testing.F) {
	callstest.Fuzz(f, callstest.TargetOf(methodReport))
}

func newExchange() *Exchange {
	log := hclog.NewNullLogger()
	return &Exchange{reports: map[api.BrokerID]received{}, observe: func(string, queue.Pressure, queue.Pressure) {},
		status: func(*metadata.Partition) partition.Status { return partition.Status{} },
		pools:  map[string]*queue.MemoryPool{"a": queue.NewMemoryPool(1000, log), "b": queue.NewMemoryPool(1000, log)}}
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

func TestAStalledFollowerThrottlesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		replicas := []metadata.Replica{{Broker: 1, ServerID: "1"}, {Broker: 2, ServerID: "2"}}
		var partitions []*metadata.Partition
		for i := range 3 { // the last one has another leader
			partitions = append(partitions, &metadata.Partition{Topic: "t", Group: transport.GroupID(i), Replicas: replicas})
		}
		committed, match := []uint64{5, 5}, []uint64{5, 5}
		leader := newExchange()
		leader.status = func(p *metadata.Partition) partition.Status {
			if p.Group == 2 {
				return partition.Status{}
			}
			return partition.Status{CommitIndex: committed[p.Group],
				Followers: []partition.Follower{{Server: raft.Server{ID: "2"}, Match: match[p.Group]}}}
		}
		expect := func(what string, d time.Duration, step func(), want queue.Pressure) {
			for range d / interval {
				step()
				_, _ = leader.receive(t.Context(), report{2, []level{{"a", "", uint16(queue.Exhausted)}}})
				leader.apply(slices.Values(partitions))
				wake.Pause(t.Context(), interval)
			}
			if got := leader.pools["a"].Open("t").Pressure(); got != want {
				t.Errorf("a follower that %s causes level %d, want %d", what, got, want)
			}
		}
		expect("is idle", time.Minute, func() {}, queue.Exhausted)
		expect("has just fallen behind", stalledAfter, func() { committed[0] += 100 }, queue.Exhausted)
		expect("has stalled", interval, func() {}, queue.WithinShare)
		expect("resumes", interval, func() { match[0]++ }, queue.Exhausted)
		expect("catches up slowly", time.Minute, func() { match[0]++ }, queue.Exhausted)
		expect("advances in another partition", time.Minute, func() { match[1]++ }, queue.Exhausted)
		expect("has stalled again", stalledAfter, func() {}, queue.WithinShare)
	})
}
