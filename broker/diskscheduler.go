package broker

import (
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/storage/disksched"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// newDiskScheduler asks the kernel only about real files, so that a simulation depends on nothing outside itself.
func (b *Broker) newDiskScheduler() *disksched.Scheduler {
	if b.cfg.Seams.PartitionFS != vfs.OS() {
		return disksched.New(b.ctx, nil)
	}
	return disksched.New(b.ctx, func(read func()) int64 {
		bytes := disksched.KernelMeter(read)
		b.disk.NoteRead(bytes)
		return bytes
	})
}

// beginMetadataWrite notes a write that bypasses package vfs.
func (b *Broker) beginMetadataWrite() (end func()) {
	endTimed, endCommit := b.disk.Begin(), b.scheduler.Begin()
	return func() {
		endCommit()
		endTimed()
	}
}

// localWarnings are what this broker adds to the warnings in the cluster's status.
func (b *Broker) localWarnings() []string {
	return slices.Concat(b.localStalls(), b.diskWarnings(), b.tlsWarnings(), b.credentialWarnings())
}

// diskWarnings says when this broker's disk is the limit. That is no problem of the cluster, because nothing is broken.
func (b *Broker) diskWarnings() []string {
	own := b.healthView().Of(b.cfg.ID)
	if !own.Saturated {
		return nil
	}
	return []string{fmt.Sprintf("the disk of broker %d is the limit: a sync takes %d ms at %d MiB/s", b.cfg.ID,
		own.Latency.Milliseconds(), own.BytesPerSecond>>20)}
}

func (b *Broker) observeDisk(s *metrics.State) {
	s.DiskSaturated = b.healthView().Of(b.cfg.ID).Saturated
	for _, u := range b.scheduler.Usage() {
		s.DiskWork = append(s.DiskWork, metrics.DiskWork(u))
	}
}
