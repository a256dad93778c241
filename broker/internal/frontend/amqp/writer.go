package amqp

import (
	"net"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// writer is the state of a connection's writing goroutine.
type writer struct {
	conn       *conn
	buf        []byte
	flushBytes int         // how much it collects before it writes; larger body frames are not copied
	settling   settlements // of consumers that do not acknowledge
}

// startWriter starts the writer and the heartbeats in both directions.
func (c *conn) startWriter() {
	c.SetSilence(c.heartbeat * 5 / 2) // two missed heartbeats, and time for the second to arrive
	c.SetHeartbeat(c.heartbeat/2, func() { c.send(beginFrame(nil, frameHeartbeat, 0)) })
	c.StartWriter((&writer{conn: c}).drain)
}

// drain writes the outbox. It reports all deliveries as written, even if the socket is broken.
func (w *writer) drain() (last bool) {
	c := w.conn
	box, last := c.takeOutbox()
	if box == nil {
		return last
	}
	if err := c.server.Panics.Run(c.server.Name, "write", func() { w.writeAll(box.outputs) }); err != nil {
		c.FailWrites(err)
	}
	c.broken.Store(c.WritesFailed())
	c.recycle(box)
	return last
}

func (w *writer) writeAll(outputs []output) {
	defer w.reportWritten(outputs)
	buffers := &largeBuffers
	if w.conn.server.Limited() { // a client that does not read keeps the buffer
		buffers = &mediumBuffers
	}
	buf := buffers.Get().(*[]byte)
	defer buffers.Put(buf)
	w.buf, w.flushBytes = (*buf)[:0], len(*buf)*3/4
	for i := 0; i < len(outputs) && !w.conn.WritesFailed(); i++ {
		if o := &outputs[i]; o.consumer != nil {
			w.deliver(o)
		} else if w.buf = append(w.buf, o.frames...); o.Message != nil {
			w.content(o)
		}
		if len(w.buf) >= w.flushBytes {
			w.flush(nil)
		}
	}
	w.flush(nil)
	w.buf = nil
}

func (w *writer) deliver(o *output) {
	k, m := o.consumer, o.Message
	if k.channel.closed.Load() || w.conn.ctx.Err() != nil { // the client would discard it
		if k.noAck {
			w.settling.add(k.channel, k.source, mq.Return, o.Token)
		}
		return
	}
	kind := rate.Delivered
	if k.noAck {
		kind = rate.DeliveredNoAck
		w.settling.add(k.channel, k.source, mq.Ack, o.Token)
	}
	k.channel.countDelivery(kind, &o.Delivery)
	w.buf = beginMethod(w.buf, o.channel, basicDeliver).short(k.tag).uint64(o.tag).bit(o.Count > 1).
		short(m.Exchange).short(m.RoutingKey).end()
	w.content(o)
}

func (w *writer) content(o *output) {
	w.buf = appendContentHeader(w.buf, o.channel, &o.Delivery)
	for part := range slices.Chunk(o.Message.Body, w.conn.frameMax-frameOverhead) {
		e := beginFrame(w.buf, frameBody, o.channel)
		if len(e.b)+len(part) < w.flushBytes {
			w.buf = e.raw(part...).end()
			continue
		}
		w.buf = e.setSize(len(part))
		w.flush(part)
	}
}

// flush writes the buffer, and then the payload and end of a frame that the buffer has begun, if there is one. It
// settles first, so that the client's next method sees the settlements.
func (w *writer) flush(payload []byte) {
	w.settling.flush()
	b := w.buf
	w.buf = b[:0]
	w.conn.traffic.Add(rate.DeliveredBytes, len(b)+len(payload))
	if payload != nil {
		w.conn.SendBuffers(net.Buffers{b, payload, {frameEnd}})
	} else if len(b) > 0 {
		w.conn.Send(b)
	}
}

// reportWritten lets the broker deliver more, once the client is within its quota.
func (w *writer) reportWritten(outputs []output) {
	for len(outputs) > 0 {
		k, sum := outputs[0].consumer, 0
		for ; len(outputs) > 0 && outputs[0].consumer == k; outputs = outputs[1:] {
			sum += outputs[0].Size
		}
		if k != nil {
			mq.WrittenAfter(k.source, sum, w.conn.broker.Throttled(api.UsesFetch))
		}
	}
}
