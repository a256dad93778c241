package replicas

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/partition"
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
	// fullDiskOver is how long there must be space before the log says so. Free space that hovers around the reserve
	// would otherwise flood the log.
	fullDiskOver = 2 * time.Second
)

// leaveFullDisk hands leaderships to replicas that have space, while this broker's disk is full, until the broker
// stops. Where a quorum has space the partition can then be written to again; otherwise leadership stays.
func (m *Manager) leaveFullDisk() {
	var lastFull time.Time
	for look := 1; m.sleep(fullDiskEvery) == nil; look++ {
		if look%fullDiskAll != 0 && !m.diskShort() {
			continue
		}
		lastFull = m.logFullDisk(lastFull)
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

// logFullDisk logs when the broker begins to refuse records, and when that is over. It takes and returns the time at
// which the disk was last full, or zero if the end of that has been logged.
func (m *Manager) logFullDisk(lastFull time.Time) time.Time {
	free, err := m.FreeBytes()
	if err != nil {
		free = -1
	}
	full := err == nil && free < m.cfg.DiskReserve || slices.ContainsFunc(m.All(), (*Replica).refusesRecords)
	switch {
	case full && lastFull.IsZero():
		m.log.Warn("the disk is full: this broker refuses new records", "free", free, "reserve", m.cfg.DiskReserve)
	case !full && !lastFull.IsZero() && time.Since(lastFull) >= fullDiskOver:
		m.log.Info("the disk has space again: this broker accepts new records", "free", free)
		return time.Time{}
	}
	if full {
		return time.Now()
	}
	return lastFull
}

// refusesRecords asks the file system only for a replica whose last append lacked space.
func (h *Replica) refusesRecords() bool {
	r := h.Open()
	return r != nil && r.ShortOfSpace() && r.StorageFull() != nil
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
		if err := r.TransferFor(ctx, &s, partition.ReasonDiskFull); err != nil {
			h.log.Debug("transferring leadership from a full disk", "error", err)
		}
		return
	}
}
