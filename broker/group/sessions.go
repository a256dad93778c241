package group

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/service"
)

// deadlines is the interface of a term's service.Timers.
type deadlines interface {
	service.Deadlines[timerKey]
	Deadline(key timerKey) (time.Time, bool)
}

// Session returns how long a member has been silent, and how much longer it may be. ok is false if no session runs, as
// while the member waits in the join phase.
func (c *Coordinator) Session(name, memberID string) (silent, left time.Duration, ok bool) {
	t, err := c.lead()
	if err != nil {
		return 0, 0, false
	}
	deadline, ok := t.timers.Deadline(timerKey{sessionTimer, name, memberID})
	if !ok {
		return 0, 0, false
	}
	left = max(time.Until(deadline), 0)
	t.machine.view(name, func(g *group) {
		if g != nil && g.members[memberID] != nil {
			silent = max(t.session(name, g.share(), g.members[memberID])-left, 0)
		}
	})
	return silent, left, true
}
