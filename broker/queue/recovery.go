package queue

import "time"

// EachPrepared calls visit for each transaction that has prepared acknowledgements, with the time of the first.
func (s *Service) EachPrepared(visit func(producer int64, number uint64, since time.Time)) {
	for _, p := range s.cfg.Machine.openTransactions() {
		visit(p.Producer, p.Number, time.UnixMilli(p.since))
	}
}

// EachCommit calls visit for each transaction whose acknowledgements a command commits. It ignores other bytes.
func EachCommit(command []byte, visit func(producer int64, number uint64)) {
	events, _ := decodeCommand(command)
	for _, ev := range events {
		if e, ok := ev.(*Resolve); ok && e.Commit {
			visit(e.Producer, e.Number)
		}
	}
}

// HasGroups reports whether the partition is read as a queue or by a subscription.
func (s *Service) HasGroups() bool { return len(s.cfg.Machine.names()) > 0 }
