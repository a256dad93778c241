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
func (s *Service) once(ctx context.Context, a Attempt, name string, change func(*term) error) error {
	t, err := s.lead()
	if err != nil {
		return err
	}
	busy, repeated := t.beginChange(name, a.Call)
	for ; busy != nil; busy, repeated = t.beginChange(name, a.Call) {
		select {
		case <-busy:
		case <-ctx.Done():
			return service.TimedOut(ctx)
		}
	}
	var succeeded uint64
	defer func() { t.endChange(name, succeeded) }()
	switch {
	case a.Term != 0 && a.Term != t.Number(), t.Over():
		return t.Ended()
	case repeated:
		return nil
	}
	if err := change(t); err != nil {
		return err
	}
	succeeded = a.Call
	t.tend()
	return nil
}

// beginChange reserves a group, or returns a channel to wait for. Changes of different groups run concurrently.
func (t *term) beginChange(name string, call uint64) (busy <-chan struct{}, repeated bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if busy := t.changing[name]; busy != nil {
		return busy, false
	}
	if t.changing == nil {
		t.changing = map[string]chan struct{}{}
	}
	t.changing[name] = make(chan struct{})
	return nil, slices.Contains(t.done, call)
}

func (t *term) endChange(name string, succeeded uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	close(t.changing[name])
	if delete(t.changing, name); succeeded != 0 {
		t.done = append(t.done[max(len(t.done)+1-doneMax, 0):], succeeded)
	}
}

// replace proposes an event that replaces or removes a group, while no advance is under way.
func (t *term) replace(ctx context.Context, ev Event) error {
	select {
	case t.replacing <- struct{}{}:
		defer func() { <-t.replacing }()
	case <-ctx.Done():
		return service.TimedOut(ctx)
	}
	if copied, ok := ev.(*Copy); ok {
		if err := t.s.admitCopy(copied); err != nil {
			return err
		}
	}
	_, err := t.propose(ctx, ev)
	return err
}
