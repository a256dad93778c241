package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// The longest waits of a client, and the time until a slow disk no longer matters.
const (
	sickBrokerLimit = 10 * second
	failedLinkLimit = 15 * second
	slowDiskLimit   = 30 * second
)

// sicknesses are the faults of plans with Sick. Step.What names the victim by its role, such as "b", or the links that
// fail, such as "a>b b>a".
var sicknesses = map[string]func(r *run, s Step, roles []*Node) sickness{
	"hanging-disk":   hangingDisk,
	"one-slow-disk":  oneSlowDisk,
	"all-slow-disks": allSlowDisks,
	"sync-errors":    failingDisk(vfs.OpSync, vfs.OpSyncDir),
	"write-errors":   failingDisk(vfs.OpWrite, vfs.OpCreate, vfs.OpPreallocate),
	"slow-links":     slowLinks,
	"cut-links":      failedLinks(func(s *linkState, failed bool) { s.cut = failed }),
	"blocked-links":  failedLinks(func(s *linkState, failed bool) { s.blocked = failed }),
	"disk-pause":     briefly(pausedDisks),
	"network-pause":  briefly(failedLinks(func(s *linkState, failed bool) { s.cut = failed })),
	"links-pause":    pausedLinks,
	"crash":          crashed(false),
	"power-loss":     crashed(true),

	"lost-connection": lostConnection,
	"packet-loss":     packetLoss,
	"starved-cpu":     starvedCPU,
	"stuck-read":      stuckFile(vfs.OpRead),
	"stuck-sync":      stuckFile(vfs.OpSync),
}

// sicknessOf prepares the faults of a step. Two faults together may leave no majority, so they have no limit.
func (r *run) sicknessOf(s Step, roles []*Node) sickness {
	first := sicknesses[s.Fault](r, s, roles)
	if s.Then == nil || first.err != nil {
		return first
	}
	then := r.sicknessOf(*s.Then, roles)
	end := func() {
		first.end()
		then.end()
	}
	return sickness{begin: first.begin, then: then.begin, end: end, err: then.err, victim: first.victim,
		sick: slices.Concat(first.sick, then.sick), down: slices.Concat(first.down, then.down),
		erratic: first.erratic || then.erratic}
}

// onEach is a fault without a limit that is switched on and off for each broker that Step.What names, such as "ac".
func onEach(s Step, roles []*Node, set func(n *Node, on bool)) sickness {
	var sick []*Node
	for _, role := range s.What {
		sick = append(sick, roles[role-'a'])
	}
	setAll := func(on bool) {
		for _, n := range sick {
			set(n, on)
		}
	}
	return sickness{victim: sick[0], sick: sick, begin: func() { setAll(true) }, end: func() { setAll(false) }}
}

func crashed(power bool) func(*run, Step, []*Node) sickness {
	return func(r *run, s Step, roles []*Node) sickness {
		k := onEach(s, roles, func(n *Node, _ bool) { n.Kill(power) })
		k.down = k.sick
		k.end = func() { r.startAll(k.down...) }
		return k
	}
}

func pausedDisks(_ *run, s Step, roles []*Node) sickness {
	return onEach(s, roles, func(n *Node, on bool) {
		if on {
			n.Disk().hang()
		} else {
			n.Disk().resume()
		}
	})
}

// pausedLinks cuts links for exactly Step.For. Leases may expire meanwhile.
func pausedLinks(r *run, s Step, roles []*Node) sickness {
	k := failedLinks(func(s *linkState, failed bool) { s.cut = failed })(r, s, roles)
	k.limit = 0
	return k
}

// briefly makes a fault end after Step.For, whether or not the cluster has dealt with it.
func briefly(fault func(*run, Step, []*Node) sickness) func(*run, Step, []*Node) sickness {
	return func(r *run, s Step, roles []*Node) sickness {
		k := fault(r, s, roles)
		k.limit = 0
		k.short = true
		return k
	}
}

func sickDisk(s Step, roles []*Node) sickness {
	n := roles[s.What[0]-'a']
	return sickness{victim: n, sick: []*Node{n}, limit: sickBrokerLimit,
		named: func(problems string) error { return mentions(problems, `disk of broker %d\b`, n.ID) }}
}

func hangingDisk(_ *run, s Step, roles []*Node) sickness {
	k := sickDisk(s, roles)
	k.begin, k.end = k.victim.Disk().hang, k.victim.Disk().resume
	return k
}

// slowDown makes syncs take so many times as long as the plan says.
func (r *run) slowDown(times int, nodes ...*Node) {
	for _, n := range nodes {
		n.Disk().SetSlow(times*r.plan.SyncMs[0], times*r.plan.SyncMs[1])
	}
}

func oneSlowDisk(r *run, s Step, roles []*Node) sickness {
	k := sickDisk(s, roles)
	k.begin, k.end = func() { r.slowDown(s.Amount, k.victim) }, func() { r.slowDown(1, k.victim) }
	k.limit, k.normalAfter = slowDiskLimit, slowDiskLimit
	return k
}

// allSlowDisks has a generous limit because a new client's round has many syncs, one after the other.
func allSlowDisks(r *run, s Step, roles []*Node) sickness {
	return sickness{victim: roles[0], limit: time.Minute, steady: true,
		begin: func() { r.slowDown(s.Amount, roles...) }, end: func() { r.slowDown(1, roles...) }}
}

func failingDisk(ops ...vfs.Op) func(*run, Step, []*Node) sickness {
	return func(_ *run, s Step, roles []*Node) sickness {
		k := sickDisk(s, roles)
		d := k.victim.Disk()
		k.begin, k.end, k.fatal = func() { d.setFailing(ops...) }, func() { d.setFailing() }, true
		k.named = func(problems string) error { return mentions(problems, `broker %d\b`, k.victim.ID) }
		return k
	}
}

// slowLinks delays what one broker and its peers send to each other.
func slowLinks(r *run, s Step, roles []*Node) sickness {
	n := roles[s.What[0]-'a']
	delayBy := func(d time.Duration) { r.change(r.around(n, false, true, true), func(l *linkState) { l.delay = d }) }
	return sickness{victim: n, sick: []*Node{n}, limit: sickBrokerLimit,
		begin: func() { delayBy(time.Duration(s.Amount) * milli) }, end: func() { delayBy(0) },
		named: func(problems string) error { return mentions(problems, `broker %d is set aside: the links`, n.ID) }}
}

func failedLinks(set func(s *linkState, failed bool)) func(*run, Step, []*Node) sickness {
	return func(r *run, s Step, roles []*Node) sickness {
		g := parseLinks(len(roles), s.What)
		var links []link
		for _, l := range g.failed {
			from, to := roles[l[0]], roles[l[1]]
			links = append(links, link{from.IP, to.IP})
		}
		var sick []*Node
		for _, role := range g.suspects() {
			sick = append(sick, roles[role])
		}
		return sickness{
			victim: roles[g.failed[0][0]], sick: sick, limit: g.limit(),
			begin: func() { r.change(links, func(s *linkState) { set(s, true) }) },
			end:   func() { r.change(links, func(s *linkState) { set(s, false) }) },
			named: func(problems string) error { return namesLinks(problems, g, roles) },
		}
	}
}

// namesLinks requires that the problems name each failed link, and no other. A broker without any working link may be
// named in the place of its links, since the others cannot tell it from one that has failed.
func namesLinks(problems string, g linkGraph, roles []*Node) (err error) {
	isolated := func(i int) bool {
		return g.isolated(i) && mentions(problems, `(?m)(^|failed )broker %d\b`, roles[i].ID) == nil
	}
	for i, a := range roles {
		for j, b := range roles[:i] {
			unnamed := mentions(problems, "brokers %d and %d cannot reach each other", min(a.ID, b.ID), max(a.ID, b.ID))
			switch works := g.connected(1<<i | 1<<j); {
			case works && unnamed == nil:
				err = errors.Join(err, fmt.Errorf("the link between brokers %d and %d has not failed", a.ID, b.ID))
			case !works && !isolated(i) && !isolated(j):
				err = errors.Join(err, unnamed)
			}
		}
	}
	return err
}
