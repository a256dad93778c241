package replicas

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"
)

const (
	// fullDiskEvery is how often a broker looks whether its disk is full: that bounds for how long a partition refuses
	// records that others have space for.
	fullDiskEvery = 200 * time.Millisecond
	// fullDiskAll is how many looks go by until all replicas are asked although there is space: one may have failed to
	// write for another reason, such as a quota. To ask a thousand takes a millisecond.
	fullDiskAll = 5
	// handOversAtOnce bounds the leaderships handed over at a time.
	handOversAtOnce = 16
)

// leaveFullDisk hands leaderships to replicas that have space, while this broker's disk is full, until the broker
// stops. Where a quorum has space the partition can then be written to again; otherwise leadership stays.
func (m *Manager) leaveFullDisk() {
	for look := 1; m.sleep(fullDiskEvery) == nil; look++ {
		if look%fullDiskAll != 0 && !m.diskShort() {
			continue
		}
		var g errgroup.Group
		g.SetLimit(handOversAtOnce)
		for _, h := range m.All() {
			if r := h.Open(); r != nil && r.ShortOfSpace() && r.IsLeader() && r.StorageFull() != nil && !h.alone() {
				g.Go(func() error {
					h.handToSpace()
					return nil
				})
			}
		}
		_ = g.Wait()
	}
}

// diskShort says that less than the reserve is free, or that nobody can tell.
func (m *Manager) diskShort() bool {
	free, err := m.fs().FreeBytes(m.dir)
	return err != nil || free < m.cfg.DiskReserve
}

// handToSpace hands leadership to the first voter that is caught up and has space. It may fail, and is tried again.
func (h *Replica) handToSpace() {
	r := h.Open()
	if r == nil {
		return
	}
	for _, s := range r.Status().Servers {
		if s.Suffrage != raft.Voter || string(s.ID) == h.ServerID || !h.MayLead(r, s) {
			continue
		}
		h.log.Info("the disk is full: transferring leadership", "to", s.Address)
		ctx, cancel := context.WithTimeout(h.ctx, h.m.cfg.Timing.CallTimeout)
		defer cancel()
		if err := r.TransferLeadership(ctx, &s); err != nil {
			h.log.Debug("transferring leadership from a full disk", "error", err)
		}
		return
	}
}
