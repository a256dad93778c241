package queue

import (
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

// With queue.priorities, messages with a higher priority (record.PriorityHeader) are given out first, whenever they
// came.
//
// The leader looks at new messages as soon as they are there, and notes for each priority where its first message is
// that nobody has had, and how many there are: a lane. To give out messages of a priority it reads the log from there,
// and leaves out the others. So all that is kept are 32 numbers, however many messages wait.

// lane has the messages of one priority, from an offset up to the group's next, that nobody has had.
type lane struct {
	from record.Offset
	left int64 // how many there are, also such that the group's filter leaves out
}

// lane is that of a priority. One without messages begins where the group goes on.
func (g *group) lane(priority uint8) lane {
	if l, ok := g.lanes[priority]; ok {
		return l
	}
	return lane{from: g.next}
}

// fits says whether lanes are where an event expects them.
func (g *group) fits(list []Lane) bool {
	return !slices.ContainsFunc(list, func(l Lane) bool { return g.lane(l.Priority).from != l.Was })
}

func (g *group) move(list []Lane) {
	for _, l := range list {
		switch {
		case l.From >= g.next || l.Left <= 0:
			delete(g.lanes, l.Priority)
		case g.lanes == nil:
			g.lanes = map[uint8]lane{l.Priority: {l.From, l.Left}}
		default:
			g.lanes[l.Priority] = lane{l.From, l.Left}
		}
	}
}

// waiting is how many messages are in lanes.
func (g *group) waiting() (n int64) {
	for _, l := range g.lanes {
		n += l.left
	}
	return n
}

// laned says that a message goes into a lane when the leader looks at it, and not among the open ones. It depends on
// the record alone, so that it is the same whenever somebody asks.
func laned(r *record.Record) bool {
	_, timed := r.DueAt()
	return !timed
}

// inLane says that a record before next is in a lane.
func (g *group) inLane(r *record.Record) bool {
	l, ok := g.lanes[r.PriorityOf()]
	return ok && r.Offset >= l.from && laned(r)
}

// byPriority does the second half of choose for queues with priorities. It also empties the lanes of a queue that has
// no priorities any more. New messages wait meanwhile, as lanes know nothing of an order or of duplicates.
func (d *desk) byPriority(log Records, p *pass, free []message, lanes map[uint8]lane) (err error) {
	ev, now := p.deal.ev, maps.Clone(lanes)
	if now == nil {
		now = map[uint8]lane{}
	}
	was := func(priority uint8) record.Offset {
		if l, ok := lanes[priority]; ok {
			return l.from
		}
		return ev.Next
	}
	defer func() {
		for _, priority := range slices.Sorted(maps.Keys(now)) {
			if l, before := now[priority], lanes[priority]; l != before && l.left+before.left > 0 {
				ev.Lanes = append(ev.Lanes, Lane{Priority: priority, Was: was(priority), From: l.from, Left: l.left})
			}
		}
	}()
	ev.UpTo, err = d.shelf.walk(d.t.Context(), log, ev.Next, readBytes, func(r *record.Record) bool {
		if !p.settings.Priorities || !p.more() {
			return false
		}
		if !laned(r) {
			return !p.settings.Filter.Match(r) || p.postpone(r, p.settings.due(r), p.settings.facts(r))
		}
		l, ok := now[r.PriorityOf()]
		if !ok {
			l.from = r.Offset
		}
		l.left++
		now[r.PriorityOf()] = l
		return true
	})
	if err != nil {
		return err
	}
	p.room = max(p.room, p.laneReserve)
	if p.preventsStarvation() {
		return d.withoutStarvation(log, p, free, now)
	}
	slices.SortStableFunc(free, func(a, b message) int { return int(b.priority) - int(a.priority) })
	for priority := record.PriorityMax; priority >= 0; priority-- {
		if p.deal.stops.reached(uint8(priority+1), maxOffset) {
			return nil // a requeued message of the higher priority goes first
		}
		n := 0
		for n < len(free) && int(free[n].priority) == priority {
			n++
		}
		open := free[:n]
		free = free[n:]
		l, ok := now[uint8(priority)]
		if !ok {
			if err := d.again(log, p, open); err != nil {
				return err
			}
			continue
		}
		failing, err := d.againFirst(log, p, open)
		if err != nil {
			return err
		}
		l, err = d.walkLane(log, p, uint8(priority), l, l.left)
		now[uint8(priority)] = l
		if err == nil {
			err = d.again(log, p, failing)
		}
		skipping := p.deal.picker != nil && len(ev.Later) > 0
		if err != nil || l.left > 0 && l.from < ev.UpTo && p.deal.most > 0 && (p.room > 0 || skipping) {
			return err // there are more of them, so lower ones have to wait; not if these wait for room themselves
		}
	}
	return nil
}

// walkLane offers up to most messages of a lane, and returns the rest of the lane.
func (d *desk) walkLane(log Records, p *pass, priority uint8, l lane, most int64) (_ lane, err error) {
	shelf := d.laneShelf(priority, l.from)
	l.from, err = shelf.walk(d.t.Context(), log, l.from, p.readFirst(), func(r *record.Record) bool {
		if r.Offset >= p.deal.ev.UpTo || l.left == 0 || !p.more() {
			return false
		}
		if r.PriorityOf() != priority || !laned(r) {
			return true
		}
		if most == 0 || p.settings.Filter.Match(r) && !p.offer(r) {
			return false
		}
		l.left--
		most--
		return true
	})
	return l, err
}

// laneShelf has what was read last for a lane, unless the newest records have the same.
func (d *desk) laneShelf(priority uint8, from record.Offset) *shelf {
	if from >= d.shelf.from && from < d.shelf.to {
		return &d.shelf
	}
	if d.lanes == nil {
		d.lanes = map[uint8]*shelf{}
	}
	if d.lanes[priority] == nil {
		d.lanes[priority] = &shelf{}
	}
	return d.lanes[priority]
}
