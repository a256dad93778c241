package group

import (
	"maps"
	"slices"
)

// EndRestoredTransactions commits or drops the pending offsets of all transactions. It changes the state without a
// command, so it is only for a partition that is being built from a backup.
func (c *Coordinator) EndRestoredTransactions(committed func(producerID int64, number uint64) bool) {
	m := c.cfg.Machine
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, g := range m.groups {
		before := g.bytes()
		for _, id := range slices.Sorted(maps.Keys(g.txns)) {
			if t := g.txns[id]; t != nil { // a later commit may have overruled it
				g.endTxn(&TxnEnd{ProducerID: id, Commit: committed(id, t.number)}, true)
			}
		}
		m.keep(g, before)
	}
	clear(m.txns)
}
