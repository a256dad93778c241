package replicas

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/buggify"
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

// earlyRecoveryPoint makes the replica with the most to read count as if it exceeded the bound alone.
var earlyRecoveryPoint = buggify.New("recovery-point", 4)

// recoveryCost is what a replica would read after a crash.
type recoveryCost struct {
	replica *Replica
	bytes   int64
}

// boundRecovery runs until the broker stops.
func (m *Manager) boundRecovery() {
	a := newAdvances((*Replica).advanceRecoveryPoint)
	defer a.wg.Wait()
	for m.sleep(recoveryEvery) == nil {
		if due := a.due(m.recoveryCosts()); len(due) > 0 && !m.diskShort() {
			a.start(due)
		}
	}
}

// advances are the recovery points that are being written. One whose sync hangs keeps its slot, and the others go on.
type advances struct {
	advance func(*Replica)
	slots   chan struct{}
	running sync.Map // of *Replica
	wg      sync.WaitGroup
}

func newAdvances(advance func(*Replica)) *advances {
	return &advances{advance: advance, slots: make(chan struct{}, advancesAtOnce)}
}

// due is dueForRecoveryPoint without the replicas that are advancing already.
func (a *advances) due(costs []recoveryCost) []recoveryCost {
	return dueForRecoveryPoint(slices.DeleteFunc(costs, func(c recoveryCost) bool {
		_, running := a.running.Load(c.replica)
		return running
	}))
}

// start returns when the last of the advances has begun.
func (a *advances) start(due []recoveryCost) {
	for _, c := range due {
		a.slots <- struct{}{}
		a.running.Store(c.replica, nil)
		a.wg.Go(func() {
			a.advance(c.replica)
			a.running.Delete(c.replica)
			<-a.slots
		})
	}
}

func (h *Replica) advanceRecoveryPoint() {
	r := h.Open()
	if r == nil || h.m.ctx.Err() != nil || h.m.cfg.Killed() {
		return
	}
	if err := r.AdvanceRecoveryPoint(); err != nil { // a replica that has failed reports that itself
		h.log.Debug("could not advance a recovery point; will retry", "error", err)
	}
}

func (m *Manager) recoveryCosts() []recoveryCost {
	all := m.All()
	costs := make([]recoveryCost, 0, len(all))
	for _, h := range all {
		if r := h.Open(); r != nil {
			costs = append(costs, recoveryCost{h, r.RecoveryBytes()})
		}
	}
	if len(costs) > 0 && earlyRecoveryPoint.Fires() {
		slices.SortFunc(costs, func(a, b recoveryCost) int { return cmp.Compare(b.bytes, a.bytes) })
		costs[0].bytes += recoveryBytesMax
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
