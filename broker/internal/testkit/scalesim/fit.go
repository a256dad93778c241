package scalesim

import (
	"time"

	"github.com/hashicorp/go-hclog"
)

// Simulate repeats a real run in the simulation. It uses only the run's size and hardware.
func Simulate(of Run, costs Costs) Run {
	loopback := Hardware{Cores: of.Cores, OneMachine: true, Sync: of.Sync, Latency: quantum / 2, BytesPerSecond: 2e9}
	c := New(of.Brokers, loopback, costs, hclog.NewNullLogger())
	defer c.Close()
	fill := func(total int) {
		for c.topics*topicPartitions < total {
			c.CreateTopic(topicPartitions)
		}
	}
	wait := func() { time.Sleep(time.Second) }
	r := Run{Size: of.Size, IdleBytes: costs.memory(of.Size)}
	fill(sparsePartitions)
	r.Changes = c.Measure(func() {
		for range changes {
			c.Change()
		}
	}).Usage
	r.Create = c.Measure(func() { fill(of.Partitions) }).Usage
	wait()
	r.Idle = c.Measure(wait).Usage
	r.Kill = c.Measure(func() { c.LoseBroker(false) }).Usage
	c.KillAll()
	r.Restart = c.Measure(c.Restart).Usage
	wait()
	r.Zone = c.Measure(c.LoseZone).Usage
	return r
}

// cores is the mean number of busy cores.
func (u Usage) cores() float64 { return float64(u.CPU) / float64(u.Time) }

// Fit derives costs from the processor time and memory of two real runs, the second with more brokers. No duration of
// an event is fitted. Like Simulate, it must run in a synctest bubble.
func Fit(small, large Run) Costs {
	c := Costs{Measured: 1, Start: (small.Start.CPU + large.Start.CPU) / time.Duration(small.Brokers+large.Brokers)}
	broker, peer, replica := fitIdle(small, large, func(r Run) (sparse, full float64) {
		each := float64(time.Second) / float64(r.Brokers)
		return r.Sparse.cores() * each, r.Idle.cores() * each
	})
	c.IdleBroker, c.IdlePeer, c.IdleReplica = time.Duration(broker), time.Duration(peer), time.Duration(replica)
	c.BrokerBytes, c.PeerBytes, c.ReplicaBytes = fitIdle(small, large, func(r Run) (sparse, full float64) {
		return float64(r.SparseBytes), float64(r.IdleBytes)
	})
	// Each other cost is the processor time that the simulation lacks in one event, per unit of work. Events also
	// contain the costs before theirs, so each pass adds one stage, and the last pass corrects them all.
	type term struct {
		cost  *time.Duration
		stage int
		event func(Run) (u Usage, units int)
	}
	terms := []term{
		{&c.LogWrite, 0, func(r Run) (Usage, int) { return r.Changes, changes * r.Brokers }},
		{&c.Election, 1, func(r Run) (Usage, int) { return r.Kill, r.Partitions / r.Brokers }},
		{&c.Create, 2, func(r Run) (Usage, int) { return r.Create, replicationFactor * (r.Partitions - sparsePartitions) }},
		{&c.Open, 2, func(r Run) (Usage, int) { return r.Restart, replicationFactor * r.Partitions }},
	}
	for pass := range 4 {
		pairs := [][2]Run{{small, Simulate(small, c)}, {large, Simulate(large, c)}}
		for _, t := range terms {
			var lacking, units time.Duration
			for _, p := range pairs {
				measured, n := t.event(p[0])
				simulated, _ := t.event(p[1])
				lacking, units = lacking+measured.CPU-simulated.CPU, units+time.Duration(n)
			}
			if pass >= t.stage {
				*t.cost = max(0, *t.cost+lacking/units)
			}
		}
	}
	return c
}

// fitIdle splits what an idle broker uses into a constant, a part per peer and a part per replica.
func fitIdle(small, large Run, use func(Run) (sparse, full float64)) (broker, peer, replica int64) {
	var added, replicas float64
	for _, r := range []Run{small, large} {
		sparse, full := use(r)
		added += (full - sparse) * float64(r.Brokers)
		replicas += float64(replicationFactor * (r.Partitions - sparsePartitions))
	}
	perReplica := added / replicas
	empty := func(r Run) float64 {
		sparse, _ := use(r)
		return sparse - perReplica*replicationFactor*sparsePartitions/float64(r.Brokers)
	}
	perPeer := max(0, (empty(large)-empty(small))/(large.peers()-small.peers()))
	return int64(max(0, empty(small)-perPeer*small.peers())), int64(perPeer), int64(perReplica)
}
