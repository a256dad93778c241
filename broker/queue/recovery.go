package queue

import "time"

// acknowledging is a Companion whose acknowledgements can be part of transactions.
type acknowledging interface {
	EachPrepared(visit func(producer int64, number uint64, since time.Time))
	EachCommit(command []byte, visit func(producer int64, number uint64))
	InUse() bool
}

// EachPrepared calls visit for each transaction that has prepared acknowledgements, with the time of the first. It
// includes those of the companion, so a transaction may be visited more than once.
func (s *Service) EachPrepared(visit func(producer int64, number uint64, since time.Time)) {
	for _, p := range s.cfg.Machine.openTransactions() {
		visit(p.Producer, p.Number, time.UnixMilli(p.since))
	}
	if c, ok := s.Companion().(acknowledging); ok {
		c.EachPrepared(visit)
	}
}

// CommitFinder returns an EachCommit that also reads the companion's commands. It is nil if nothing acknowledges
// messages in the partition.
func (s *Service) CommitFinder() func(command []byte, visit func(producer int64, number uint64)) {
	if c, ok := s.Companion().(acknowledging); ok && c.InUse() {
		return func(command []byte, visit func(producer int64, number uint64)) {
			EachCommit(command, visit)
			c.EachCommit(command, visit)
		}
	}
	if s.HasGroups() {
		return EachCommit
	}
	return nil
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
