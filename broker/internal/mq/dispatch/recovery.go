package dispatch

import (
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// recovery is the state of a new home until all brokers that may have consumers have made their claims.
type recovery struct {
	awaited   map[*link]bool
	recalled  time.Time
	unclaimed tokenSet // inherited locks
	recovered chan struct{}
}

func (r *recovery) recovering() bool { return len(r.awaited) > 0 }

func (d *Dispatcher) mayHaveConsumers(id api.BrokerID) bool {
	return id == d.route.ID || d.cfg.Directory.Leased(id)
}

func (h *home) beginRecovery(inherited []mq.Token) {
	h.recovery = recovery{awaited: map[*link]bool{}, recalled: time.Now(), unclaimed: tokenSet{}}
	h.recovered = make(chan struct{})
	for _, t := range inherited {
		h.unclaimed[t] = struct{}{}
	}
	for id := range h.d.route.Metadata.Latest().Brokers {
		if h.d.mayHaveConsumers(id) {
			h.recall(h.d.linkTo(id))
		} else {
			h.skipClaims(id)
		}
	}
}

func (h *home) recall(l *link) {
	h.awaited[l] = true
	l.send(frame{kind: kindRecall, queue: h.queue.ID, term: h.term, number: h.id})
}

// finishRecovery requeues the locks that nobody has claimed. A client of a lost broker may have seen their messages.
func (h *home) finishRecovery() {
	if h.awaited != nil && !h.recovering() {
		h.giveBack(mq.Requeue, h.unclaimed.list())
		close(h.recovered)
		h.version++
		h.recovery, h.used = recovery{}, time.Now()
	}
}

// awaitsClaims reports whether deliveries must wait, because unclaimed messages may have to go first. Consumers that
// share all messages see no order, so they need not wait for a broker that is silent.
func (h *home) awaitsClaims() bool { return len(h.unclaimed) > 0 && (h.consumers < 2 || h.selective()) }

func (h *home) linkInterrupted(l *link, lost bool) {
	h.do(func() {
		if lost {
			h.dropPeer(l)
			delete(h.awaited, l)
		} else if h.awaited[l] {
			h.recall(l)
		} else if a := h.attachments[l]; a != nil {
			a.send(frame{kind: kindStored}) // a proxy whose kindDetach was lost repeats it
		}
	})
}

// peerRestarted drops the consumers of a broker's previous process.
func (h *home) peerRestarted(l *link) { h.do(func() { h.dropPeer(l) }) }

func (h *home) dropPeer(l *link) {
	h.early = slices.DeleteFunc(h.early, func(e earlyFrame) bool { return e.from == l })
	if a := h.attachments[l]; a != nil {
		a.send(frame{kind: kindMoved}) // in case the proxy still exists
	}
	h.giveBack(mq.Requeue, h.detach(l).list())
}
