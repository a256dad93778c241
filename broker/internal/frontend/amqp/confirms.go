package amqp

import (
	"cmp"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// outcomesMax is the number of outcomes that a channel collects while the writer is busy.
const outcomesMax = 1024

type outcome struct {
	sequence uint64
	stored   bool
}

// confirms turns the outcomes of publishes, which arrive in any order, into basic.ack and basic.nack.
type confirms struct {
	outcomes []outcome // not yet reported
	// reported counts the others, and highest is their greatest sequence. If the two are equal, there is no gap.
	reported, highest uint64
}

// stored counts the outcomes that appendFrames will report with basic.ack.
func (cs *confirms) stored() (n int) {
	for _, o := range cs.outcomes {
		if o.stored {
			n++
		}
	}
	return n
}

// appendFrames reports the outcomes. It joins consecutive ones only if all before them have been reported. So no frame
// covers a message twice, which would make some clients take an earlier nack for an ack.
func (cs *confirms) appendFrames(dst []byte, channel uint16) []byte {
	slices.SortFunc(cs.outcomes, func(a, b outcome) int { return cmp.Compare(a.sequence, b.sequence) })
	for rest := cs.outcomes; len(rest) > 0; {
		first, n := rest[0], 1
		if cs.reported == cs.highest && first.sequence == cs.highest+1 {
			for n < len(rest) && rest[n] == (outcome{first.sequence + uint64(n), first.stored}) {
				n++
			}
		}
		m, last := basicNack, rest[n-1].sequence
		if first.stored {
			m = basicAck
		}
		dst = beginMethod(dst, channel, m).uint64(last).bit(n > 1).end()
		cs.reported, cs.highest, rest = cs.reported+uint64(n), max(cs.highest, last), rest[n:]
	}
	cs.outcomes = cs.outcomes[:0]
	return dst
}

// confirm records an outcome for the writer. The caller holds conn.mu.
func (ch *channel) confirm(o outcome) {
	c := ch.conn
	switch ch.confirms.outcomes = append(ch.confirms.outcomes, o); len(ch.confirms.outcomes) {
	case 1:
		c.confirming = append(c.confirming, ch)
		c.Wake()
	case outcomesMax:
		c.pushConfirms()
	}
}

// pushConfirms moves the outcomes of all channels to the outbox. The caller holds mu.
func (c *conn) pushConfirms() {
	if len(c.confirming) == 0 {
		return
	}
	frames := make([]byte, 0, 24*len(c.confirming))
	for _, ch := range c.confirming {
		ch.meter.Add(rate.Confirmed, ch.confirms.stored())
		frames = ch.confirms.appendFrames(frames, ch.id)
	}
	clear(c.confirming)
	c.confirming = c.confirming[:0]
	c.push(output{frames: frames})
}

func (ch *channel) selectConfirms(r *mq.Reader) error {
	c, noWait := ch.conn, bits(r.Uint8()).has(0)
	if ch.tx != nil {
		return preconditionFailed.errorf("cannot switch from tx to confirm mode")
	}
	if ch.confirms == nil {
		if err := c.awaitPublishes(c.ctx); err != nil { // earlier messages get no confirm
			return err
		}
		ch.published.Store(0)
		c.locked(func() { ch.confirms = &confirms{} })
	}
	return ch.reply(r.Err, noWait, ch.method(confirmSelectOK))
}
