package dispatch

import (
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// kind is the type of a frame. The numbers are part of the peer protocol. The comments name the fields in use.
type kind uint8

// From a proxy to a home.
const (
	kindAttach   kind = iota + 1 // term, registrations, settlements: all that the proxy knows
	kindRegister                 // registrations
	kindCancel                   // consumer, active (consumer.closing)
	kindSettle                   // settlements
	kindWindow                   // consumer, number (bytes written), window
	kindDetach                   // the proxy holds nothing
	kindClaimed                  // number (of the recall): the proxy, if there is one, has attached
	kindPrefetch                 // consumer, number
	kindAllow                    // consumer, number (flow.limit)
	kindDrain                    // consumer, number (flow.limit), window (flow.drain)
)

// From a home to a proxy.
const (
	kindRecall     kind = iota + 32 // term, number: a new home asks for claims
	kindRegistered                  // consumer, number (rank), active
	kindDeliver                     // consumer, deliveries, number (ready messages, for a get)
	kindEnded                       // consumer, refusal: no more deliveries follow
	kindRevoked                     // consumer, number (how many, or 0): it has lost locks that it claimed
	kindStored                      // number (of the last settlement)
	kindMoved                       // the attachment is unknown here, or this is not the home
	kindClosed                      // refusal: the queue is deleted or unusable
	kindDrained                     // consumer, number (flow.drain)
)

// frame is one message of a link. It must not be changed after it is sent.
type frame struct {
	kind       kind
	active     bool
	queue      mq.QueueID
	attachment uint64
	term       uint64 // the highest Raft term of a home that the sender knows; 0 for a volatile queue
	consumer   uint64
	number     uint64
	window     int

	refusal       *mq.Error
	registrations []registration
	settlements   []settlement
	deliveries    []mq.Delivery
}

// phase is the state of a consumer. The numbers are part of the peer protocol.
type phase uint8

const (
	joining    phase = iota + 1 // waits to be admitted
	consuming                   // admitted
	cancelling                  // waits for kindEnded
	getting                     // waits for a single message
	ended                       // may still hold messages
)

// registration is a consumer as its proxy knows it.
type registration struct {
	id                uint64
	phase             phase
	info              mq.ConsumerInfo
	rank              uint64 // order of admission
	unwritten, window int
	tokens            []mq.Token
	groups            groupSet
	flow
}

// settlement is one call of Settle. A proxy numbers its settlements in order.
type settlement struct {
	number, consumer uint64
	verb             mq.Verb
	tokens           []mq.Token
}

// size estimates the bytes of the encoded frame.
func (f *frame) size() int {
	n := 64
	for i := range f.deliveries {
		n += 64 + f.deliveries[i].Size
	}
	for i := range f.settlements {
		n += 16 + 8*len(f.settlements[i].tokens)
	}
	for i := range f.registrations {
		r := &f.registrations[i]
		n += 128 + 8*len(r.tokens) + 16*len(r.groups) + len(r.info.Selector)
	}
	return n
}

// absorb merges the next frame into f, if that has the same effect as sending both.
func (f *frame) absorb(next *frame) bool {
	switch {
	case f.kind != next.kind || f.attachment != next.attachment || f.consumer != next.consumer:
		return false
	case f.kind == kindSettle && len(f.settlements) < takeMax:
		f.settlements = append(f.settlements, next.settlements...)
	case f.kind == kindDeliver && len(f.deliveries) < 64 && next.size() < 16<<10:
		f.deliveries = append(f.deliveries, next.deliveries...)
	case f.kind == kindStored, f.kind == kindAllow:
		f.number = next.number
	default:
		return false
	}
	return true
}

// session identifies an unbroken sequence of batches from one broker to another.
type session struct {
	process uint64 // Dispatcher.process of the sender
	gaps    uint64 // how often the sender has dropped frames
}

// batch is the request of an exchange. The response is a batch without frames, with the number that was last received.
type batch struct {
	from   session
	to     uint64 // Dispatcher.process of the receiver
	number uint64
	frames []frame
}
