package stomp

import (
	"container/list"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// unacked is a delivery that the client has yet to acknowledge, or to commit. conn.mu guards it.
type unacked struct {
	*jms.Delivery
	id           string
	subscription *subscription
	place        *list.Element
	verb         mq.Verb // set while it is in a transaction
}

// track returns the ID with which the client acknowledges a delivery. Many clients assume that it is the message ID, so
// it differs only if that is ambiguous or would not survive the way to the client and back.
func (s *subscription) track(d *jms.Delivery) string {
	c, id := s.conn, d.Message.ID
	if s.Browse {
		return id
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	unsafe := func(r rune) bool { return r <= ' ' || r == utf8.RuneError }
	for c.unacked[id] != nil || len(id) > mq.MaxName || strings.ContainsFunc(id, unsafe) {
		c.repeats++
		id = "ID:" + c.session + ":" + strconv.Itoa(c.repeats)
	}
	u := &unacked{Delivery: d, id: id, subscription: s}
	u.place, c.unacked[id] = s.unacked.PushBack(u), u
	return id
}

// acknowledge handles ACK and NACK. It ignores an ID that is not outstanding: an earlier cumulative ACK may have
// covered it, or its subscription has ended, or does not acknowledge.
func (c *conn) acknowledge(f *frame) error {
	t, err := c.transactionOf(f)
	if err != nil {
		return err
	}
	id := f.first("message-id", "id")
	if c.version == v12 {
		id = f.first("id", "message-id")
	}
	if id == "" {
		return invalidf("%s needs the header id or message-id", f.command)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	last := c.unacked[id]
	if last == nil || last.verb != 0 {
		return nil
	}
	verb, covered := verbOf(f, last.subscription), []*unacked{last}
	if verb != mq.Reject || f.headers["requeue"] != "" { // ActiveMQ's NACK dead-letters one message in any mode
		covered = last.covered()
	}
	if t != nil {
		t.enlist(verb, covered)
	} else {
		c.settle(verb, covered...)
	}
	return nil
}

// verbOf lets NACK dead-letter as ActiveMQ does, and requeue on the destinations that only RabbitMQ has.
func verbOf(f *frame, s *subscription) mq.Verb {
	switch {
	case f.command == "ACK":
		return mq.Ack
	case f.flag("requeue"), f.headers["requeue"] == "" && s.Destination.Kind == jms.Exchange:
		return mq.Nack
	}
	return mq.Reject
}

// covered lists the deliveries that an acknowledgement of u applies to, oldest first.
func (u *unacked) covered() []*unacked {
	all := []*unacked{u}
	for e := u.place.Prev(); e != nil && u.subscription.cumulative; e = e.Prev() {
		earlier := e.Value.(*unacked)
		if earlier.verb == mq.Reject { // it has covered only itself
			continue
		}
		if earlier.verb != 0 {
			break
		}
		all = append(all, earlier)
	}
	slices.Reverse(all)
	return all
}

// settle ends deliveries. The caller holds mu.
func (c *conn) settle(verb mq.Verb, all ...*unacked) {
	deliveries := make([]*jms.Delivery, len(all))
	for i, u := range all {
		deliveries[i] = u.Delivery
		u.subscription.unacked.Remove(u.place)
		delete(c.unacked, u.id)
	}
	c.Settle(verb, deliveries...)
}

// requeue gives up the deliveries of a closed subscription. Those in a transaction wait for its end.
func (s *subscription) requeue() {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	s.closed = true
	var all []*unacked
	for e := s.unacked.Front(); e != nil; e = e.Next() {
		if u := e.Value.(*unacked); u.verb == 0 {
			all = append(all, u)
		}
	}
	s.conn.settle(mq.Requeue, all...)
}
