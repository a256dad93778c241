package replicas

import (
	"cmp"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

// After a crash, each replica scans its log from its recovery point, and replays it from its checkpoint. The broker
// bounds the sum over all replicas: above the bound, those with the most to read advance both. Producers do not wait
// for that, so the sum may exceed the bound while the disk is saturated.

const (
	// recoveryBytesMax is that bound.
	recoveryBytesMax = 768 << 20
	// recoveryBytesMin is the least that is worth writing an index and a checkpoint.
	recoveryBytesMin = 256 << 10
	// recoveryEvery is the pause between two looks at the sum.
	recoveryEvery = 500 * time.Millisecond
	// advancesAtOnce lets replicas share their syncs.
	advancesAtOnce = 8
)

// recoveryCost is what a replica would read after a crash.
type recoveryCost struct {
	replica *Replica
	bytes   int64
}

// boundRecovery runs until the broker stops.
func (m *Manager) boundRecovery() {
	for m.sleep(recoveryEvery) == nil {
		due := dueForRecoveryPoint(m.recoveryCosts())
		if len(due) == 0 || m.diskShort() {
			continue
		}
		var advances errgroup.Group
		advances.SetLimit(advancesAtOnce)
		for _, c := range due {
			advances.Go(c.replica.advanceRecoveryPoint)
		}
		if err := advances.Wait(); err != nil { // a replica that has failed reports that itself
			m.log.Debug("could not advance a recovery point; will retry", "error", err)
		}
	}
}

func (h *Replica) advanceRecoveryPoint() error {
	r := h.Open()
	if r == nil || h.m.ctx.Err() != nil || h.m.cfg.Killed() {
		return nil
	}
	return r.AdvanceRecoveryPoint()
}

func (m *Manager) recoveryCosts() []recoveryCost {
	all := m.All()
	costs := make([]recoveryCost, 0, len(all))
	for _, h := range all {
		if r := h.Open(); r != nil {
			costs = append(costs, recoveryCost{h, r.RecoveryBytes()})
		}
	}
	return costs
}

// dueForRecoveryPoint returns the fewest replicas without which the sum is within the bound. It reorders costs.
func dueForRecoveryPoint(costs []recoveryCost) []recoveryCost {
	excess := int64(-recoveryBytesMax)
	for _, c := range costs {
		excess += c.bytes
	}
	if excess <= 0 {
		return nil
	}
	slices.SortFunc(costs, func(a, b recoveryCost) int { return cmp.Compare(b.bytes, a.bytes) })
	n := 0
	for excess > 0 && costs[n].bytes >= recoveryBytesMin {
		excess -= costs[n].bytes
		n++
	}
	return costs[:n]
}
