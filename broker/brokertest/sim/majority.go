package sim

import (
	"math/rand/v2"
	"slices"
	"time"
)

// Keys in Result.Checked.
const (
	followerCommits = "commits ahead of a leader's disk"
	minorityPower   = "power failures while only a minority could sync"
)

// majorityStart is the time that a plan leaves for brokers to start while others do not answer.
const majorityStart = 4 * second

// majorityPower makes a leader's disk slow, and stalls the disks of Step.Amount other brokers. Then all brokers lose
// their power. The majority that has synced the least starts first and elects leaders, so an acknowledged record is
// lost if it was on one disk too few.
func majorityPower(r *run, s Step, n *Node, rng *rand.Rand) {
	others := slices.DeleteFunc(slices.Clone(r.c.Members()), func(o *Node) bool { return o == n })
	rng.Shuffle(len(others), func(i, k int) { others[i], others[k] = others[k], others[i] })
	all := append([]*Node{n}, others...)
	lag := s.For / 4
	before := commitsAhead(n)
	r.slow(n, 200)
	for _, o := range others[:min(s.Amount, len(others))] {
		o.Disk().Stall(time.Now().Add(lag + milli))
	}
	r.pause(lag)
	r.checked(followerCommits, max(commitsAhead(n)-before, 0))
	for _, o := range all {
		o.Kill(true)
	}
	r.slow(n, 0)
	majority := len(all)/2 + 1
	if 1+s.Amount >= majority {
		r.checked(minorityPower, 1)
	}
	r.startAll(all[:majority]...)
	r.pause(s.For - lag)
	r.startAll(all[majority:]...)
}

func commitsAhead(n *Node) int {
	b := n.Up()
	if b == nil {
		return 0
	}
	return int(b.Observe().FollowerCommits)
}

// anyMajority has a replica on each broker. Its leaders' followers are a majority by themselves, and then one too few.
func anyMajority(name string, brokers int) Plan {
	spare := brokers/2 - 1
	p := scenario(name, fast,
		Step{At: 300 * milli, Fault: "majority-power", Victim: "leader:0", For: 2 * second, Amount: spare},
		Step{At: 8 * second, Fault: "majority-power", Victim: "leader:1", For: 2 * second, Amount: spare + 1})
	p.Founders, p.Replicas, p.Absent = brokers, int32(brokers), groupWork|probeWork
	p.MustCheck = []string{followerCommits, minorityPower}
	p.Window += majorityStart
	p.Pace = 25 * milli
	return p
}

// anyMajorityWith is anyMajority with a workload that copies committed records to an object store.
func anyMajorityWith(name string, workload func(Plan) Plan) Plan {
	p := workload(anyMajority(name, 3))
	p.MustCheck = append(p.MustCheck, followerCommits, minorityPower)
	return p
}

// addMajorityPower ends a plan with majorityPower, and gives each founder a replica.
func (p *Plan) addMajorityPower(rng *rand.Rand) {
	step := Step{At: p.Window, Fault: "majority-power", Victim: "leader:0", Amount: rng.IntN(p.Founders/2 + 1),
		For: second + time.Duration(rng.IntN(2000))*milli}
	p.Steps = append(p.Steps, step)
	p.Window += step.For + majorityStart
	p.Replicas = int32(p.Founders)
}
