package amqp

import (
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// outputOverhead is the memory of an output.
const outputOverhead = 128

// output is a method to send, with its content if it has a Message.
type output struct {
	frames   []byte    // encoded methods; nil for basic.deliver
	consumer *consumer // for basic.deliver
	tag      uint64
	channel  uint16
	mq.Delivery
}

// outbox is what the writer sends next. An idle connection has none.
type outbox struct {
	outputs []output
	backlog int64 // its part of conn.backlog
}

var outboxes = sync.Pool{New: func() any { return new(outbox) }}

func (c *conn) send(e encoder) { c.sendContent(e, 0, mq.Delivery{}) }

func (c *conn) sendContent(e encoder, channel uint16, d mq.Delivery) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pushConfirms()
	c.push(output{frames: e.end(), channel: channel, Delivery: d})
}

// push adds to the outbox. The caller holds mu.
func (c *conn) push(o output) {
	if c.sealed {
		return
	}
	if c.outbox == nil {
		c.outbox = outboxes.Get().(*outbox)
		c.Wake()
	}
	c.outbox.outputs = append(c.outbox.outputs, o)
	if o.consumer == nil {
		size := int64(outputOverhead + len(o.frames) + o.Size)
		c.outbox.backlog += size
		c.backlog.Add(size)
	}
}

// takeOutbox returns nil if there is nothing to send.
func (c *conn) takeOutbox() (box *outbox, last bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pushConfirms()
	box, c.outbox = c.outbox, nil
	return box, c.sealed
}

func (c *conn) recycle(box *outbox) {
	c.backlog.Add(-box.backlog)
	c.Progress()
	clear(box.outputs)
	*box = outbox{outputs: box.outputs[:0]}
	outboxes.Put(box)
}

// seal makes the writer return when it has emptied the outbox.
func (c *conn) seal() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pushConfirms()
	c.sealed = true
	c.Wake()
}
