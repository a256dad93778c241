package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// Pair makes a plan with Sick one run of a pair.
type Pair struct {
	// Control switches auto.set.aside.enable off.
	Control bool
	// Repeats is the outcome of the pair's first run. It is nil in that run.
	Repeats *Outcome
}

// pairScenarios are faults that matter mostly in a pair.
var pairScenarios = []Plan{
	pairPlan("all-disks-pause", 3, Step{Fault: "disk-pause", What: "abc", For: 6 * second}),
	pairPlan("links-pause", 3, Step{Fault: "links-pause", What: linksOf(3, 1), For: 7 * second}),
	pairPlan("network-outage", 3, Step{Fault: "links-pause", What: linksOf(3, 0, 1), For: 17 * second}),
	pairPlan("long-hanging-disk", 3, Step{Fault: "hanging-disk", What: "b", For: 25 * second}),
	pairPlan("lost-connection", 3, Step{Fault: "lost-connection", What: "a>b", For: 20 * second}),
	pairPlan("lost-quiet-connection", 3, Step{Fault: "lost-connection", What: "b>c", Amount: 2, For: 20 * second}),
	pairPlan("packet-loss", 3, Step{Fault: "packet-loss", What: "c", Amount: 45, For: time.Minute}),
	pairPlan("starved-cpu", 3, Step{Fault: "starved-cpu", What: "b", Amount: 3000, For: 40 * second}),
	pairPlan("stuck-read-then-crash", 3, Step{Fault: "stuck-read", What: "c", For: time.Minute,
		Then: &Step{At: 40 * second, Fault: "crash", What: "a"}}),
	pairPlan("stuck-sync-then-crash", 3, Step{Fault: "stuck-sync", What: "c", For: time.Minute,
		Then: &Step{At: 40 * second, Fault: "crash", What: "b"}}),
	pairPlan("cannot-be-called", 3, Step{Fault: "blocked-links", What: "a>c b>c c>b", For: 25 * second}),
	pairPlan("hanging-disk-then-power-loss", 3, Step{Fault: "hanging-disk", What: "c", For: 35 * second,
		Then: &Step{At: 11 * second, Fault: "power-loss", What: "a"}}),
	pairPlan("link-then-hanging-disk", 3, Step{Fault: "cut-links", What: "a>c", For: 28 * second,
		Then: &Step{At: 4 * second, Fault: "hanging-disk", What: "b"}}),
	pairPlan("half-without-power", 6, Step{Fault: "power-loss", What: "abc", For: 30 * second}),
}

// unlimited are faults during which the waits of clients have no limit.
var unlimited = []string{"disk-pause", "network-pause", "links-pause", "packet-loss", "starved-cpu", "stuck-read",
	"stuck-sync", "power-loss"}

func pairPlan(name string, brokers int, s Step) Plan {
	p := sickPlan(name)
	p.Founders = brokers
	p.Steps = []Step{s}
	p.FewProbers = s.Then != nil || slices.Contains(unlimited, s.Fault)
	return p
}

// linksOf names all links from and to the brokers with some roles.
func linksOf(brokers int, roles ...int) string {
	g := linkGraph{brokers: brokers}
	for _, role := range roles {
		for other := range brokers {
			if other != role {
				g.failed = append(g.failed, [2]int{role, other}, [2]int{other, role})
			}
		}
	}
	return g.String()
}

// randomPairPlan has a lasting fault, a short one, a partial one, two together, or the loss of half the cluster.
func randomPairPlan(seed uint64) Plan {
	rng := rand.New(rand.NewPCG(seed, 0x9a12))
	brokers := oneOf(rng, 3, 3, 3, 3, 5)
	var s Step
	switch kind := rng.IntN(20); {
	case kind < 4:
		s = randomSickStep(rng, brokers)
		s.For = max(s.For, 8*second)
	case kind < 8:
		s = randomShortStep(rng, brokers)
	case kind < 14:
		s = randomPartialStep(rng, rng.Perm(brokers))
	case kind < 19:
		s = randomTwoFaults(rng, rng.Perm(brokers))
	default:
		brokers = 6
		s = Step{Fault: "power-loss", What: roleNames(rng.Perm(5)[:3]...), For: someSeconds(rng, 15, 40)}
	}
	p := pairPlan("pairs", brokers, s)
	p.Seed = seed
	return p
}

func someSeconds(rng *rand.Rand, least, most int) time.Duration {
	return time.Duration(least+rng.IntN(most-least+1)) * second
}

func roleNames(roles ...int) (names string) {
	for _, role := range roles {
		names += string(rune('a' + role))
	}
	return names
}

func randomShortStep(rng *rand.Rand, brokers int) Step {
	all := rng.Perm(brokers)
	s := oneOf(rng,
		Step{Fault: "disk-pause", What: roleNames(all[0])},
		Step{Fault: "disk-pause", What: roleNames(all...)},
		Step{Fault: "network-pause", What: linksOf(brokers, all...)},
		Step{Fault: "links-pause", What: linksOf(brokers, all[0])},
		Step{Fault: "links-pause", What: randomLinks(rng, brokers).String()})
	s.For = someSeconds(rng, 2, 8)
	return s
}

// randomPartialStep strikes the first of the roles.
func randomPartialStep(rng *rand.Rand, roles []int) Step {
	victim, lasts := roleNames(roles[0]), someSeconds(rng, 10, 45)
	outbound := victim + ">" + roleNames(roles[1])
	return oneOf(rng,
		Step{Fault: "lost-connection", What: outbound, Amount: rng.IntN(6), For: lasts},
		Step{Fault: "packet-loss", What: victim, Amount: 5 + rng.IntN(56), For: lasts},
		Step{Fault: "starved-cpu", What: victim, Amount: 100 + rng.IntN(4000), For: lasts},
		Step{Fault: oneOf(rng, "stuck-read", "stuck-sync"), What: victim, For: someSeconds(rng, 30, 45)})
}

// randomTwoFaults strikes the first of the roles, and later also the last.
func randomTwoFaults(rng *rand.Rand, roles []int) Step {
	victim, other, lasts := roleNames(roles[0]), roles[len(roles)-1], someSeconds(rng, 2, 20)
	s := randomPartialStep(rng, roles)
	s = oneOf(rng, s, s, s,
		Step{Fault: "hanging-disk", What: victim, For: lasts},
		Step{Fault: "one-slow-disk", What: victim, Amount: 100, For: lasts},
		Step{Fault: "cut-links", What: fmt.Sprint(victim, ">", roleNames(roles[1])), For: lasts})
	then := Step{Fault: oneOf(rng, "crash", "power-loss", "hanging-disk"), What: roleNames(other)}
	then = oneOf(rng, then, then, then, Step{Fault: "cut-links", What: linksOf(len(roles), other)})
	then.At = s.For
	s.Then = &then
	s.For += someSeconds(rng, 15, 25)
	return s
}
