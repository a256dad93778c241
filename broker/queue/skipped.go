package queue

import (
	"cmp"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Messages that a Picker skips must not fill the room for open messages, or no receive could look past them. So a long
// backlog of them goes to pages (pages.go). Such a page lists ready messages of one priority, in the order of the log.
// This file has the replicated state, which needs feature.SelectorBacklogs. search.go has the leader's part.

const (
	// skippedPagesMax leaves half of a group's pages to delayed messages.
	skippedPagesMax = pagesMax / 2
	// skippedRest is how long a page stays in the log although some of its messages have expired. Without it, messages
	// with different TTLs would have their page rewritten for each of them.
	skippedRest = time.Minute
)

// skipped is what a group knows of a page of skipped messages. It is zero for other pages.
type skipped struct {
	end      record.Offset // follows the last message
	priority uint8
	expires  int64 // when the page comes back because messages have expired, Unix ms; or never
}

func (p page) isSkipped() bool { return p.skipped.end > 0 }

// head stands for the first message of a page of skipped messages, for comparisons by inDelivery.
func (p page) head() *message {
	return &message{offset: p.oldest, facts: facts{priority: p.skipped.priority}}
}

// pageOutSkipped is pageOut for an event with Skipped.
func (g *group) pageOutSkipped(e *PageOut, now int64, at place) Result {
	if len(e.List) == 0 {
		return Result{Stale: true}
	}
	firstExpiry, lastExpiry := int64(never), int64(0)
	for _, w := range e.List {
		if m := g.open[w.Offset]; m == nil || m.turn > 0 || m.facts != w.facts {
			return Result{Stale: true}
		}
		firstExpiry = min(firstExpiry, cmp.Or(w.expires, never))
		lastExpiry = max(lastExpiry, cmp.Or(w.expires, never))
	}
	for _, w := range e.List {
		g.remove(g.open[w.Offset])
	}
	first, last := e.List[0], e.List[len(e.List)-1]
	expires := min(lastExpiry, max(firstExpiry, later(now, skippedRest.Milliseconds())))
	g.pages = append(g.pages, page{place: at, left: len(e.List), oldest: first.Offset, due: never,
		skipped: skipped{end: last.Offset + 1, priority: first.priority, expires: expires}})
	return Result{}
}

// skippedPages returns a copy of the group's pages of skipped messages.
func (g *group) skippedPages() (pages []page) {
	for _, p := range g.pages {
		if p.isSkipped() {
			pages = append(pages, p)
		}
	}
	return pages
}

// skippedCount is the number of skipped messages on pages.
func (g *group) skippedCount() (n int) {
	for _, p := range g.pages {
		if p.isSkipped() {
			n += p.left
		}
	}
	return n
}

// expiredPage returns a page of skipped messages that is to come back, so that its expired messages are discarded.
func (g *group) expiredPage(now int64, settings *Settings) (page, bool) {
	at := settings.expiryTime(now)
	i := slices.IndexFunc(g.pages, func(p page) bool { return p.isSkipped() && p.skipped.expires <= at })
	if i < 0 || g.nearlyFull(settings) {
		return page{}, false
	}
	return g.pages[i], true
}

func (g *group) nearlyFull(settings *Settings) bool {
	return g.counted(settings) >= settings.openMax(g.openCount())*3/4
}

// skippedRoom is how many skipped messages may come back. They may exceed openMax, since open messages wait for them.
func (g *group) skippedRoom(settings *Settings) int {
	return max(settings.openMax(g.baselineAt(settings.pressure).open)*5/4-g.counted(settings), 0)
}

// roomFor is how many messages may come back from a page of skipped messages. Under pressure, all room may be taken by
// messages that wait behind the first page and cannot return to pages. That page then has a little room of its own,
// which only the messages before it use up, so the queue goes on as they are settled.
func (g *group) roomFor(p page, now int64, settings *Settings) int {
	room := g.skippedRoom(settings)
	if room > 0 || settings.pressure == WithinShare {
		return room
	}
	if first, ok := g.firstSkipped(); !ok || first.place != p.place {
		return 0
	}
	room = max(settings.openMax(0)/4, 1)
	head := p.head()
	for m := range g.messages {
		if room == 0 {
			break
		}
		delayed := m.turn == 0 && m.free > now
		if !delayed && inDelivery(m, head) < 0 {
			room--
		}
	}
	return room
}

// firstSkipped returns the page of skipped messages that is delivered first.
func (g *group) firstSkipped() (first page, ok bool) {
	for _, p := range g.pages {
		if p.isSkipped() && (!ok || inDelivery(p.head(), first.head()) < 0) {
			first, ok = p, true
		}
	}
	return first, ok
}

// skippedReady is how many skipped messages a receive without a selector could bring back now.
func (g *group) skippedReady(now int64, settings *Settings) int {
	room := g.skippedRoom(settings)
	if room == 0 {
		if first, ok := g.firstSkipped(); ok {
			room = g.roomFor(first, now, settings)
		}
	}
	return min(g.skippedCount(), room)
}

// skippedVersion is the format of checkpoints with such pages. It extends transactionsVersion: each page ends with a
// uvarint end, a byte priority and a uvarint time of expiry.
const skippedVersion = 9

func putSkipped(b []byte, s skipped) []byte {
	return wire.PutUint(append(wire.PutUint(b, uint64(s.end)), s.priority), uint64(s.expires))
}

func (r *reader) skipped() skipped { return skipped{r.offset(), r.priority(), r.ms()} }

// offsetsOn lists the messages on a page.
func offsetsOn(log Records, p page) ([]record.Offset, error) {
	list, err := readPage(log, p)
	offsets := make([]record.Offset, len(list))
	for i := range list {
		offsets[i] = list[i].Offset
	}
	return offsets, err
}
