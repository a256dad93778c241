package sim

import (
	"math/rand/v2"
	"time"
)

// sickScenarios have each lasting fault of a disk, and each shape of failed links among three brokers that leaves a
// majority. Some strike the controller (a) and some another broker.
var sickScenarios = []Plan{
	withOwners(withClientIDs(sickPlan("hanging-disk", Step{Fault: "hanging-disk", What: "a"}))),
	sickPlan("one-slow-disk", Step{Fault: "one-slow-disk", What: "b", Amount: 100}),
	sickPlan("all-slow-disks", Step{Fault: "all-slow-disks", Amount: 100, For: slowDiskLimit}),
	sickPlan("sync-errors", Step{Fault: "sync-errors", What: "a"}),
	sickPlan("slow-links", Step{Fault: "slow-links", What: "a", Amount: 50}),
	withOwners(sickPlan("link-to-controller", Step{Fault: "cut-links", What: "a>b b>a"})),
	sickPlan("one-way-link", Step{Fault: "blocked-links", What: "b>c"}),
	withOwners(sickPlan("cannot-send", Step{Fault: "cut-links", What: "a>b a>c"})),
	sickPlan("cannot-receive", Step{Fault: "cut-links", What: "a>b c>b"}),
	sickPlan("two-one-way-links", Step{Fault: "cut-links", What: "a>b c>a"}),
	sickPlan("receives-from-one", Step{Fault: "cut-links", What: "a>b b>a b>c"}),
	sickPlan("sends-to-one", Step{Fault: "cut-links", What: "a>b b>a c>a"}),
	sickPlan("cut-off", Step{Fault: "cut-links", What: "a>b b>a b>c c>b"}),
	sickPlan("disk-pause", Step{Fault: "disk-pause", What: "a"}),
	sickPlan("network-pause", Step{Fault: "network-pause", What: "a>b b>a a>c c>a b>c c>b"}),
	ownersPlan("owners-cut-off", 25*second, Step{Fault: "links-pause", What: linksOf(3, 1)}),
	ownersPlan("owners-crash", 6*second, Step{Fault: "crash", What: "b"}),
}

// ownersPlan makes a plan in which everything exclusive must get a new owner in time.
func ownersPlan(name string, within time.Duration, s Step) Plan {
	p := withOwners(sickPlan(name, s))
	p.FewProbers, p.OwnedWithin = true, within
	p.MustCheck = append(p.MustCheck, checkedOwners)
	return p
}

// sickPlan makes a plan with Sick. A fault lasts until all its checks have passed, and at least for Step.For.
func sickPlan(name string, steps ...Step) Plan {
	for i := range steps {
		steps[i].For = max(steps[i].For, 8*second)
	}
	return Plan{Name: name, Founders: 3, Sick: true, Pace: 2 * second, SyncMs: [2]int{1, 2}, Absent: allWork,
		Steps: steps, MustCheck: []string{checkedReturns}}
}

func withOwners(p Plan) Plan {
	p.Owners = true
	return p
}

func withClientIDs(p Plan) Plan {
	p.ClientIDs = true
	return p
}

// linksPlan has one of linkCombinations. The seeds from 1 on first cut each of them, and then block each.
func linksPlan(seed uint64) Plan {
	all := linkCombinations()
	n := uint64(len(all))
	fault := []string{"cut-links", "blocked-links"}[(seed-1)/n%2]
	p := sickPlan("links", Step{Fault: fault, What: all[(seed-1)%n].String()})
	p.Seed = seed
	return p
}

// randomSickPlan has one or two lasting faults among three or five brokers, and workloads that check safety.
func randomSickPlan(seed uint64) Plan {
	rng := rand.New(rand.NewPCG(seed, 0x51c4))
	brokers := oneOf(rng, 3, 3, 5)
	steps := make([]Step, oneOf(rng, 1, 1, 2))
	for i := range steps {
		steps[i] = randomSickStep(rng, brokers)
	}
	p := sickPlan("sick", steps...)
	p.Seed, p.Founders, p.Absent = seed, brokers, Work(rng.IntN(allWork+1))
	p.Pace = oneOf(rng, 250*milli, 500*milli)
	p.Copies, p.Jobs = seed%3 == 0, seed%3 == 1
	return p
}

func randomSickStep(rng *rand.Rand, brokers int) Step {
	s := Step{For: time.Duration(float64(90*second) * rng.Float64() * rng.Float64()).Round(milli)}
	if rng.IntN(2) == 0 {
		s.Fault, s.What = oneOf(rng, "cut-links", "blocked-links"), randomLinks(rng, brokers).String()
		return s
	}
	s.Fault = oneOf(rng, "hanging-disk", "hanging-disk", "hanging-disk", "one-slow-disk", "all-slow-disks",
		"sync-errors", "write-errors")
	s.What = string(rune('a' + rng.IntN(brokers)))
	switch s.Fault {
	case "one-slow-disk":
		s.Amount = 100 + rng.IntN(200)
	case "all-slow-disks":
		s.What, s.Amount = "", 50+rng.IntN(100)
	}
	return s
}

func randomLinks(rng *rand.Rand, brokers int) linkGraph {
	g := linkGraph{brokers: brokers}
	for range 1 + rng.IntN(brokers) {
		ends := rng.Perm(brokers)
		g.failed = append(g.failed, [2]int{ends[0], ends[1]})
		if rng.IntN(2) == 0 {
			g.failed = append(g.failed, [2]int{ends[1], ends[0]})
		}
	}
	return g
}
