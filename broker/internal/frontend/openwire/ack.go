package openwire

import (
	"cmp"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

func (c *conn) acknowledge(ack *codec.MessageAck) (err error) {
	if ack.Kind > codec.ExpiredAck {
		return jms.Errorf(jms.Invalid, "unknown acknowledgement type %d", ack.Kind)
	}
	var t *transaction
	if ack.Kind == codec.StandardAck || ack.Kind == codec.IndividualAck {
		if t, err = c.transaction(ack.Transaction); err != nil {
			return err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.consumers[ack.Consumer]
	if k == nil {
		if t != nil {
			t.failure = cmp.Or(t.failure, errNotHeld)
		}
		return nil
	}
	defer k.grant()
	covered, exact := k.covered(ack)
	k.markSeen(covered)
	switch {
	case k.browser:
		k.forget(covered)
	case ack.Kind == codec.DeliveredAck, ack.Kind == codec.RedeliveredAck:
	case t != nil:
		t.acknowledge(k, covered, exact)
	case ack.Kind == codec.ExpiredAck:
		k.expired(covered)
	case ack.Kind == codec.PoisonAck:
		k.settle(mq.Reject, covered)
	default:
		if ack.Kind == codec.StandardAck && len(covered) > 0 && len(covered) < int(ack.Count) {
			c.WarnOfPartialAck(int(ack.Count), len(covered))
		}
		k.settle(mq.Ack, covered)
	}
	return nil
}

func (k *consumer) search(sequence int64) (position int, found bool) {
	return slices.BinarySearchFunc(k.unacked, sequence, func(e *dispatch, sequence int64) int {
		return cmp.Compare(e.wireID.BrokerSequence, sequence)
	})
}

// find returns the position of a dispatch, or -1. It does not find those of an earlier connection.
func (k *consumer) find(id codec.MessageID) int {
	i, ok := k.search(id.BrokerSequence)
	if ok && k.unacked[i].wireID.Sequence == id.Sequence && k.unacked[i].wireID.Producer == id.Producer {
		return i
	}
	return -1
}

// covered returns the dispatches that an acknowledgement certainly refers to, and whether those are all that it counts.
func (k *consumer) covered(ack *codec.MessageAck) (covered []*dispatch, exact bool) {
	if ack.Kind == codec.DeliveredAck || k.browser { // it settles nothing, and its ends may be settled already
		from, _ := k.search(min(ack.First.BrokerSequence, ack.Last.BrokerSequence))
		to, _ := k.search(max(ack.First.BrokerSequence, ack.Last.BrokerSequence) + 1)
		return slices.Clone(k.unacked[from:max(from, to)]), false
	}
	first, last := k.find(ack.First), k.find(ack.Last)
	switch {
	case last < 0:
		return nil, false
	case ack.Kind == codec.IndividualAck, ack.Count == 1 && first < 0:
		return []*dispatch{k.unacked[last]}, true
	}
	covered = slices.Clone(k.unacked[max(min(first, last), 0) : max(first, last)+1])
	switch {
	case len(covered) <= max(int(ack.Count), 1):
		return covered, len(covered) == int(ack.Count) && (first >= 0 || ack.First == codec.MessageID{})
	case first < 0:
		return covered[len(covered)-1:], false
	}
	// The client has reordered its messages, and has not consumed all of those between the two.
	return []*dispatch{k.unacked[first], k.unacked[last]}, ack.Count == 2
}

func (k *consumer) markSeen(dispatches []*dispatch) {
	for _, e := range dispatches {
		if !e.seen {
			e.seen = true
			k.buffered--
		}
	}
}

// expired disposes of messages that expired in the client's buffer. ActiveMQ keeps the persistent ones as dead letters.
func (k *consumer) expired(dispatches []*dispatch) {
	for _, e := range dispatches {
		if e.persistent {
			k.c.Settle(mq.Reject, e.delivery)
		} else {
			k.c.Settle(mq.Ack, e.delivery)
		}
	}
	k.forget(dispatches)
}

func (k *consumer) settle(verb mq.Verb, dispatches []*dispatch) {
	if len(dispatches) > 0 {
		k.c.Settle(verb, deliveries(dispatches)...)
		k.forget(dispatches)
	}
}

// forget takes time in proportion to the position of the last of the dispatches, which are usually the oldest.
func (k *consumer) forget(dispatches []*dispatch) {
	last := -1
	for _, e := range dispatches {
		if !e.settled {
			e.settled, last = true, max(last, k.find(e.wireID))
			delete(k.held, e.key())
		}
	}
	start := last + 1
	for _, e := range slices.Backward(k.unacked[:start]) {
		if !e.settled {
			start--
			k.unacked[start] = e
		}
	}
	clear(k.unacked[:start])
	k.unacked = k.unacked[start:]
}

func deliveries(dispatches []*dispatch) []*jms.Delivery {
	all := make([]*jms.Delivery, len(dispatches))
	for i, e := range dispatches {
		all[i] = e.delivery
	}
	return all
}
