package controller

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/load"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/scripts/seed"
)

func TestSteadyLoadSettles(t *testing.T) {
	r := seed.Rand(t)
	for range 5 {
		brokers := 3 * (1 + r.IntN(3))
		w := newLoadWorld(t, r, brokers, 1+2*r.IntN(2), 12*brokers+r.IntN(5), int16(1+r.IntN(3)))
		w.skew(0)
		for range 240 {
			_, before := w.imbalance()
			moves := w.pass(load.MaxAge)
			if _, after := w.imbalance(); moves > 0 && after >= before {
				t.Fatalf("the potential went from %g to %g", before, after)
			}
		}
		w.pass(5 * time.Hour)
		if ratio, _ := w.imbalance(); ratio > 1.3 || w.pass(time.Hour) > 0 {
			t.Errorf("%d brokers: imbalance %.2f after %d moves", brokers, ratio, w.moves)
		}
		if plan := PlanRebalance(w.view()); len(plan.Moves)+plan.LeaderTransfers > 0 {
			t.Errorf("a rebalance would undo it: %+v", plan)
		}
	}
}

// wave has the partitions of broker 0 and those of broker 1 take turns in being busy.
func (w *loadWorld) wave(period time.Duration) {
	w.skew(api.NoBroker)
	parts, start := w.s.Topic("t").Partitions, w.now
	w.shape = func(i int) float64 {
		if parts[i].Leader > 1 {
			return 1
		}
		return 4.5 + 3.5*math.Cos(math.Pi*(2*float64(w.now.Sub(start))/float64(period)+float64(parts[i].Leader)))
	}
}

func (w *loadWorld) failOverEvery(d time.Duration) {
	w.tamper = func(*observation) {
		if w.balancer.history.observed >= d {
			w.balancer = newBalancer()
		}
	}
}

var patterns = []struct {
	name  string
	begin func(*loadWorld)
}{
	{"skewed", func(w *loadWorld) { w.skew(0) }},
	{"period-10m", func(w *loadWorld) { w.wave(10 * time.Minute) }},
	{"period-2h", func(w *loadWorld) { w.wave(2 * time.Hour) }},
	{"skewed-failovers", func(w *loadWorld) { w.skew(0); w.failOverEvery(45 * time.Minute) }},
	{"period-2h-failovers", func(w *loadWorld) { w.wave(2 * time.Hour); w.failOverEvery(45 * time.Minute) }},
	{"period-24h", func(w *loadWorld) { w.wave(24 * time.Hour) }},
}

func TestNoisyAndPeriodicLoadSettles(t *testing.T) {
	for _, pattern := range patterns[:len(patterns)-1] {
		t.Run(pattern.name, func(t *testing.T) {
			w := newLoadWorld(t, seed.Rand(t), 6, 3, 72, 3)
			w.noise = 0.5
			pattern.begin(w)
			early, late := w.pass(8*time.Hour), w.pass(8*time.Hour)
			// Noise can lift a broker that is just below the threshold over it, once and at any time.
			if early == 0 || early+late > len(w.in)*2/3 || late > 0 && pattern.name != "skewed" || w.reversals > 4 {
				t.Errorf("%d moves, then %d; %d reversals", early, late, w.reversals)
			}
		})
	}
}

func TestShiftingLoadIsFollowed(t *testing.T) {
	w := newLoadWorld(t, seed.Rand(t), 6, 3, 72, 3)
	w.noise = 0.3
	for id := range api.BrokerID(3) {
		w.skew(id)
		clear(w.left)
		w.reversals = 0
		moves := w.pass(12 * time.Hour)
		if ratio, _ := w.imbalance(); ratio > 1.4 || moves > len(w.in) || w.reversals > moves/4 {
			t.Errorf("shift %d: imbalance %.2f after %d moves, %d reversals", id, ratio, moves, w.reversals)
		}
	}
}

func TestDominantPartitionStays(t *testing.T) {
	r := seed.Rand(t)
	for _, rf := range []int16{1, 3} {
		w := newLoadWorld(t, r, 5, 1, 30, rf)
		w.skew(api.NoBroker)
		w.in[7], w.noise = 100*mib, 0.5
		if w.pass(4 * time.Hour); !w.movedAt[7].IsZero() || w.reversals > 0 {
			t.Errorf("moved %v, %d reversals", w.movedAt, w.reversals)
		}
	}
}

func TestLeadersMoveFirst(t *testing.T) {
	w := newLoadWorld(t, seed.Rand(t), 6, 1, 72, 3)
	w.skew(0)
	if w.pass(30*time.Minute) > 0 || w.pass(time.Minute) == 0 || w.reasons[LeaderForTraffic] != w.moves {
		t.Errorf("moves after the first window: %v", w.reasons)
	}
}

func TestFixedLeadersStay(t *testing.T) {
	w := newLoadWorld(t, seed.Rand(t), 6, 1, 72, 3)
	w.each(func(p *metadata.Partition) { w.in[p.Partition] = float64(lastIf(holds(p, 0)) * 8 * mib) })
	w.tamper = func(o *observation) { o.fixedLeaders = true }
	before := w.snapshot()
	if w.pass(time.Hour) == 0 {
		t.Error("no follower moved")
	}
	for name, brokers := range w.snapshot() {
		if brokers[0] != before[name][0] {
			t.Errorf("%s went from %v to %v", name, before[name], brokers)
		}
	}
}

func TestNothingMoves(t *testing.T) {
	tamper := func(f func(map[api.BrokerID]*load.Broker)) func(*loadWorld) {
		return func(w *loadWorld) { w.tamper = func(o *observation) { f(o.sample.Brokers) } }
	}
	for name, prepare := range map[string]func(*loadWorld){
		"light load": func(w *loadWorld) { w.shape = func(int) float64 { return 0.01 } },
		"a burst": func(w *loadWorld) {
			w.shape = func(int) float64 { return float64(lastIf(w.now.Minute() == 30)) / 10 }
		},
		"turned off": func(w *loadWorld) {
			w.do(&metadata.AlterBroker{Broker: api.NoBroker, Set: map[string]string{metadata.LoadBalance: "false"}})
		},
		"a broker away":      func(w *loadWorld) { w.kill(3) },
		"a drain":            func(w *loadWorld) { w.do(&metadata.SetDraining{ID: 3, Draining: true}) },
		"a rebalance":        func(w *loadWorld) { w.do(&metadata.SetRebalance{On: true}) },
		"full disks":         func(w *loadWorld) { w.full = w.alive },
		"frequent failovers": func(w *loadWorld) { w.failOverEvery(20 * time.Minute) },
		"a missing report":   tamper(func(b map[api.BrokerID]*load.Broker) { delete(b, 3) }),
		"a stale report":     tamper(func(b map[api.BrokerID]*load.Broker) { b[3].At = b[3].At.Add(-time.Minute) }),
		"a restart":          tamper(func(b map[api.BrokerID]*load.Broker) { b[3].Measured = time.Second }),
		"placed by hand":     func(w *loadWorld) { w.each(func(p *metadata.Partition) { p.ByHand = true }) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newLoadWorld(t, seed.Rand(t), 4, 1, 24, 3)
			w.skew(0)
			if prepare(w); w.pass(time.Hour) > 0 {
				t.Errorf("moves: %v", w.reasons)
			}
		})
	}
}

func TestSmallDiskIsRelieved(t *testing.T) {
	r := seed.Rand(t)
	for _, variation := range []int64{1, 16 * gib} {
		w := newLoadWorld(t, r, 6, 3, 48, 3)
		w.skew(3) // traffic would send replicas back to the small disk, which is in the same rack
		for i := range w.size {
			w.size[i] = 10*gib - variation/2 + r.Int64N(variation)
		}
		w.capacity[0] = usageOf(w.s, w.sample(0))[0].DiskUsed * 10 / 9
		w.pass(20 * time.Minute)
		relieved := w.moves
		w.pass(4 * time.Hour)
		if u := w.usage[0]; u.DiskUsed > u.DiskCapacity*6/10 || w.reasons[ReplicaForDisk] != relieved {
			t.Errorf("%+v after %v", u, w.reasons)
		}
		if moves := PlanRebalance(w.view()).Moves; len(moves) > 2 {
			t.Errorf("a rebalance would fill the disk again: %v", moves)
		}
	}
}

func TestPlacementAvoidsLoadedBrokers(t *testing.T) {
	w := newLoadWorld(t, seed.Rand(t), 5, 1, 30, 1)
	w.skew(0)
	w.each(func(p *metadata.Partition) { w.size[p.Partition] = int64(lastIf(holds(p, 1))) * 140 * gib })
	w.pass(time.Minute)
	for _, c := range []struct {
		partitions int32
		rf         int16
		want       string
	}{{1, 3, "[2 3 4]"}, {8, 3, "[0 2 3 4]"}, {1, 5, "[0 1 2 3 4]"}} {
		lists, err := Place(w.view(), nil, c.partitions, c.rf)
		used := slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
		if err != nil || fmt.Sprint(used) != c.want || lists[0][0] == 0 {
			t.Errorf("%+v: %v, %v", c, lists, err)
		}
	}
}

// BenchmarkBalance reports what four simulated days of each pattern do to 12 brokers with 240 partitions.
func BenchmarkBalance(b *testing.B) {
	for _, pattern := range patterns {
		b.Run(pattern.name, func(b *testing.B) {
			for b.Loop() {
				w := newLoadWorld(b, rand.New(rand.NewPCG(1, 1)), 12, 3, 240, 3)
				w.noise = 0.5
				pattern.begin(w)
				before, _ := w.imbalance()
				b.ReportMetric(float64(w.pass(48*time.Hour)), "early-moves")
				b.ReportMetric(float64(w.pass(48*time.Hour)), "late-moves")
				after, _ := w.imbalance()
				b.ReportMetric(before, "before")
				b.ReportMetric(after, "after")
				b.ReportMetric(float64(w.moves-w.reasons[LeaderForTraffic]), "copies")
				b.ReportMetric(float64(w.reversals), "reversals")
			}
		})
	}
}

// BenchmarkSample measures one sample of 100,000 active partitions, without and with a search for moves.
func BenchmarkSample(b *testing.B) {
	w, _ := largeWorld(b, 100, 100_000)
	sample := &load.Cluster{Brokers: map[api.BrokerID]*load.Broker{}, Partitions: map[uint64]load.Partition{}}
	w.each(func(p *metadata.Partition) {
		sample.Partitions[uint64(p.Group)] = load.Partition{BytesIn: int64(1+7*lastIf(p.Leader < 10)) << 14}
	})
	w.do(&metadata.AlterBroker{Broker: api.NoBroker, Set: map[string]string{metadata.LoadBalanceWindow: "1000"}})
	balancer := newBalancer()
	observe := func(search bool) {
		w.now = w.now.Add(load.Interval)
		sample.At = w.now
		for id := range w.alive {
			sample.Brokers[id] = &load.Broker{Measured: time.Hour, At: w.now}
		}
		_, moves := balancer.observe(observation{View: w.view(), sample: sample, limits: w.limits, idle: search})
		if search && len(moves) == 0 {
			b.Fatal("nothing moves")
		}
	}
	observe(false)
	observe(false)
	for _, search := range []bool{false, true} {
		b.Run(fmt.Sprint("search=", search), func(b *testing.B) {
			for b.Loop() {
				observe(search)
			}
		})
	}
}
