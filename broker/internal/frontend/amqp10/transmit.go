package amqp10

import (
	"encoding/binary"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// transferOverhead is the most that a transfer frame adds to its payload, in bytes.
const transferOverhead = 48

// outgoing is a delivery to the client. conn.mu guards it.
type outgoing struct {
	consumer    *consumer
	delivery    *jms.Delivery
	rest        []byte // what remains to be sent
	written     func() // ends the backpressure of a delivery that had to wait
	id          uint32
	begun       bool
	provisional mq.Verb // its outcome in an open transaction
}

// transmit sends as many frames as the client's window allows, and reports whether the delivery is complete. The caller
// holds mu.
func (s *session) transmit(o *outgoing) bool {
	k := o.consumer
	for len(o.rest) > 0 {
		if s.clientWindow == 0 {
			return false
		}
		if !o.begun {
			o.begun, o.id = true, s.nextDelivery
			s.nextDelivery++
			if !k.presettled && !k.subscription.Browse { // a browser's outcomes have no effect, and no limit bounds them
				s.unsettled[o.id] = o
			}
		}
		n := min(len(o.rest), s.frameMax-transferOverhead)
		tag := binary.BigEndian.AppendUint32(nil, o.id)
		s.write(s.channel, o.rest[:n], codec.Transfer, k.handle, o.id, tag, uint32(0), k.presettled, n < len(o.rest))
		o.rest, s.clientWindow, s.nextOutgoing = o.rest[n:], s.clientWindow-1, s.nextOutgoing+1
	}
	if o.rest = nil; k.presettled {
		s.model.Settle(mq.Ack, o.delivery)
	}
	return true
}

// transmitWaiting continues when the client has opened its window. The caller holds mu.
func (s *session) transmitWaiting() {
	for len(s.waiting) > 0 && s.transmit(s.waiting[0]) {
		o := s.waiting[0]
		s.waiting[0] = nil
		s.waiting = s.waiting[1:]
		o.written()
		o.consumer.unsent--
		o.consumer.reportFlow()
	}
}
