package queue

import (
	"errors"
	"sync"
	"time"
)

// Stall describes a group whose dead letters cannot all be stored.
type Stall struct {
	Group     string
	Scheduled bool // they are the due messages of a queue with Policy.Scheduler
	Since     time.Time
	Cause     error
}

var errNoAnswer = errors.New("the destination does not answer")

// stalls has one entry for each group that has dead letters to store. Its lock is taken after all others.
type stalls struct {
	mu      sync.Mutex
	byGroup map[string]*Stall
}

// begin precedes each attempt. A retry keeps the time of the first attempt.
func (s *stalls) begin(group string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byGroup == nil {
		s.byGroup = map[string]*Stall{}
	}
	if s.byGroup[group] == nil {
		s.byGroup[group] = &Stall{Group: group, Since: time.Now(), Cause: errNoAnswer}
	}
}

// explain notes why dead letters wait, unless cause is nil.
func (s *stalls) explain(group string, cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if stall := s.byGroup[group]; stall != nil && cause != nil {
		stall.Cause = cause
	}
}

func (s *stalls) end(group string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byGroup, group)
}

func (s *stalls) olderThan(age time.Duration) (out []Stall) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, stall := range s.byGroup {
		if time.Since(stall.Since) >= age {
			out = append(out, *stall)
		}
	}
	return out
}

// Stalls lists the groups whose dead letters have waited for at least age under this leader, in no order.
func (s *Service) Stalls(age time.Duration) (out []Stall) {
	t, err := s.Current()
	if err != nil {
		return nil
	}
	for _, stall := range t.stalls.olderThan(age) {
		settings := s.cfg.Settings(stall.Group)
		if !s.hasDead(stall.Group, &settings) { // they were purged, or the settings have changed
			t.stalls.end(stall.Group)
			continue
		}
		stall.Scheduled = settings.policy.schedules()
		out = append(out, stall)
	}
	return out
}

func (s *Service) hasDead(name string, settings *Settings) (found bool) {
	s.cfg.Machine.view(name, func(g *group, now int64) {
		for i := 0; i < len(g.due) && !found; i++ {
			found = g.due[i].discarded() || settings.dead(g.due[i], now)
		}
	})
	return found
}
