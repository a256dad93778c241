package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// A pair runs the first step of a plan with Sick twice, to find harm that setting brokers aside has caused.
//
//  1. The first run has the automation on. It makes all checks of sick.go, which decide how long the fault lasts.
//  2. The control has it off, and repeats the fault on the same brokers for the same time. It checks only safety and
//     the return. It begins only if its Layout is that of the first run.
//  3. Each run yields an Outcome, and worseThan compares them.

const (
	// writeEvery is the pause between two writes to an observed partition.
	writeEvery = second
	// outageMargin is how many writes the control may complete while the same writer waits in the other run. It
	// allows for an election and a client's backoff.
	outageMargin = 8
	// observeAfter is the least time for which clients are observed after the fault.
	observeAfter = 10 * second
)

// Outcome is what clients have seen of one fault. All times but Began count from the beginning of the fault.
type Outcome struct {
	// Layout says which brokers had which duties before the fault.
	Layout Layout
	// Began counts from the beginning of the run. The fault ended at Lasted, and the observation at Observed.
	Began, Lasted, Observed time.Duration
	// Erratic says that the fault causes outages at moments that differ between runs.
	Erratic bool
	// Losses has the time at which each loss was noticed, by a description that is the same in all runs.
	Losses map[string]time.Duration
	// Expired has the losses that follow from the expiry of a sick broker's lease after its whole time.
	Expired []string
	// Writes has the times of the acknowledgements, by partition.
	Writes map[string][]time.Duration
	// Second is the time of the second fault, and Leaders has the leader of each partition just before it.
	Second  time.Duration
	Leaders map[string]api.BrokerID
	// Aside says when which broker was set aside and why, and when it returned.
	Aside []string
}

// harm is a loss or an outage.
type harm struct {
	what     string
	outage   bool // what is a partition
	from, to time.Duration
	leader   api.BrokerID // who led the partition, if the outage began with the second fault; else 0
	expired  int          // the length of Outcome.Expired, if the loss is among them; else 0
}

func (h harm) String() string {
	if h.outage {
		return fmt.Sprintf("%6.1f s: %s took no write until %.1f s", h.from.Seconds(), h.what, h.to.Seconds())
	}
	return fmt.Sprintf("%6.1f s: %s", h.from.Seconds(), h.what)
}

// recurs reports whether two runs have the same loss, or both have an outage.
func recurs(first, again []harm) bool {
	return slices.ContainsFunc(first, func(a harm) bool {
		return slices.ContainsFunc(again, func(b harm) bool { return a.what == b.what || a.outage && b.outage })
	})
}

func (o *Outcome) harms() (all []harm) {
	for _, what := range slices.Sorted(maps.Keys(o.Losses)) {
		h := harm{what: what, from: o.Losses[what]}
		if slices.Contains(o.Expired, what) {
			if o.Erratic {
				continue // chance decides whether a renewal gets through in time, with and without the automation
			}
			h.expired = len(o.Expired)
		}
		all = append(all, h)
	}
	for _, partition := range slices.Sorted(maps.Keys(o.Writes)) {
		var last time.Duration
		for _, at := range append(slices.Clone(o.Writes[partition]), o.Observed) {
			if at-last > outageMargin*writeEvery {
				h := harm{what: partition, outage: true, from: last, to: at}
				if (last - o.Second).Abs() <= 2*writeEvery {
					h.leader = o.Leaders[partition]
				}
				all = append(all, h)
			}
			last = at
		}
	}
	return all
}

// shares reports whether this run has suffered the harm of another run too.
func (o *Outcome) shares(h harm) bool {
	if !h.outage {
		_, lost := o.Losses[h.what]
		// The broker that leads the leases keeps its own for longer, so a moved leadership changes whose lease expires.
		return lost || h.expired > 0 && len(o.Expired) >= h.expired
	}
	asLong := func(own harm) bool {
		return own.what == h.what && own.to-own.from+outageMargin*writeEvery >= h.to-h.from
	}
	if o.Erratic && slices.ContainsFunc(o.harms(), asLong) {
		return true
	}
	// A leadership that has moved shares the later faults of its new broker, like the partitions that were there before.
	if h.leader != 0 && o.Leaders[h.what] != h.leader {
		for partition, leader := range o.Leaders {
			if leader == h.leader && o.waitsDuring(partition, h) {
				return true
			}
		}
	}
	return o.waitsDuring(h.what, h)
}

// waitsDuring reports whether the writer of a partition has waited during the outage of another run.
func (o *Outcome) waitsDuring(partition string, h harm) bool {
	writes := 0
	for _, at := range o.Writes[partition] {
		if h.from < at && at < h.to {
			writes++
		}
	}
	return writes <= outageMargin
}

// worseThan returns the harms that none of the controls shares.
func (o *Outcome) worseThan(controls ...*Outcome) []harm {
	harms := o.harms()
	for _, control := range controls {
		harms = slices.DeleteFunc(harms, control.shares)
	}
	return harms
}

// explain describes harms with their circumstances.
func (o *Outcome) explain(harms []harm) string {
	var lines []string
	for _, h := range harms {
		lines = append(lines, h.String())
	}
	lines = append(lines, o.Aside...)
	lines = append(lines, fmt.Sprintf("%6.1f s: the fault ended", o.Lasted.Seconds()))
	slices.Sort(lines)
	if len(o.Aside) == 0 {
		lines = append(lines, "no broker was set aside")
	}
	return fmt.Sprintf("%s\nthe fault began at %.1f s of the timeline, with %+v", strings.Join(lines, "\n"),
		o.Began.Seconds(), o.Layout)
}
