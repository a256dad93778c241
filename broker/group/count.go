package group

import "time"

// Count tells how many groups there are, by the name of their state, and how many members they have; nothing unless the
// coordinator serves.
func (c *Coordinator) Count() (byState map[string]int, members int) {
	t, err := c.lead()
	if err != nil {
		return nil, 0
	}
	byState = map[string]int{}
	t.machine.mu.RLock()
	defer t.machine.mu.RUnlock()
	for _, g := range t.machine.groups {
		byState[g.state.String()]++
		members += len(g.members)
	}
	return byState, members
}

// EachUse visits the groups that can have lag, with the number of their members and the time of their last commit or
// departure. It visits none unless the coordinator serves. visit must not call the coordinator.
func (c *Coordinator) EachUse(visit func(group string, members int, last time.Time)) {
	t, err := c.lead()
	if err != nil {
		return
	}
	t.machine.each(func(g *group) {
		if g.share() || g.offsetCount+len(g.members) == 0 {
			return
		}
		last := g.emptySince
		for _, offsets := range g.offsets {
			for _, e := range offsets.entries {
				last = max(last, e.commitTime)
			}
		}
		visit(g.id, len(g.members), time.UnixMilli(last))
	})
}
