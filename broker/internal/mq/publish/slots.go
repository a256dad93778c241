package publish

import "time"

// A small batch costs the replicas about as much as a large one. So only a few queues have small batches in flight at a
// time, and the others collect messages until it is their turn. At low rates a slot is always free.
const (
	slotsPerCPU, slotsMin = 4, 8
	// slotWait bounds the delay that this adds when replication is slow.
	slotWait = 100 * time.Millisecond
)

// next returns the entries of the next batch, or nil if none is to start now.
func (p *producer) next() []entry {
	if len(p.batches) > 0 {
		return p.s.take(p.o, pipelineBytes, batchBytes)
	}
	waiting := p.s.waitingBytes(p.o)
	if waiting == 0 {
		return nil
	}
	if waiting < pipelineBytes {
		p.acquireSlot()
	}
	return p.s.take(p.o, 0, batchBytes)
}

func (p *producer) acquireSlot() {
	select {
	case p.s.slots <- struct{}{}:
		p.slot = true
	case <-time.After(slotWait):
	}
}

func (p *producer) releaseSlot() {
	if p.slot {
		p.slot = false
		<-p.s.slots
	}
}

func (s *Service) waitingBytes(o *outbox) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return o.waitingBytes
}
