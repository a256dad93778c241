package queue

import (
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Before each Take, the leader moves skipped messages to pages (skipped.go), and searches those pages for the receive.
//
//  1. The first page that may hold a message for the receive is a barrier. The Take delivers nothing behind it, so
//     messages keep their order.
//  2. When nothing is left to deliver before the barrier, the leader reads the page's records. The page comes back only
//     if the receive accepts one of them, so a search without a match writes nothing.
//  3. The leader keeps the distinct labels of each page, so later receives need not read it again.

// pageLabelsMax bounds the labels that a desk keeps for its pages. Each receive reads the pages beyond it again.
const pageLabelsMax = 250_000

// pageDetailsMax bounds the details of those labels, in bytes (see Merger). Under pressure, labels get none.
const pageDetailsMax = 40 << 20

// pageLabels is what the leader knows about the messages on a page.
type pageLabels struct {
	distinct  []any  // nil: unknown
	details   int    // bytes
	refusedBy uint64 // the last TakeRequest.search that has refused all messages
}

// pageIndex is not replicated. A new leader reads the pages again.
type pageIndex struct {
	pages           map[place]pageLabels
	labels, details int
}

// retain forgets all pages but these.
func (x *pageIndex) retain(pages []page) {
	g := group{pages: pages}
	for at, known := range x.pages {
		if _, exists := g.page(at); !exists {
			x.labels -= len(known.distinct)
			x.details -= known.details
			delete(x.pages, at)
		}
	}
}

// refused notes that a receive has refused all messages of a page, with these labels.
func (x *pageIndex) refused(at place, c *customer, labels set[any], pressure Pressure) {
	if x.pages == nil {
		x.pages = map[place]pageLabels{}
	}
	x.labels -= len(x.pages[at].distinct)
	x.details -= x.pages[at].details
	distinct, details := slices.Collect(maps.Keys(labels)), 0
	if merger, ok := c.picker.(Merger); ok {
		room := pageDetailsMax - x.details
		if pressure > WithinShare {
			room = 0
		}
		distinct, details = merger.Merge(distinct, room)
	}
	known := pageLabels{refusedBy: c.search}
	if x.labels+len(distinct) <= min(pageLabelsMax, allowances[pressure].cached) {
		known.distinct, known.details = slices.Clip(distinct), details
		x.labels += len(distinct)
		x.details += details
	}
	x.pages[at] = known
}

// mayMatch returns false if a receive certainly refuses all messages of a page.
func (x *pageIndex) mayMatch(at place, c *customer) bool {
	if c.picker == nil {
		return true
	}
	known := x.pages[at]
	return known.refusedBy != c.search && (known.distinct == nil || slices.ContainsFunc(known.distinct, c.picker.Wants))
}

// searchSkipped prepares a Take for customers who can share one. It returns the barrier, or nil if there is none. more
// says that another call would move the barrier.
func (d *desk) searchSkipped(log Records, customers []*customer) (barrier *message, more bool, err error) {
	settings, c := d.t.s.cfg.Settings(d.name), customers[0]
	if slices.ContainsFunc(customers, func(c *customer) bool { return c.Max == 0 }) {
		err = d.pageInExpired(log, &settings)
	}
	if err != nil || !slices.ContainsFunc(customers, func(c *customer) bool { return c.Max > 0 }) {
		return nil, false, err
	}
	if c.picker != nil {
		c.picker.Reset()
		if err := d.pageOutSkipped(c, &settings); err != nil {
			return nil, false, err
		}
	}
	for reads := 0; ; reads++ {
		pages := d.pagesFor(c)
		if len(pages) == 0 {
			return nil, false, nil
		}
		barrier = pages[0].head()
		room, until := 0, maxOffset
		d.t.s.cfg.Machine.view(d.name, func(g *group, now int64) {
			if !g.anyBefore(barrier, c.picker, now, &settings) {
				room = g.roomFor(pages[0], now, &settings)
			}
			// Pages may overlap. Messages that have to wait for the next page must not use up the remaining room.
			if g.nearlyFull(&settings) && len(pages) > 1 && pages[1].skipped.priority == barrier.priority {
				until = pages[1].oldest
			}
		})
		if room == 0 || reads == readPages {
			return barrier, room > 0, nil
		}
		matches, err := d.inspect(log, pages[0], c)
		if matches {
			err = d.pageInSkipped(log, pages[0], room, until)
		}
		if err != nil {
			return nil, false, err
		}
	}
}

// missedDue reports whether a Picker has yet to see delayed messages that are due, and can come back from their pages.
// Messages that it has just refused may make room for them.
func (d *desk) missedDue(deal *dealing) (missed bool) {
	if deal.picker == nil {
		return false
	}
	settings := d.t.s.cfg.Settings(d.name)
	d.t.s.cfg.Machine.viewFree(d.name, func(g *group, now int64) {
		missed = g.nearing(now) && (len(deal.labels) > 0 || g.pageRoom(now, &settings) > 0)
	})
	return missed
}

// pagesFor returns the pages that may hold a message for a receive, in the order of delivery.
func (d *desk) pagesFor(c *customer) (pages []page) {
	d.t.s.cfg.Machine.viewFree(d.name, func(g *group, _ int64) { pages = g.skippedPages() })
	d.index.retain(pages)
	pages = slices.DeleteFunc(pages, func(p page) bool { return !d.index.mayMatch(p.place, c) })
	slices.SortFunc(pages, func(a, b page) int { return inDelivery(a.head(), b.head()) })
	return pages
}

// anyBefore reports whether a receive may get an open message that goes before a barrier. picker may be nil.
func (g *group) anyBefore(barrier *message, picker Picker, now int64, settings *Settings) (found bool) {
	g.free(now, func(m *message) bool {
		ready := inDelivery(m, barrier) < 0 && !settings.dead(m, now) && !g.awaitsUnread(m, settings)
		found = ready && (picker == nil || picker.Wants(m.label))
		return !found
	})
	return found
}

// inspect reports whether a page has to come back for a receive. So does a page whose records were deleted.
func (d *desk) inspect(log Records, p page, c *customer) (bool, error) {
	if c.picker == nil {
		return true, nil
	}
	defer c.picker.Reset()
	offsets, err := offsetsOn(log, p)
	if err != nil || len(offsets) == 0 {
		return err == nil, err
	}
	var labels set[any]
	for i := range offsets {
		found, _, err := d.old.collect(d.t.Context(), log, offsets[i:i+1], 1, 1)
		if err != nil || len(found) == 0 {
			return err == nil, err
		}
		accepted, label := c.picker.Pick(&found[0])
		if accepted {
			return true, nil
		}
		labels.add(label)
	}
	d.index.refused(p.place, c, labels, d.t.account.Pressure())
	return false, nil
}

// pageInSkipped brings back the messages of a page that lie before an offset, as far as there is room.
func (d *desk) pageInSkipped(log Records, p page, room int, until record.Offset) error {
	list, err := readPage(log, p)
	if err != nil {
		return err
	}
	turn := Turn{place: p.place, Read: p.read, Due: never}
	for i, l := range list {
		if i == room || l.Offset >= until {
			turn.Left, turn.Oldest = len(list)-i, l.Offset
			break
		}
		turn.List = append(turn.List, l.Waiting)
	}
	_, err = d.t.propose(d.t.Context(), &PageIn{Group: d.name, Turns: []Turn{turn}})
	return err
}

func (d *desk) pageInExpired(log Records, settings *Settings) error {
	var p page
	var found bool
	d.t.s.cfg.Machine.view(d.name, func(g *group, now int64) { p, found = g.expiredPage(now, settings) })
	if !found {
		return nil
	}
	return d.pageInSkipped(log, p, p.left, maxOffset)
}

// pageOutSkipped moves messages that a receive refuses to pages, if there are many.
func (d *desk) pageOutSkipped(c *customer, settings *Settings) error {
	if !settings.SkippedPages || settings.Order {
		return nil
	}
	var lists [][]message
	d.t.s.cfg.Machine.view(d.name, func(g *group, now int64) { lists = g.surplus(c.picker, now, settings) })
	for _, list := range lists {
		ev := &PageOut{Group: d.name, Skipped: true}
		var labels set[any]
		for _, m := range list {
			ev.List = append(ev.List, Waiting{Later{Offset: m.offset}, m.facts})
			labels.add(m.label)
		}
		if res, err := d.t.propose(d.t.Context(), ev); err != nil || res.Stale {
			return err
		}
		d.t.s.cfg.Machine.view(d.name, func(g *group, _ int64) {
			if n := len(g.pages); n > 0 && g.pages[n-1].oldest == list[0].offset {
				d.index.refused(g.pages[n-1].place, c, labels, d.t.account.Pressure())
			}
		})
	}
	return nil
}

// surplus divides the messages that a Picker refuses into full pages. While there is room, the first messages stay in
// memory, because their consumer may only lack credit.
func (g *group) surplus(picker Picker, now int64, settings *Settings) (lists [][]message) {
	most, pages := settings.openMax(g.openCount()), min(skippedPagesMax, settings.allowance().pages)
	size, keep := max(most/50, 1), most/10
	if g.nearlyFull(settings) {
		keep = 0
	}
	if g.counted(settings) < 2*keep || len(g.pages) >= pages {
		return nil
	}
	var refused []*message
	g.free(now, func(m *message) bool {
		pageable := m.turn == 0 && m.key == 0 && !settings.dead(m, now)
		if pageable && !picker.Wants(m.label) {
			refused = append(refused, m)
		}
		return true
	})
	if len(refused) < 2*keep {
		return nil
	}
	slices.SortFunc(refused, inDelivery)
	var list []message
	for _, m := range refused[keep:] {
		if len(list) > 0 && list[0].priority != m.priority {
			list = list[:0]
		}
		list = append(list, *m)
		if len(list) == size {
			lists = append(lists, list)
			list = nil
		}
	}
	return lists[:min(len(lists), pages-len(g.pages))]
}
