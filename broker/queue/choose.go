package queue

import (
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

// choose finds messages for customers: those that were given out before and are free again, and then those that nobody
// has had. It chooses none behind the barrier of searchSkipped.
func (d *desk) choose(log Records, customers []*customer, barrier *message) (*dealing, error) {
	matches := d.t.s.matchesOf(d.t.Context(), log, d.name, log.Offsets().Stable)
	p, err := d.newPass(log, customers, barrier)
	if err != nil {
		return nil, err
	}
	var free []message
	var lanes map[uint8]lane
	begin := func(g *group, now int64) {
		p.beginAt(g, now)
		lanes = maps.Clone(g.lanes)
		free = d.freeMessages(g, p)
	}
	if p.settings.Fair { // a fair queue also counts the messages that workers have
		d.t.s.cfg.Machine.view(d.name, begin)
	} else {
		d.t.s.cfg.Machine.viewFree(d.name, begin)
	}
	free = p.withoutLapsed(free)
	if p.settings.Priorities || len(lanes) > 0 {
		err = d.byPriority(log, p, free, lanes)
	} else {
		err = d.byOffset(log, p, free, matches)
	}
	d.saw(p, err)
	return p.deal, err
}

// newPass begins a deal. Settings that can end a message must be current, so it may wait for the metadata.
func (d *desk) newPass(log Records, customers []*customer, barrier *message) (*pass, error) {
	end := log.Offsets().Stable
	confirmed, current := d.t.confirmed(), d.t.policyCurrent(d.name)
	settings := d.t.s.cfg.Settings(d.name)
	if settings.ends() && !confirmed {
		if err := d.t.confirm(d.t.Context()); err != nil {
			return nil, err
		}
		confirmed, current = true, true
		settings = d.t.s.cfg.Settings(d.name)
	}
	deal := newDealing(d.name, customers, settings.Lock)
	deal.ev.Rule = settings.rule()
	deal.ev.runs = settings.Runs
	deal.beginPicking(customers[0].picker, settings.Order)
	deal.last = barrier
	p := &pass{settings: settings, deal: deal, busy: map[key]bool{}}
	if confirmed && current {
		p.dropBefore = end
	}
	if deal.most > 0 && !deal.pins() {
		p.failingLast = d.crowded
		d.crowded = false
	}
	return p, nil
}

// pins reports whether a customer asks for pinned locks, as AMQP and JMS consumers do.
func (d *dealing) pins() bool {
	return slices.ContainsFunc(d.customers, func(c *customer) bool { return c.Lock >= UntilSettled })
}

// beginAt notes where a group stands. The caller holds the machine's lock.
func (p *pass) beginAt(g *group, now int64) {
	p.deal.ev.Next = g.next
	p.deal.ev.UpTo = g.next
	p.room = min(g.room(&p.settings), giveAtOnce)
	p.laneReserve = g.laneReserve(now, &p.settings)
	p.clock = now
	if n := len(g.seen.order); n > 0 {
		p.lastSeenMs = g.seen.order[n-1].At
	}
	// Keys, priorities and a Picker each prescribe an order, which leaves nothing for fairness to decide.
	prescribed := p.settings.Order || p.settings.Priorities || len(g.lanes) > 0 || p.deal.picker != nil ||
		p.deal.last != nil
	if p.settings.Fair && !prescribed {
		p.tenants = g.tenants(now, &p.settings, p.deal.most)
	}
}

// freeMessages copies the open messages that a pass may deliver. The caller holds the machine's lock.
func (d *desk) freeMessages(g *group, p *pass) []message {
	settings, deal := &p.settings, p.deal
	reordered := settings.policy != nil && d.t.moves.Load() > 0 // a message has moved to the back of the queue
	switch {
	case deal.most == 0: // the customers only look
		return nil
	case p.tenants != nil && len(g.keys) > 0: // byTenant chooses among them
		return nil
	case settings.Order:
		return g.inTurn(p)
	case deal.picker != nil:
		return g.candidates(p, max(deal.most, candidatesMin))
	case settings.Priorities && deal.pins(), deal.last != nil, reordered:
		return g.candidates(p, deal.most)
	case settings.Priorities:
		return g.ready(p.clock, g.openCount(), settings)
	}
	return g.ready(p.clock, deal.most, settings)
}

// byOffset does the second half of choose for queues without priorities.
func (d *desk) byOffset(log Records, p *pass, free []message, matches matchList) (err error) {
	deal, ev := p.deal, p.deal.ev
	var failing []message
	if ev.Rule == FIFO && deal.most > 0 {
		p.ahead = newLookahead(free)
	} else {
		failing, err = d.againFirst(log, p, free)
		if err != nil || deal.most > 0 && !deal.anyRoom() {
			return err
		}
	}
	matches = matches.under(&p.settings)
	deal.reserve(record.Offset(min(matches.readable(ev.Next), int64(p.room))))
	visit := func(r *record.Record) bool { return d.considerNew(p, r) }
	ev.UpTo, err = matches.walk(d.t.Context(), log, &d.shelf, ev.Next, p.readFirst(), visit)
	if err != nil {
		return err
	}
	if err := d.byTenant(log, p); err != nil {
		return err
	}
	if p.ahead != nil {
		return d.again(log, p, p.ahead.byKey())
	}
	return d.again(log, p, failing)
}

// considerNew offers a message that nobody has had, unless the filter leaves it out or it is a duplicate. It returns
// false if the pass has to stop before the message.
func (d *desk) considerNew(p *pass, r *record.Record) bool {
	if !p.more() {
		return false
	}
	if !p.settings.Filter.Match(r) {
		return true
	}
	id, identified, room := Seen{}, false, p.room
	if p.settings.Dedup > 0 {
		id, identified = seenOf(r)
	}
	if identified && d.duplicate(p, id) {
		return true
	}
	if !p.offer(r) {
		return false
	}
	if identified && p.room < room {
		p.remember(id)
	}
	return true
}

// remember adds the deduplication ID of a message that the pass has opened to its Take.
func (p *pass) remember(id Seen) {
	// A time of the future, which a producer may write, makes nobody forget what was sent just now.
	p.deal.ev.Forget = min(p.clock, p.lastSeenMs, id.At) - p.settings.Dedup.Milliseconds() - seenSlackMs
	p.ids.add([]Seen{id}, 0)
	p.deal.ev.Seen = p.ids.order
	p.lastSeenMs = id.At
}

// againFirst gives out the open messages that go before new ones, and returns those that go behind them.
func (d *desk) againFirst(log Records, p *pass, free []message) (failing []message, err error) {
	if p.failingLast {
		free, failing = p.putBehind(free)
	}
	err = d.again(log, p, free)
	redelivered := len(free) > 0 && len(p.deal.ev.Give) > 0
	if redelivered && !p.failingLast && !p.deal.anyRoom() {
		d.crowded = true
	}
	return failing, err
}

// readOpen is finder.collect for one open message.
func (d *desk) readOpen(log Records, settings *Settings, m *message) ([]record.Record, []record.Offset, error) {
	delayed := m.turn == 0 && m.free > 0 && !settings.Order // in a FIFO queue, free also orders the keys
	if delayed {
		return d.t.positions.collectDelayed(d.t.Context(), log, &d.old, settings, m.offset)
	}
	return d.old.collect(d.t.Context(), log, []record.Offset{m.offset}, 1, 1)
}

// again gives out open messages, in this order.
func (d *desk) again(log Records, p *pass, free []message) error {
	for _, m := range free {
		if !p.deal.anyRoom() {
			break
		}
		if p.deal.enoughOf(m.key) || !p.deal.wants(&m) {
			continue
		}
		found, gone, err := d.readOpen(log, &p.settings, &m)
		if err != nil {
			return err
		}
		p.deal.ev.Gone = append(p.deal.ev.Gone, gone...)
		if len(found) > 0 {
			p.deal.measure(&found[0])
			give := p.deal.give
			if p.settings.lastDeliveryIsNext(&m) {
				give = p.deal.giveAlone
			}
			given := give(&found[0], m.facts)
			if given && m.offset < p.deal.ev.Next { // in a FIFO or fair queue it may be new
				p.deal.open = append(p.deal.open, len(p.deal.ev.Give)-1)
			}
		}
	}
	return nil
}
