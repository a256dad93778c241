package dispatch

import (
	"cmp"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// settler collects settlements while the store is busy with earlier ones. Consumers get their credit back at once.
type settler struct {
	next      round
	rounds    uint64 // finished
	settling  bool   // a goroutine runs
	unstored  int    // tokens
	requeuing int    // those of them that become ready again; no Take begins before they have
}

// round is the settlements that are stored together.
type round struct {
	tokens   [mq.Nack + 1][]mq.Token // by verb
	receipts []receipt
	done     chan struct{} // nil if nobody waits
	awaited  bool          // a consumer has credit for the messages that become ready again
}

// receipt is the last settlement of a proxy in a round.
type receipt struct {
	to     *attachment
	number uint64
}

func requeues(v mq.Verb) bool { return v == mq.Requeue || v == mq.Return || v == mq.Nack }

func (s *settler) count(verb mq.Verb, tokens int) {
	s.unstored += tokens
	if requeues(verb) {
		s.requeuing += tokens
	}
}

func (s *settler) queueSettlement(verb mq.Verb, tokens ...mq.Token) {
	s.next.tokens[verb] = append(s.next.tokens[verb], tokens...)
	s.count(verb, len(tokens))
}

// giveBack requeues messages ahead of all that are not delivered yet.
func (h *home) giveBack(verb mq.Verb, tokens []mq.Token) {
	if len(tokens) > 0 {
		slices.SortFunc(tokens, func(a, b mq.Token) int { return cmp.Compare(a.Offset, b.Offset) })
		h.queueSettlement(verb, tokens...)
		h.rewind = true
	}
}

func (h *home) startSettling() {
	if h.settling {
		return
	}
	switch r := h.nextRound(); {
	case r == nil:
	case h.volatile != nil:
		_ = h.storeRound(r) // a volatile store does not fail
		h.finishRound(r)
	default:
		h.d.spawn(func() { h.runRounds(r) })
	}
}

func (h *home) nextRound() *round {
	for _, a := range h.attachments {
		if a.settled > 0 {
			h.next.receipts, a.settled = append(h.next.receipts, receipt{a, a.settled}), 0
		}
	}
	if h.unstored == 0 && h.next.receipts == nil && h.next.done == nil {
		return nil
	}
	r := h.next
	r.awaited = len(h.ready) > 0 && !h.selective()
	h.next, h.settling = round{}, true
	return &r
}

func (h *home) runRounds(next *round) {
	for next != nil {
		r := next
		if err := h.d.contain(func() error { return h.storeRound(r) }); err != nil {
			if !h.pauseAfter(err) {
				return
			}
			if api.CodeOf(err) == api.CodePolicyViolation { // the queue is read-only, so its consumers lose their locks
				h.close(nil)
				return
			}
			continue
		}
		next = nil
		h.do(func() {
			h.finishRound(r)
			next = h.nextRound()
		})
	}
}

func (h *home) storeRound(r *round) error {
	for verb, tokens := range r.tokens {
		settle := h.store.Settle
		if store, ok := h.store.(mq.Redeliverer); ok && r.awaited && requeues(mq.Verb(verb)) {
			settle = store.Redeliver
		}
		for part := range slices.Chunk(tokens, 8*takeMax) {
			if err := settle(h.ctx, mq.Verb(verb), part); err != nil {
				return err
			}
		}
	}
	return nil
}

func (h *home) finishRound(r *round) {
	h.settling = false
	h.rounds++
	for verb, tokens := range r.tokens {
		h.count(mq.Verb(verb), -len(tokens))
	}
	for _, receipt := range r.receipts {
		receipt.to.send(frame{kind: kindStored, number: receipt.number})
	}
	if r.done != nil {
		close(r.done)
	}
}
