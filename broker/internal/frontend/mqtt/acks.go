package mqtt

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// unstoredBytesMax is how much a connection may have on its way to the log before the reader waits.
const unstoredBytesMax = 8 << 20

// acknowledgements answers PUBLISH and PUBREL in the order of their arrival. conn.mu guards it.
type acknowledgements struct {
	first, last *pending
	count       int
	bytes       int64
	failed      bool            // a packet stays unanswered, so all later ones must
	unsent      []byte          // encoded answers
	unreleased  map[uint16]bool // see holdID
}

func (q *acknowledgements) complete() bool { return q.count == 0 }

func (q *acknowledgements) haveRoom() bool {
	return q.count <= mqtt.MaxInFlight && q.bytes < unstoredBytesMax && len(q.unsent) < bufferSize
}

// pending is a packet that has not been answered.
type pending struct {
	conn     *conn
	next     *pending
	began    time.Time
	reserved int64
	memory   *server.Budget // the share that reserved belongs to
	err      error
	id       uint16 // 0 for QoS 0, which has no answer
	answer   packet.Type
	finished bool
}

// expect queues the answer to the current packet, and takes over the packet's request memory.
func (c *conn) expect(answer packet.Type, id uint16) *pending {
	p, q := &pending{conn: c, began: time.Now(), reserved: c.in.reserved, id: id, answer: answer}, &c.acks
	p.memory = c.in.memory
	c.in.reserved = 0
	c.mu.Lock()
	defer c.mu.Unlock()
	if q.first == nil {
		q.first = p
	} else {
		q.last.next = p
	}
	q.last, q.count, q.bytes = p, q.count+1, q.bytes+p.reserved
	return p
}

// done records the outcome, and sends the answers that have become due. Only the first call counts.
func (p *pending) done(err error) {
	c, q := p.conn, &p.conn.acks
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.finished {
		return
	}
	if p.finished, p.err = true, err; p.answer != packet.PubComp {
		c.server.OnRequest("Publish", time.Since(p.began))
	}
	if p.reserved > 0 {
		p.memory.Release(p.reserved)
	}
	for q.bytes -= p.reserved; q.first != nil && q.first.finished; q.first, q.count = q.first.next, q.count-1 {
		c.answer(q.first)
	}
	c.Progress()
}

// answer ends the connection if the answer cannot say that the packet failed.
func (c *conn) answer(p *pending) {
	q, ack := &c.acks, packet.Packet{Type: p.answer, ID: p.id}
	if p.err != nil {
		if ack.Reason = reasonOf(p.err); c.version < packet.V5 || p.id == 0 || !ack.Reason.AllowedIn(ack.Type) {
			q.failed = true
			c.Abort(p.err)
		}
		c.explain(&ack, p.err)
		delete(q.unreleased, p.id)
	}
	if p.id != 0 && !q.failed {
		q.unsent = ack.Append(q.unsent, c.version)
		countPacket(&c.counters.Sent, &ack)
		c.schedule(&c.acknowledging)
	}
}

func (c *conn) sendAcks() error {
	var unsent []byte
	c.locked(func() { unsent, c.acks.unsent = c.acks.unsent, nil })
	c.Progress()
	c.write(unsent)
	return nil
}

// await blocks the reader until a condition holds. The condition is called with mu held.
func (c *conn) await(ctx context.Context, condition func() bool) error {
	return c.Await(ctx, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return condition()
	})
}
