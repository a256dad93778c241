package amqp

import (
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// settlements joins consecutive settlements with the same settler and verb into one call.
type settlements struct {
	channel *channel
	settler mq.Settler
	verb    mq.Verb
	tokens  []mq.Token
}

func (s *settlements) add(ch *channel, settler mq.Settler, verb mq.Verb, token mq.Token) {
	if settler != s.settler || verb != s.verb {
		s.flush()
	}
	s.channel, s.settler, s.verb, s.tokens = ch, settler, verb, append(s.tokens, token)
}

func (s *settlements) flush() {
	if len(s.tokens) == 0 {
		return
	}
	s.settler.Settle(s.verb, s.tokens...)
	c := s.channel.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unflushed == nil {
		c.unflushed = map[mq.Settler]*channel{}
	}
	c.unflushed[s.settler] = s.channel
	s.settler, s.tokens = nil, reuse(s.tokens)
}

// acknowledge handles basic.ack, basic.nack and basic.reject.
func (ch *channel) acknowledge(m method, r *mq.Reader) error {
	c, tag, flags := ch.conn, r.Uint64(), bits(r.Uint8())
	if r.Err != nil {
		return r.Err
	}
	verb, multiple, known := mq.Reject, m != basicReject && flags.has(0), false
	switch {
	case m == basicAck:
		verb = mq.Ack
	case m == basicNack && flags.has(1), m == basicReject && flags.has(0):
		verb = mq.Nack
	}
	switch c.locked(func() { c.taken, known = ch.unacked.take(c.taken, tag, multiple, verb) }); {
	case !known:
		return preconditionFailed.errorf("unknown delivery tag %d", tag)
	case ch.tx != nil:
		c.locked(func() { ch.tx.settled = append(ch.tx.settled, c.taken...) })
	default:
		ch.settle(c.taken)
	}
	if verb == mq.Ack {
		ch.meter.Add(rate.Acknowledged, len(c.taken))
	}
	c.taken = reuse(c.taken)
	return nil
}

// settle passes the outcomes of deliveries to the broker.
func (ch *channel) settle(taken []unacked) {
	c, pushed := ch.conn, 0
	for _, u := range taken {
		if c.settling.add(ch, u.settler, u.verb, u.token); u.pushed {
			pushed++
		}
	}
	c.settling.flush()
	c.mu.Lock()
	defer c.mu.Unlock()
	if ch.unacked.pushed -= pushed; ch.prefetch > 0 {
		ch.resume()
	}
}

func (ch *channel) requeueIf(chosen func(unacked) bool) {
	var taken []unacked
	ch.conn.locked(func() { taken = ch.unacked.takeIf(chosen, mq.Requeue) })
	ch.settle(taken)
}

// requeueAll requeues the unacknowledged deliveries. With answer, it sends basic.recover-ok behind the last of them.
func (ch *channel) requeueAll(answer bool) {
	var all []unacked
	ch.conn.locked(func() {
		if all, _ = ch.unacked.take(nil, 0, true, mq.Requeue); answer {
			ch.conn.push(output{frames: ch.method(basicRecoverOK).end()})
		}
	})
	ch.settle(all)
}

func (ch *channel) recoverSync(r *mq.Reader) error  { return ch.redeliver(r, false) }
func (ch *channel) recoverAsync(r *mq.Reader) error { return ch.redeliver(r, true) }

func (ch *channel) redeliver(r *mq.Reader, noWait bool) error {
	if requeue := bits(r.Uint8()).has(0); !requeue {
		return notImplemented.errorf("requeue=false")
	}
	ch.requeueAll(!noWait)
	return nil
}
