package monitor

import (
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/load"
)

type fakeCounters struct{ in, out int64 }

func (c *fakeCounters) Traffic() (in, out int64) { return c.in, c.out }
func (c *fakeCounters) LocalBytes() int64        { return 700 }

func TestRateSurvivesLeaderChangeAndReopening(t *testing.T) {
	meters := []meter{{smoothing: load.Smoothing}, {smoothing: load.Smoothing}}
	open := []*fakeCounters{{}, {}}
	for round := range 60 {
		leader := round / 30
		if round == 45 {
			open[leader] = &fakeCounters{}
		}
		open[leader].in += 10_000
		open[leader].out += 30_000
		brokers := map[api.BrokerID]*load.Broker{}
		for i := range meters {
			r := meters[i].sample([]replica{{open[i], 7, i == leader}}, load.Interval)
			r.free = 300
			brokers[api.BrokerID(i)] = r.broker(time.Time{})
		}
		p := load.Merge(brokers, time.Time{}).Partitions[7]
		if p.RecentIn != 1000 || p.Stored != 700 || !p.Leads || brokers[0].DiskCapacity != 1000 ||
			round == 0 && p.BytesIn != 283 || round > 20 && ((p.BytesIn+5)/10 != 100 || (p.BytesOut+5)/10 != 300) {
			t.Fatalf("round %d: %+v", round, p)
		}
	}
	if meters[0].sample(nil, load.Interval); len(meters[0].averages) != 0 {
		t.Error("a closed replica is remembered")
	}
}

func replicasOf(broker int) (out []replica) {
	for i := range 3000 {
		out = append(out, replica{&fakeCounters{1 << 30, 1 << 30}, uint64(broker*1000+i) % 100_000, i < 1000})
	}
	return out
}

func BenchmarkSample(b *testing.B) {
	m, replicas := meter{smoothing: load.Smoothing}, replicasOf(0)
	for b.Loop() {
		m.sample(replicas, load.Interval)
	}
}

func BenchmarkMerge(b *testing.B) {
	var reports []*report
	for i := range 100 {
		reports = append(reports, (&meter{smoothing: load.Smoothing}).sample(replicasOf(i), load.Interval))
	}
	for b.Loop() {
		brokers := map[api.BrokerID]*load.Broker{}
		for i, r := range reports {
			brokers[api.BrokerID(i)] = r.broker(time.Time{})
		}
		load.Merge(brokers, time.Time{})
	}
}
