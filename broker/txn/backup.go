package txn

// Committing returns the transactions that are committed and may still lack markers: their numbers by producer ID.
func (c *Coordinator) Committing() map[int64]uint64 {
	numbers := map[int64]uint64{}
	c.cfg.Machine.each(func(p *producer) {
		if p.state == PrepareCommit {
			numbers[p.producerID] = p.number
		}
	})
	return numbers
}
