package queue

import "time"

// EachPrepared calls visit for each transaction that has prepared acknowledgements, with the time of the first.
func (s *Service) EachPrepared(visit func(producer int64, number uint64, since time.Time)) {
	for _, p := range s.cfg.Machine.openTransactions() {
		visit(p.Producer, p.Number, time.UnixMilli(p.since))
	}
}
