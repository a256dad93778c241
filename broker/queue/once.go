package queue

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/service"
)

// doneMax is how many calls a term remembers.
const doneMax = 1024

// Attempt is one try of a call that must not take effect after it has returned: a purge, a seek or a drop. An attempt
// that was given up may arrive after a later one has succeeded. Carried out again, it would end messages that were
// sent since, or bring back those that were settled since.
//
// An attempt counts only in the term that it was made for, and there only once. So nothing has to be replicated.
type Attempt struct {
	Call uint64 // the same in all attempts of a call; 0: not known
	Term uint64 // what Service.Term said before; 0: not known
}

// Term is the Raft term in which this broker leads the partition. CodeNotCoordinator: it does not.
func (s *Service) Term() (uint64, error) {
	t, err := s.Current()
	if err != nil {
		return 0, err
	}
	return t.Number(), nil
}

// once calls change with the running term, unless that has succeeded for the same call before. CodeNotCoordinator: the
// attempt was made for another term.
func (s *Service) once(ctx context.Context, a Attempt, change func(*term) error) error {
	t, err := s.lead()
	if err != nil {
		return err
	}
	select {
	case t.changing <- struct{}{}:
		defer func() { <-t.changing }()
	case <-ctx.Done():
		return service.TimedOut(ctx)
	}
	switch {
	case a.Term != 0 && a.Term != t.Number(), t.Over():
		return t.Ended()
	case slices.Contains(t.done, a.Call):
		return nil
	}
	if err := change(t); err != nil || a.Call == 0 {
		return err
	}
	t.done = append(t.done[max(len(t.done)+1-doneMax, 0):], a.Call)
	return nil
}
