package dispatch

import (
	"cmp"
	"container/heap"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// member is a consumer, or one get, as its home knows it.
type member struct {
	registration
	from  *attachment
	held  tokenSet
	turn  uint64        // when it last got a message
	index int           // in roster.ready, or -1
	dealt []mq.Delivery // not sent yet
	// reattached says that it was consuming before this attachment.
	reattached bool
	extra      int // credit beyond prefetchMax: see held.go

	// Only plans use these, and one at a time.
	planned     uint64 // the number of the last plan with a seat for it
	unsureUntil uint64 // it may match the messages that were refused up to this value of home.refusals
}

func (m *member) send(f frame) {
	f.consumer = m.id
	m.from.send(f)
}

func (m *member) announce() {
	m.send(frame{kind: kindRegistered, number: m.rank, active: m.info.Active})
}

// credit is the number of messages that the member may still get.
func (m *member) credit() int {
	n := cmp.Or(m.info.Prefetch, prefetchMax+m.extra) - len(m.held)
	if m.info.Pull {
		return min(n, int(min(max(m.limit, m.sent)-m.sent, prefetchMax)))
	}
	return n
}

// roster holds the consumers of a home.
type roster struct {
	consumers int  // members in phase consuming
	exclusive bool // the only consumer is exclusive
	joiners   []*member
	getters   []*member
	ready     rotation // consumers that can take a message
	turns     uint64
	lastRank  uint64
	drains    []drainer
	filters   map[string]*filter // by selector
	history   history
	version   uint64 // changes when a new plan may accept messages that the last one refused

	closing *member // an exclusive consumer that has ended, and is about to settle the messages that it holds

	active    *member   // the single active consumer; it may have ended
	resigned  time.Time // when active ended
	outranked bool      // active gives way to a higher priority when it has settled its messages
}

// admit registers new consumers. A new home first has to know that no broker has an exclusive consumer. The messages
// of one that is closing have to be back in the queue, or later ones would overtake them.
func (h *home) admit() {
	if h.closing != nil && len(h.closing.held) == 0 {
		h.closing = nil
	}
	if len(h.joiners) == 0 || h.recovering() && h.consumers == 0 || h.closing != nil || h.removing || !h.markConsumed() {
		return
	}
	for _, m := range h.joiners {
		if m.phase == joining && !h.awaitsPredecessors(m) {
			h.enrol(m)
		}
	}
	h.joiners = slices.DeleteFunc(h.joiners, func(m *member) bool { return m.phase != joining })
}

// awaitsPredecessors reports whether an exclusive consumer has to wait at a part other than 0. Part 0 has admitted it,
// so the consumers that are still here have ended or are lost. Their messages must be requeued before it gets any.
// At a part without consumers, it waits for the brokers that may have the previous owner.
func (h *home) awaitsPredecessors(m *member) bool {
	if h.consumers == 0 {
		return m.info.Exclusive && h.ownerMayLinger()
	}
	return m.info.Exclusive && h.queue.Partition > 0
}

func (h *home) enrol(m *member) {
	single := h.queue.Settings.SingleActive
	exclusive := m.info.Exclusive && h.queue.Partition == 0 // the other parts refuse nobody
	if h.exclusive || exclusive && (h.consumers > 0 || single) {
		h.end(m)
		m.send(frame{kind: kindEnded, refusal: &mq.Error{Refusal: mq.AccessRefused, Text: fmt.Sprintf(
			"queue '%s' in vhost '%s' in exclusive use", h.queue.Name.Name, h.queue.Name.VHost)}})
		return
	}
	if err := h.addFilter(m.info.Selector); err != nil {
		h.end(m)
		m.send(frame{kind: kindEnded, refusal: &mq.Error{Refusal: mq.PreconditionFailed, Text: err.Error()}})
		return
	}
	h.findOwner(m)
	h.consumers++
	h.turns++
	m.phase, m.turn, m.rank = consuming, h.turns, cmp.Or(m.rank, h.lastRank+1)
	h.exclusive, h.consumed, h.lastRank = exclusive, true, max(h.lastRank, m.rank)
	if !single {
		m.info.Active = !m.info.Sole || m.reattached && m.info.Active // until chooseSole decides
	} else if h.active != nil && h.active.phase == consuming {
		m.info.Active = false
		h.checkOutranked(m)
	}
	if m.info.Sole && !single {
		h.contenders = append(h.contenders, m)
	}
	h.refresh(m) // first, so that the client's next message is behind the cut-off of a plan in use
	h.beginWait(m)
	m.announce()
}

// end stops the deliveries to a member. It keeps its messages.
func (h *home) end(m *member) {
	if m.phase == consuming {
		h.consumers--
		h.removeFilter(m.info.Selector)
		h.exclusive, h.used = false, time.Now()
		if m == h.active {
			h.resigned = h.used
		}
	}
	m.phase = ended
	h.refresh(m)
}

// evict ends a member whose broker has lost its lease, and requeues its messages.
func (h *home) evict(m *member) {
	h.giveBack(mq.Requeue, m.held.list())
	m.held = nil
	h.end(m)
	m.send(frame{kind: kindRevoked})
	m.send(frame{kind: kindEnded, refusal: &mq.Error{
		Refusal: mq.PreconditionFailed, Text: "the connection's broker lost contact with the cluster",
	}})
}

// refresh puts a member into the rotation or takes it out, and forgets a member that is finished.
func (h *home) refresh(m *member) {
	m.extra = h.extraCredit(m)
	ready := m.phase == consuming && m.credit() > 0 && m.unwritten < m.window && !m.from.blocked && !h.excludes(m) &&
		(!h.queue.Settings.SingleActive || m == h.active && !h.outranked)
	if ready != (m.index >= 0) || m.phase == ended {
		h.version++
	}
	if ready && m.index < 0 {
		heap.Push(&h.ready, m)
		h.cutOffPlan(m)
	} else if !ready && m.index >= 0 {
		heap.Remove(&h.ready, m.index)
	}
	if m.phase == ended && len(m.held) == 0 {
		delete(m.from.members, m.id)
	}
}

// consuming lists the consumers in the order of their admission.
func (h *home) consuming() []*member {
	list := make([]*member, 0, h.consumers)
	for _, a := range h.attachments {
		for _, m := range a.members {
			if m.phase == consuming {
				list = append(list, m)
			}
		}
	}
	slices.SortFunc(list, func(a, b *member) int { return cmp.Compare(a.rank, b.rank) })
	return list
}

// rotation is a heap. Its first member has the highest priority, and within that has waited longest.
type rotation []*member

func (r rotation) Len() int { return len(r) }

func (r rotation) Less(i, j int) bool {
	a, b := r[i], r[j]
	return a.info.Priority > b.info.Priority || a.info.Priority == b.info.Priority && a.turn < b.turn
}

func (r rotation) Swap(i, j int) {
	r[i], r[j] = r[j], r[i]
	r[i].index, r[j].index = i, j
}

func (r *rotation) Push(v any) {
	m := v.(*member)
	m.index, *r = len(*r), append(*r, m)
}

func (r *rotation) Pop() any {
	last := len(*r) - 1
	m := (*r)[last]
	(*r)[last], m.index = nil, -1
	*r = (*r)[:last]
	return m
}
