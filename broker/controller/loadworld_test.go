package controller

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/load"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

const (
	mib = 1 << 20
	gib = 1 << 30
)

// loadWorld runs a balancer with the default settings against modelled load. Moves take no time.
type loadWorld struct {
	*world
	r        *rand.Rand
	balancer *balancer
	backlog  backlog
	in       []float64 // bytes per second by partition; consumers read twice as much
	size     []int64
	capacity map[api.BrokerID]int64
	// shape multiplies in. noise is the share by which each sample varies.
	shape  func(partition int) float64
	noise  float64
	tamper func(*observation)

	moves, reversals int
	reasons          map[string]int
	left             map[string]bool // roles in partitions that brokers have given up
	movedAt          map[int32]time.Time
}

func newLoadWorld(t testing.TB, r *rand.Rand, brokers, racks, partitions int, rf int16) *loadWorld {
	w := &loadWorld{world: newWorld(t), r: r, balancer: newBalancer(), in: make([]float64, partitions),
		size: make([]int64, partitions), capacity: map[api.BrokerID]int64{}, shape: func(int) float64 { return 1 },
		tamper: func(*observation) {}, reasons: map[string]int{}, left: map[string]bool{},
		movedAt: map[int32]time.Time{}}
	w.limits.MaxBuilding = 2
	for id := range api.BrokerID(brokers) {
		w.broker(id, fmt.Sprint("r", int(id)%racks))
		w.capacity[id] = 1000 * gib
	}
	if err := w.create("t", int32(partitions), rf); err != nil {
		t.Fatal(err)
	}
	w.run()
	w.settle()
	return w
}

// skew gives the partitions that a broker leads about eight times the traffic of the others.
func (w *loadWorld) skew(id api.BrokerID) {
	w.each(func(p *metadata.Partition) {
		w.in[p.Partition] = (0.5 + w.r.Float64()) * mib
		if p.Leader == id {
			w.in[p.Partition] *= 8
		}
	})
}

func (w *loadWorld) sample(noise float64) *load.Cluster {
	c := &load.Cluster{At: w.now, Brokers: map[api.BrokerID]*load.Broker{},
		Partitions: make(map[uint64]load.Partition, len(w.in))}
	for id, capacity := range w.capacity {
		c.Brokers[id] = &load.Broker{DiskCapacity: capacity, Measured: time.Hour, At: w.now}
	}
	for i, p := range w.s.Topic("t").Partitions {
		in := int64(w.in[i] * w.shape(i) * (1 + noise*(2*w.r.Float64()-1)))
		c.Partitions[uint64(p.Group)] = load.Partition{BytesIn: in, BytesOut: 2 * in, Stored: w.size[i]}
	}
	return c
}

// imbalance returns the busiest broker's traffic over the average, and the potential.
func (w *loadWorld) imbalance() (ratio, squares float64) {
	var most, sum float64
	for _, u := range usageOf(w.s, w.sample(0)) {
		traffic := float64(u.BytesIn + u.BytesOut)
		most, sum, squares = max(most, traffic), sum+traffic, squares+traffic*traffic
	}
	return most * float64(len(w.capacity)) / sum, squares
}

// pass lets time go by, and returns the number of moves in it.
func (w *loadWorld) pass(d time.Duration) int {
	before := w.moves
	for range d / load.MaxAge {
		w.now = w.now.Add(load.MaxAge)
		o := observation{View: w.view(), sample: w.sample(w.noise), limits: w.limits}
		o.idle = w.backlog.idle(o.View, o.limits)
		w.tamper(&o)
		usage, moves := w.balancer.observe(o)
		w.usage = map[api.BrokerID]Usage{}
		for id, u := range usage {
			w.usage[id] = *u
		}
		if len(moves) > 0 {
			w.carryOut(moves)
		}
	}
	return w.moves - before
}

// carryOut makes moves, and checks what must hold for all of them.
func (w *loadWorld) carryOut(moves []loadMove) {
	building, copies := map[api.BrokerID]int{}, 0
	for _, m := range moves {
		old := w.s.Find(m.change.TP)
		if old.ByHand || w.now.Sub(w.movedAt[old.Partition]) < w.s.LoadBalance().Window {
			w.t.Fatalf("%s was placed by hand or has just moved", old)
		}
		w.apply(Plan{Changes: []metadata.ReplicaChange{m.change}})
		w.arrive(w.s.Find(m.change.TP))
		w.count(m.reason, old, w.s.Find(m.change.TP))
		for _, r := range m.change.Replicas {
			if r.ServerID != "" {
				continue
			}
			building[r.Broker]++
			if copies++; copies > w.limits.MaxMoving || building[r.Broker] > w.limits.MaxBuilding || w.full[r.Broker] {
				w.t.Fatalf("builds %v, full %v", building, w.full)
			}
		}
	}
	w.check()
	w.checkRacks()
}

// count notes a move. It is a reversal if a broker gets back a replica or a leadership that it once gave up.
func (w *loadWorld) count(reason string, old, next *metadata.Partition) {
	roles := func(p *metadata.Partition) []string {
		out := []string{fmt.Sprint(p, " led by ", p.Leader)}
		for _, r := range p.Replicas {
			out = append(out, fmt.Sprint(p, " on ", r.Broker))
		}
		return out
	}
	if slices.ContainsFunc(roles(next), func(role string) bool { return w.left[role] }) {
		w.reversals++
	}
	for _, role := range slices.Concat(roles(old), roles(next)) {
		w.left[role] = !slices.Contains(roles(next), role)
	}
	w.moves++
	w.reasons[reason]++
	w.movedAt[old.Partition] = w.now
}
