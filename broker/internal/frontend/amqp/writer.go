package amqp

import (
	"net"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// flushBytes is how much the writer collects before it writes. Larger body frames are not copied.
const flushBytes = 96 << 10

// writer is the state of a connection's writing goroutine.
type writer struct {
	conn     *conn
	buf      []byte
	settling settlements // of consumers that do not acknowledge
	failed   bool        // all further output is discarded
}

// write runs until the outbox is sealed. It outlasts a broken socket, because it must report all deliveries as written.
func (c *conn) write() {
	w := writer{conn: c}
	var beat <-chan time.Time
	if c.heartbeat > 0 {
		beat = time.Tick(c.heartbeat / 2)
	}
	for {
		select {
		case <-beat:
			c.send(beginFrame(nil, frameHeartbeat, 0))
		case <-c.wake:
		}
		box, last := c.takeOutbox()
		if box != nil {
			w.check(c.server.Panics.Run(c.server.Name, "write", func() { w.writeAll(box.outputs) }))
			c.recycle(box)
		}
		if last {
			return
		}
	}
}

func (w *writer) check(err error) {
	if err != nil {
		w.failed = true
		w.conn.cancelWrites(err)
	}
}

// cancelWrites ends a connection that cannot be written to. The reader first gets time for what has already arrived: a
// client may publish or acknowledge, and exit at once.
func (c *conn) cancelWrites(cause error) {
	_ = c.nc.CloseWrite()
	time.AfterFunc(closeTimeout, func() { c.abort(cause) })
}

func (w *writer) writeAll(outputs []output) {
	defer w.reportWritten(outputs)
	buf := largeBuffers.Get().(*largeBuffer)
	defer largeBuffers.Put(buf)
	w.buf = buf[:0]
	for i := 0; i < len(outputs) && !w.failed; i++ {
		if o := &outputs[i]; o.consumer != nil {
			w.deliver(o)
		} else if w.buf = append(w.buf, o.frames...); o.Message != nil {
			w.content(o)
		}
		if len(w.buf) >= flushBytes {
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
	if k.noAck {
		w.settling.add(k.channel, k.source, mq.Ack, o.Token)
	}
	w.buf = beginMethod(w.buf, o.channel, basicDeliver).short(k.tag).uint64(o.tag).bit(o.Count > 1).
		short(m.Exchange).short(m.RoutingKey).end()
	w.content(o)
}

func (w *writer) content(o *output) {
	w.buf = appendContentHeader(w.buf, o.channel, o.Message, o.Count)
	for part := range slices.Chunk(o.Message.Body, w.conn.frameMax-frameOverhead) {
		e := beginFrame(w.buf, frameBody, o.channel)
		if len(e.b)+len(part) < flushBytes {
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
	b, nc := w.buf, w.conn.nc.Conn
	if w.buf = b[:0]; w.failed || len(b) == 0 {
		return
	}
	timeout := server.IdleTimeout // some clients do not read while they process a message
	if w.conn.server.Limited() {
		timeout = server.StallTimeout
	}
	_ = nc.SetWriteDeadline(time.Now().Add(timeout))
	if payload != nil {
		w.check(server.WriteBuffers(nc, net.Buffers{b, payload, {frameEnd}}))
		return
	}
	_, err := nc.Write(b)
	w.check(err)
}

// reportWritten lets the broker deliver more, once the client is within its quota.
func (w *writer) reportWritten(outputs []output) {
	for len(outputs) > 0 {
		k, sum := outputs[0].consumer, 0
		for ; len(outputs) > 0 && outputs[0].consumer == k; outputs = outputs[1:] {
			sum += outputs[0].Size
		}
		if k != nil {
			k.written(sum, w.conn.broker.Throttled(api.UsesFetch))
		}
	}
}
