package txn

import "github.com/flotilla-log/flotilla/broker/internal/pool"

// ChargeTo counts the coordinator's state against the broker's memory for transactions, and holds each tenant to its
// share. It must be called before the machine is used.
func (c *Coordinator) ChargeTo(p *pool.Replicated) {
	// Tenants share the part of the limit in which admit accepts new IDs.
	c.cfg.Machine.memory = pool.Join(p, c.cfg.Machine, 0, c.settings.StateBytesMax/8*7)
}

// grow records a change in the size of a producer. The caller holds mu.
func (m *Machine) grow(p *producer, bytes int64) {
	m.bytes += bytes
	m.memory.Add(p.id, pool.Size{Counted: bytes, Heap: bytes})
}

// reserve makes room for an event until release is called. A transaction can always end.
func (m *Machine) reserve(ev Event) (release func(), err error) {
	var need int64
	m.view(ev.transactionalID(), func(p *producer) {
		switch e := ev.(type) {
		case *Init:
			if p == nil {
				need = newProducer(e.ID).bytes()
			}
		case *Register:
			for _, x := range e.Partitions {
				if p != nil && !p.has(x) {
					need += x.bytes()
				}
			}
		}
	})
	return m.memory.Reserve(ev.transactionalID(), need, ev.kind() == kindInit)
}

// crowdedAbove returns the size beyond which unused IDs expire early: 3/4 of the partition's limit, or its present
// part of 3/4 of the broker's memory for transactions.
func (m *Machine) crowdedAbove(limit int64) int64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if filled := m.memory.Filled(); filled > 0 {
		limit = min(limit, int64(float64(m.bytes)/filled))
	}
	return limit / 4 * 3
}
