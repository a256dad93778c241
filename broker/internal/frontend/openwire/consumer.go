package openwire

import (
	"hash/maphash"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// scratchMax is the size of the largest encoding buffer that a connection keeps.
const scratchMax = 16 << 10

// consumer is a client's consumer or browser. conn.mu guards it.
type consumer struct {
	c           *conn
	id          codec.ID
	destination jms.Destination
	browser     bool
	source      *jms.Consumer
	closed      bool

	prefetch int
	buffered int // the number of dispatches that count against prefetch
	pulling  *pull

	delivered, allowed int64 // totals, for the credit of source

	unacked []*dispatch          // in the order of dispatch
	held    map[uint64]*dispatch // by record.key
}

// record identifies a stored message.
type record struct {
	from   jms.Destination
	id     string
	offset int64
}

var recordSeed = maphash.MakeSeed()

// key keeps the map of unsettled messages small.
func (r record) key() uint64 { return maphash.Comparable(recordSeed, r) }

// dispatch is a message that the client has not settled.
type dispatch struct {
	record
	delivery            *jms.Delivery
	wireID              codec.MessageID
	seen                bool // the application has received it
	settled, persistent bool
	tx                  *transaction // the open transaction that has acknowledged it
}

func (c *conn) addConsumer(info *codec.ConsumerInfo) error {
	switch {
	case c.consumers[info.ID] != nil:
		return nil
	case info.ID.Type != codec.ConsumerID:
		return jms.Errorf(jms.Invalid, "the consumer has no ID")
	case watchesTemporaries(info):
		c.startAdvisories(info.ID)
		return nil
	case len(c.consumers) >= objectsMax:
		return jms.Errorf(jms.LimitExceeded, "a connection may have %d consumers", objectsMax)
	}
	if err := c.Reserve(objectBytes(info.ID)); err != nil {
		return err
	}
	k := &consumer{
		c: c, id: info.ID, destination: info.Destination, browser: info.Browser, held: map[uint64]*dispatch{},
	}
	source, err := c.subscribe(jms.Subscription{
		Destination: info.Destination, Selector: info.Selector, Name: info.Subscription, Durable: info.Subscription != "",
		NoLocal: info.NoLocal, Browse: info.Browser, Exclusive: info.Exclusive, Priority: int32(int8(info.Priority)),
		Pull: true, // the client's window is not the number of unsettled messages
	}, k)
	if err != nil {
		c.Unreserve(objectBytes(info.ID))
		return err
	}
	k.source, c.consumers[k.id] = source, k
	c.locked(func() { k.setPrefetch(info.Prefetch) })
	source.Start() // clients accept dispatches before the response
	return nil
}

// withConsumer calls f with mu held. It ignores an unknown consumer, since a command may cross the consumer's removal.
func (c *conn) withConsumer(id codec.ID, f func(*consumer)) {
	if k := c.consumers[id]; k != nil {
		c.locked(func() { f(k) })
	}
}

func (k *consumer) setPrefetch(n int32) {
	if k.prefetch = max(int(n), 0); k.browser {
		k.prefetch = max(k.prefetch, 1) // a browser would take an empty answer to a pull for the end
	}
	k.grant()
}

// grant passes on the credit that the client has room for.
func (k *consumer) grant() {
	room := max(k.prefetch-k.buffered, 0)
	if k.pulling != nil {
		room = max(room, 1)
	}
	if total := k.delivered + int64(room); total != k.allowed && !k.closed {
		k.allowed = total
		k.source.Allow(total)
	}
}

// Deliver implements jms.Handler.
func (k *consumer) Deliver(d *jms.Delivery) {
	c := k.c
	w := c.toWire(d.Message, k.destination)
	c.mu.Lock()
	defer c.mu.Unlock()
	defer k.grant()
	k.delivered++
	r := record{d.From(), strings.Clone(d.Message.ID), d.Sequence}
	if earlier := k.held[r.key()]; earlier != nil && earlier.record == r && !k.browser {
		// The queue has lost track of the earlier delivery. The client still has it, and will settle this one with it.
		c.Settle(mq.Return, earlier.delivery)
		earlier.delivery = d
		return
	}
	w.ID = c.dispatchID(d)
	w.Producer, w.Redeliveries = w.ID.Producer, int32(max(d.Count-1, 0))
	w.FirstOfGroup = k.opensGroup(d)
	frame := codec.Append(c.scratch[:0], c.socket.version,
		&codec.MessageDispatch{Consumer: k.id, Destination: w.Destination, Message: w, Redeliveries: w.Redeliveries})
	if cap(frame) <= scratchMax {
		c.scratch = frame
	}
	e := &dispatch{record: r, delivery: d, wireID: w.ID, persistent: w.Persistent}
	k.unacked, k.held[r.key()] = append(k.unacked, e), e
	k.buffered++
	k.endPull()
	c.announceReplyTo(w.ReplyTo)
	c.Write(frame)
}

// Ended implements jms.Handler.
func (k *consumer) Ended(err error) {
	c := k.c
	if err != nil {
		c.respond(codec.Header{}, err)
		if jms.CodeOf(err) != jms.Unavailable {
			c.write(&codec.ConsumerControl{Consumer: k.id, Close: true})
		}
		return
	}
	c.locked(k.dispatchNothing)
}

func (k *consumer) dispatchNothing() {
	k.c.write(&codec.MessageDispatch{Consumer: k.id, Destination: k.destination})
}

// close requeues the messages that no transaction has acknowledged. Those that were only prefetched do not count as
// delivered.
func (k *consumer) close(lastDelivered int64) (err error) {
	c := k.c
	delete(c.consumers, k.id)
	c.Unreserve(objectBytes(k.id))
	c.locked(func() {
		k.closed = true
		k.endPull()
	})
	err = k.source.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	var seen, unseen []*dispatch
	for _, e := range k.unacked {
		switch {
		case e.tx != nil:
		case e.seen, e.wireID.BrokerSequence <= lastDelivered, lastDelivered == codec.LastDeliveredUnknown:
			seen = append(seen, e)
		default:
			unseen = append(unseen, e)
		}
	}
	k.settle(mq.Requeue, seen)
	k.settle(mq.Return, unseen)
	return err
}
