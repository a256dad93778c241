package dispatch

import (
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// attachment is a proxy as its home knows it. The home's mutex guards it.
type attachment struct {
	h       *home
	link    *link
	number  uint64
	members map[uint64]*member
	blocked bool   // the link is congested
	unblock func() // for link.congested
	settled uint64 // the number of a settlement that the next round of the store completes, or 0
}

type tokenSet map[mq.Token]struct{}

func (s tokenSet) remove(t mq.Token) bool {
	before := len(s)
	delete(s, t)
	return len(s) < before
}

func (s tokenSet) list() []mq.Token { return slices.Collect(maps.Keys(s)) }

func (a *attachment) send(f frame) {
	f.queue, f.attachment, f.term = a.h.queue.ID, a.number, a.h.term
	a.link.send(f)
}

// attach replaces what the home knows of a broker's consumers.
func (h *home) attach(l *link, f *frame) {
	previous := h.detach(l)
	a := &attachment{h: h, link: l, number: f.attachment, members: map[uint64]*member{}}
	a.unblock = func() { h.do(func() { a.setBlocked(false) }) }
	h.attachments[l] = a
	claim := func(t mq.Token) bool { return previous.remove(t) || h.unclaimed.remove(t) }
	for i := range f.registrations {
		a.register(&f.registrations[i], claim)
	}
	for _, s := range f.settlements {
		claimed := a.settle(s, claim)
		// A mirror stores no acknowledgement, so a lock that has gone was replaced by the state of its source. Before
		// that, while a switchover can still be canceled, a token that cannot be claimed is stored or on its way.
		if m := a.members[s.consumer]; m != nil && claimed < len(s.tokens) && !requeues(s.verb) && h.isFollowing() {
			m.send(frame{kind: kindRevoked})
		}
		h.rewind = h.rewind || requeues(s.verb)
	}
	h.giveBack(mq.Return, previous.list()) // these deliveries never arrived
}

// detach removes a broker's consumers, and returns the tokens that they held.
func (h *home) detach(l *link) tokenSet {
	a := h.attachments[l]
	if a == nil {
		return nil
	}
	delete(h.attachments, l)
	held := tokenSet{}
	for _, m := range a.members {
		maps.Copy(held, m.held)
		m.held = nil
		h.end(m)
	}
	return held
}

func (a *attachment) handle(f *frame) {
	h := a.h
	switch m := a.members[f.consumer]; {
	case f.kind == kindRegister:
		for i := range f.registrations {
			a.register(&f.registrations[i], h.unclaimed.remove)
		}
	case f.kind == kindSettle:
		for _, s := range f.settlements {
			m := a.members[s.consumer]
			if m == nil {
				a.settled = s.number
				continue
			}
			a.settle(s, m.held.remove)
			h.rewind = h.rewind || s.verb == mq.Return || requeues(s.verb) && m.phase == ended
			h.refresh(m)
		}
	case f.kind == kindDetach:
		h.giveBack(mq.Return, h.detach(a.link).list())
	case m == nil:
	case f.kind == kindCancel:
		h.end(m)
		h.cancelled = append(h.cancelled, m)
		if f.active && len(m.held) > 0 {
			h.closing = m
		}
	case f.kind == kindPrefetch:
		m.info.Prefetch = int(min(f.number, prefetchMax))
		h.refresh(m)
	case f.kind == kindAllow:
		m.limit = f.number
		h.refresh(m)
	case f.kind == kindDrain:
		m.limit = f.number
		h.beginDrain(m, uint64(f.window))
		h.refresh(m)
	case f.kind == kindWindow:
		m.unwritten, m.window = m.unwritten-int(f.number), f.window
		h.refresh(m)
	}
}

// register adds a consumer with those of its tokens that it can claim.
func (a *attachment) register(r *registration, claim func(mq.Token) bool) {
	h := a.h
	m := &member{registration: *r, from: a, held: tokenSet{}, index: -1}
	m.phase, m.tokens = ended, nil
	a.members[m.id] = m
	for _, t := range r.tokens {
		if claim(t) {
			m.held[t] = struct{}{}
		}
	}
	h.beginDrain(m, r.drain)
	if len(m.groups) > 0 {
		h.addHolder(m, false)
	}
	if len(m.held) < len(r.tokens) {
		m.send(frame{kind: kindRevoked, number: uint64(len(r.tokens) - len(m.held))})
	}
	switch {
	case !h.d.alive(m.info.Owner):
		h.evict(m)
	case r.phase == joining:
		m.phase, h.joiners = joining, append(h.joiners, m)
	case r.phase == getting:
		m.phase, h.getters, h.used = getting, append(h.getters, m), time.Now()
	case r.phase == consuming:
		m.reattached = true
		h.enrol(m)
	case r.phase == cancelling:
		h.cancelled, h.consumed = append(h.cancelled, m), h.consumed || m.rank > 0
	}
	if h.queue.Settings.SingleActive && m.info.Active && m.phase == ended && len(m.held) > 0 &&
		(h.active == nil || h.active.phase == ended) {
		h.active, h.resigned = m, time.Now()
	}
	h.refresh(m)
}

// settle queues a settlement for the store, and counts its tokens. One that cannot be claimed is settled already.
func (a *attachment) settle(s settlement, claim func(mq.Token) bool) (claimed int) {
	a.settled = s.number
	for _, t := range s.tokens {
		if claim(t) {
			a.h.queueSettlement(s.verb, t)
			claimed++
		}
	}
	a.countSettled(s, claimed)
	return claimed
}

func (a *attachment) setBlocked(blocked bool) {
	a.blocked = blocked
	for _, m := range a.members {
		a.h.refresh(m)
	}
}
