package amqp10

import (
	"cmp"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

var outcomeOf = [...]codec.Value{
	mq.Ack: acceptedState, mq.Requeue: codec.Modified.With(true), mq.Return: codec.Released.With(),
	mq.Reject: codec.Rejected.With(),
}

// verbOf returns 0 for a state that is no outcome.
func verbOf(state codec.Value) mq.Verb {
	switch d, f := state.Composite(); d {
	case codec.Accepted:
		return mq.Ack
	case codec.Rejected:
		return mq.Reject
	case codec.Released:
		return mq.Return
	case codec.Modified:
		if failed, undeliverable := f.Bool(), f.Bool(); undeliverable {
			return mq.Reject
		} else if failed {
			return mq.Requeue
		}
		return mq.Return
	}
	return 0
}

// settlements collects deliveries by their outcome.
type settlements [mq.Reject + 1][]*jms.Delivery

func (s *settlements) add(verb mq.Verb, o *outgoing) {
	if verb == mq.Return && o.delivery.Stream { // a stream repeats no message that the client has released
		verb = mq.Requeue
	}
	s[verb] = append(s[verb], o.delivery)
}

func (s *settlements) apply(model *jms.Conn) {
	for verb, deliveries := range s {
		if len(deliveries) > 0 {
			model.Settle(mq.Verb(verb), deliveries...)
		}
	}
}

func (s *session) disposition(f *codec.Frame) error {
	receiver, first := f.Required().Bool(), f.Required().Uint(0)
	last, settled := f.Uint(first), f.Bool()
	id, outcome, err := splitState(f.Next())
	t, verb := s.transactions[id], verbOf(outcome)
	switch err = cmp.Or(f.Err, err); {
	case err != nil:
		return malformed("disposition", err)
	case !receiver || verb == 0 && !settled: // the broker keeps no state of the client's deliveries
		return nil
	case int32(last-first) < 0:
		return invalidField.errorf("a disposition ends at %d, before its start at %d", last, first)
	case id != "" && t == nil:
		verb = mq.Requeue // the transaction has ended, so this outcome cannot be committed
	}
	outcomes, confirm := s.retire(first, last, verb, settled, t)
	if t != nil {
		t.Ack(outcomes[mq.Ack]...)
		return nil
	}
	outcomes.apply(s.model)
	if confirm && !settled {
		s.model.AfterFlush(func(err error) {
			if err != nil {
				s.model.Abort(err)
				return
			}
			s.locked(func() { s.send(codec.Disposition, roleSender, first, last, true, outcomeOf[verb]) })
		})
	}
	return nil
}

// retire gives an outcome to the deliveries in a range that have none. t may be nil. It reports whether it has found
// such a delivery, or no delivery at all, which is the case for those of a browser.
func (s *session) retire(
	first, last uint32, verb mq.Verb, settled bool, t *transaction,
) (outcomes settlements, confirm bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.between(first, last)
	confirm = len(found) == 0
	for _, o := range found {
		if o.provisional == 0 {
			confirm = true
			verb := cmp.Or(verb, o.consumer.defaultVerb)
			o.consumer.requeued = verb == mq.Requeue
			if outcomes.add(verb, o); t != nil {
				o.provisional, t.retired = verb, append(t.retired, o)
				o.consumer.transacted = true
			}
		}
		if settled || o.provisional == 0 {
			delete(s.unsettled, o.id)
		}
	}
	return outcomes, confirm
}

// between returns the unsettled deliveries in a range, in order. A wide range costs no more than their total number.
func (s *session) between(first, last uint32) (found []*outgoing) {
	if last-first < uint32(len(s.unsettled)) {
		for id := first; id != last+1; id++ {
			if o := s.unsettled[id]; o != nil {
				found = append(found, o)
			}
		}
		return found
	}
	for id, o := range s.unsettled {
		if id-first <= last-first {
			found = append(found, o)
		}
	}
	slices.SortFunc(found, func(a, b *outgoing) int { return cmp.Compare(a.id-first, b.id-first) })
	return found
}
