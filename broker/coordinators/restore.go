package coordinators

import "github.com/flotilla-log/flotilla/partition"

var _ partition.RestoredMachine = (*Pair)(nil)

// AfterRestore implements partition.RestoredMachine. It forgets all transactional IDs. A producer that outlived the old
// cluster could otherwise commit a transaction whose earlier records the backup lacks.
func (p *Pair) AfterRestore(committed func(producerID int64, number uint64) bool) error {
	p.Groups.ResetRestoredOffsetsTopic()
	p.Groups.EndRestoredTransactions(committed)
	return p.Transactions.Machine().Restore(nil)
}
