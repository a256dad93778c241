package sessions

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
)

// Every message that waits for a client counts in the budget of the subscribers' queues. A message that does not fit is
// deferred: the session keeps only its place. It loads the message again when the client's window is open and the front
// end has the memory to send it. The retained messages that a resumed session sends again are deferred from the start.

// needsReservation reports whether Next has to enter the context's gate before it returns more than mqtt.SmallBatch.
func needsReservation(ctx context.Context) bool {
	return memlimit.GateOf(ctx) != memlimit.GateOf(context.Background())
}

// hold counts a message that has been loaded.
func (x *session) hold(o *outgoing) { x.setHeld(o, state.MessageBytes(o.Message)) }

func (x *session) setHeld(o *outgoing, bytes int) {
	if o.retainedTopic != "" && o.repeats == nil {
		x.retainedBytes += bytes - o.held
	}
	x.subscriber.Hold(bytes - o.held)
	o.held = bytes
}

// omit defers a message that has been loaded.
func (x *session) omit(o *outgoing) {
	o.Message, o.Omitted, o.loaded = nil, o.held, false
	x.setHeld(o, 0)
}

func (o *outgoing) isDeferred() bool { return o.Omitted > 0 || !o.loaded && o.retainedTopic != "" }

// keep takes a message that was read ahead, and reports whether the budget has room for more.
func (x *session) keep(o *outgoing, m *mqtt.Message) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	o.Message, o.loaded = m, true
	if m != nil && o.group != 0 {
		o.Add(&o.options)
	}
	x.hold(o)
	room := x.subscriber.MayHold()
	if !room && o.held > mqtt.SmallBatch {
		x.omit(o)
	}
	return room
}

// loadDeferred loads a deferred message, which the next round delivers.
func (x *session) loadDeferred(ctx context.Context, o *outgoing) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	m, err := x.read(ctx, o)
	if err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if o.live {
		x.subscriber.Restore(o.Ref, m)
		return nil
	}
	o.Message, o.Omitted, o.loaded = m, 0, true
	x.hold(o)
	if o == x.deferred {
		x.deferred = nil
	}
	return nil
}
