package queue

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// Messages that are due late do not stay in memory. When there are many of them, the leader writes a list of those that
// are due last into the partition's log: a page (PageOut). Shortly before the first message of a page is due, it reads
// the list again, and has those messages back that are due soon (PageIn). So what is kept, in memory and in
// checkpoints, is a few numbers for each page, however many messages wait.
//
// A page lies behind its messages in the log, and retention removes the log from its beginning. So a page is there for
// as long as any of its messages.

// place says where an event is in the log.
type place struct {
	entry raftlog.Index
	event int // which one of its command
}

func (p place) compare(q place) int {
	return cmp.Or(cmp.Compare(p.entry, q.entry), cmp.Compare(p.event, q.event))
}

// page is what a group knows of a list of messages in the log.
type page struct {
	place
	read   int           // how many messages of the list are not on the page any more: the first ones
	left   int           // how many are; never 0
	oldest record.Offset // the first one of these in the log
	due    int64         // when the first of them is due, Unix ms
	last   int64         // when the last of them is due
	key    key           // of all of them, if they wait for their turn (backlog.go); due is never then

	skipped skipped // of messages that a Picker has refused; due is never then, too
}

func (g *group) page(at place) (int, bool) {
	return slices.BinarySearchFunc(g.pages, at, func(p page, at place) int { return p.compare(at) })
}

// paged is how many messages are on pages.
func (g *group) paged() (n int) {
	for i := range g.pages {
		n += g.pages[i].left
	}
	return n
}

func (g *group) pageOut(e *PageOut, at place) Result {
	if len(e.List) == 0 {
		return Result{Stale: true}
	}
	p := page{place: at, left: len(e.List), oldest: g.next, due: e.List[0].Due, last: e.List[len(e.List)-1].Due}
	for _, w := range e.List {
		m := g.open[w.Offset]
		if w.key = e.Key; m == nil || m.turn > 0 || m.facts != w.facts || m.free > w.Due || m.free < w.Due && e.Key == 0 {
			return Result{Stale: true}
		}
		p.oldest = min(p.oldest, w.Offset)
	}
	for _, w := range e.List {
		g.remove(g.open[w.Offset])
	}
	if e.Key != 0 {
		p.key, p.due = e.Key, never
	}
	g.pages = append(g.pages, p)
	g.findBacklogs()
	return Result{}
}

func (g *group) pageIn(e *PageIn) Result {
	res := Result{Stale: true}
	for _, t := range e.Turns {
		i, ok := g.page(t.place)
		if !ok || g.pages[i].read != t.Read {
			continue
		}
		p := &g.pages[i]
		for _, w := range t.List {
			if w.key = p.key; w.Offset < g.next && g.open[w.Offset] == nil {
				g.add(&message{offset: w.Offset, free: w.Due, facts: w.facts})
			}
		}
		if p.read, p.left, p.oldest = p.read+len(t.List), t.Left, t.Oldest; p.key == 0 {
			p.due = t.Due
		}
		if t.Left == 0 {
			g.pages = slices.Delete(g.pages, i, i+1)
		}
		res.Stale = false
	}
	g.findBacklogs()
	return res
}

const (
	// pageAhead is how long before they are due messages come back into memory, at least. The leader looks every second.
	pageAhead = 2 * time.Second
	// pagesMax bounds the pages of a group. Each has a tenth of openMax, but for old ones.
	pagesMax = 10_000
	// listedMax bounds how many messages a desk has in memory of the pages that it has read.
	listedMax = 50_000
	// readPages is how many pages a desk reads before it looks who waits.
	readPages = 8
)

// nearing says that a message on a page is due until then.
func (g *group) nearing(until int64) bool {
	return slices.ContainsFunc(g.pages, func(p page) bool { return p.due <= until })
}

// pageRoom is how many messages may come back from pages. While workers have enough to do, many come at a time.
func (g *group) pageRoom(now int64, settings *Settings) int {
	if !slices.ContainsFunc(g.pages, func(p page) bool { return p.key == 0 && !p.isSkipped() }) {
		return 0
	}
	most, counted := settings.openMax(g.openCount()), g.counted(settings)
	room, enough := min(most*3/4-counted, most/4), max(most/100, 1)
	if room < most/10 && len(g.ready(now, enough, settings)) == enough {
		return 0
	}
	if room <= 0 && g.nearing(now) { // the rest of the room is for new messages, but these must not overtake for ever
		if counted >= most {
			return g.reserve(now, settings)
		}
		return min(most-counted, enough)
	}
	return room
}

// thinnest is the page with the fewest messages, if there are many more pages than their messages need. What is on it
// comes back, and goes to another page together with others. That would break the order of pages that belong to keys.
func (g *group) thinnest(most int) []page {
	if len(g.backlogs) > 0 || len(g.pages) <= 16 {
		return nil
	}
	delayed := slices.DeleteFunc(slices.Clone(g.pages), page.isSkipped)
	if len(delayed) <= 16+2*(g.paged()-g.skippedCount())/max(most/10, 1) {
		return nil
	}
	return []page{slices.MinFunc(delayed, func(a, b page) int { return cmp.Compare(a.left, b.left) })}
}

// late are messages that can go to a page. There are none unless it would be a large one.
func (g *group) late(now int64, settings *Settings) (list []Waiting) {
	most := settings.openMax(g.openCount())
	for _, m := range g.due {
		if m.turn == 0 && m.key == 0 && m.free > now+4*pageAhead.Milliseconds() {
			list = append(list, Waiting{Later{m.offset, m.free}, m.facts})
		}
	}
	if len(list) < most/20 {
		return nil
	}
	return lastDue(list, max(most/10, 1))
}

// lastDue returns those n messages that are due last, in order.
func lastDue(list []Waiting, n int) []Waiting {
	slices.SortFunc(list, func(a, b Waiting) int {
		return cmp.Or(cmp.Compare(a.Due, b.Due), cmp.Compare(a.Offset, b.Offset))
	})
	return list[max(len(list)-n, 0):]
}

// turnPages has messages back in memory that are nearly due, and has others wait in the log, if many are in memory that
// are due late. To read many pages takes time in which nobody is served. So each call reads a few of them: the messages
// are not due yet. It goes on only if they are, and there are no others to give out.
func (d *desk) turnPages(log Records) error {
	settings := d.t.s.cfg.Settings(d.name)
	for first := true; !settings.KeysOnly; first = false {
		var near []page
		var late []Waiting
		var room, pages int
		var until int64
		d.t.s.cfg.Machine.viewFree(d.name, func(g *group, now int64) {
			most := settings.openMax(g.openCount())
			pages, until = len(g.pages), now+2*pageAhead.Milliseconds()
			if room = g.pageRoom(now, &settings); room > 0 && (first && g.nearing(now+pageAhead.Milliseconds()) ||
				g.nearing(now) && len(g.ready(now, 1, &settings)) == 0) {
				near = slices.Clone(g.pages)
			} else if thin := g.thinnest(most); len(thin) > 0 && thin[0].left <= room {
				near, until = thin, math.MaxInt64
			} else if n := g.counted(&settings); n >= most/4 && !settings.Order && pages < settings.allowance().pages &&
				(now >= d.noneLate || n >= d.noneAmong+most/20) {
				if late = g.late(now, &settings); len(late) == 0 {
					d.noneLate, d.noneAmong = now+100, n
				}
			}
		})
		ev := Event(&PageOut{Group: d.name, List: late})
		if len(near) > 0 {
			turns, err := d.turns(log, near, room, pages, until)
			if err != nil {
				return err
			}
			ev = &PageIn{Group: d.name, Turns: turns}
		} else if len(late) == 0 {
			return nil
		}
		if _, err := d.t.propose(d.t.Context(), ev); err != nil {
			return err
		}
	}
	return nil
}

// pageRead is what a desk remembers of a page: else it would read the page again for each message.
type pageRead struct {
	read int // as that of the page
	next []listed
}

// listed is a message on a page.
type listed struct {
	Waiting
	oldest record.Offset // the first one in the log, of this one and those behind it on the page
}

// turns takes up to so many messages from pages that are due until then, those that are due first.
func (d *desk) turns(log Records, from []page, room, pages int, until int64) (out []Turn, err error) {
	slices.SortFunc(from, func(a, b page) int { return cmp.Compare(a.due, b.due) })
	if d.pages == nil || len(d.pages) > pages {
		d.pages = map[place]pageRead{} // the queue was purged
	}
	reads, cached := 0, min(listedMax, allowances[d.t.account.Pressure()].cached)
	for _, p := range from {
		if p.due > until || room <= 0 || reads == readPages {
			break
		}
		known := d.pages[p.place]
		list := known.next
		if known.read != p.read || len(list) == 0 || len(list) < p.left && list[len(list)-1].Due <= until {
			if list, err = readPage(log, p); err != nil {
				return nil, err
			}
			reads++
		}
		t := Turn{place: p.place, Read: p.read}
		for len(t.List) < min(room, len(list)) && list[len(t.List)].Due <= until {
			t.List = append(t.List, list[len(t.List)].Waiting)
		}
		room -= len(t.List)
		if list = list[len(t.List):]; len(list) > 0 { // else it has ended, or is not in the log any more, as its messages
			t.Left, t.Due, t.Oldest = p.left-len(t.List), list[0].Due, list[0].oldest
			d.pages[p.place] = pageRead{p.read + len(t.List), slices.Clone(list[:min(len(list), cached/pages)])}
		} else {
			delete(d.pages, p.place)
		}
		out = append(out, t)
	}
	return out, nil
}

// withPages adds messages on pages to others, whose offsets ascend. It returns the first ones of all, up to so many.
func withPages(
	log Records, pages []page, offsets []record.Offset, from record.Offset, most int,
) ([]record.Offset, error) {
	slices.SortFunc(pages, func(a, b page) int { return cmp.Compare(a.oldest, b.oldest) })
	for _, p := range pages {
		if len(offsets) >= most && p.oldest > offsets[most-1] {
			break
		}
		list, err := readPage(log, p)
		if err != nil {
			return nil, err
		}
		for _, l := range list {
			if l.Offset >= from {
				offsets = append(offsets, l.Offset)
			}
		}
		slices.Sort(offsets)
		offsets = offsets[:min(len(offsets), most)]
	}
	return offsets[:min(len(offsets), most)], nil
}

// readPage reads what is on a page: nothing, if retention has removed it.
func readPage(log Records, p page) ([]listed, error) {
	cmd, err := log.Command(p.entry)
	if err != nil || cmd == nil {
		return nil, err
	}
	events, err := decodeCommand(cmd)
	if err != nil {
		return nil, err
	}
	if p.event < len(events) {
		if all := listOf(events[p.event]); len(all) == p.read+p.left {
			list, oldest := make([]listed, p.left), record.Offset(math.MaxInt64)
			for i := len(list) - 1; i >= 0; i-- {
				w := all[p.read+i]
				oldest = min(oldest, w.Offset)
				list[i] = listed{w, oldest}
			}
			return list, nil
		}
	}
	return nil, fmt.Errorf("entry %d is not a page of a queue", p.entry)
}
