package sessions

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/bridge"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
)

// A client's message starts on its way to the queues behind amq.topic once MQTT's log has it. So a message that MQTT
// refuses reaches no queue, however often the client repeats it. A will crosses first, because nobody would repeat it.
// No command covers both sides, so the queues get a message again whenever a client or a coordinator repeats it.

// willCrossingTimeout is how long a tenant's wills that are due together wait for their queues.
const willCrossingTimeout = 5 * time.Second

var errQueuesLate = api.Errorf(api.CodeRequestTimedOut, "a queue that is bound to amq.topic has not stored the message")

// crossing is a publication that also goes to amq.topic.
type crossing struct {
	message *mqtt.Message
	done    func(error)
	// The session's lock guards the outcome in MQTT's log.
	finished bool
	failure  error
	ended    atomic.Bool
}

// cross makes a publication go through amq.topic after it is stored, and makes its acknowledgement wait for that.
func (x *session) cross(p *publication) error {
	if mqtt.IsNamed(p.message.Topic) {
		return nil
	}
	bound, err := x.service.Bridge.Bound(x.appending, x.vhost)
	if err == nil && bound {
		p.done = x.queueCrossing(p.message, p.done)
	}
	return err
}

// queueCrossing returns the function that takes a message's outcome in MQTT's log. Messages cross in call order.
func (x *session) queueCrossing(m *mqtt.Message, done func(error)) func(error) {
	c := &crossing{message: m, done: done}
	x.locked(func() {
		x.crossings++
		x.uncrossed = append(x.uncrossed, c)
	})
	return func(err error) {
		start := false
		x.locked(func() {
			c.finished, c.failure = true, err
			start = !x.forwarding && x.uncrossed[0].finished
			x.forwarding = x.forwarding || start
		})
		if start && !x.service.spawn(x.forwardFinished) {
			x.stopAppending()
			x.forwardFinished()
		}
	}
}

func (x *session) forwardFinished() {
	for c := x.nextFinished(); c != nil; c = x.nextFinished() {
		switch {
		case c.failure != nil:
			x.endCrossing(c, c.failure)
		case x.appending.Err() != nil:
			x.endCrossing(c, errEarlierFailed)
		default:
			x.forward(c)
		}
	}
}

func (x *session) nextFinished() *crossing {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.forwarding = len(x.uncrossed) > 0 && x.uncrossed[0].finished
	if !x.forwarding {
		return nil
	}
	c := x.uncrossed[0]
	x.uncrossed[0], x.uncrossed = nil, x.uncrossed[1:]
	return c
}

// forward has a timeout, because a queue on a full disk keeps a message without an outcome. The timeout stops the
// session, which also ends a wait for backpressure.
func (x *session) forward(c *crossing) {
	from := bridge.Sender{Tenant: x.tenant, User: x.req.User, Connection: x.conn, Producer: x.req.Producer}
	if x.req.Permissions != nil {
		from.MayRoute = x.req.Permissions.Route
	}
	timeout := time.AfterFunc(requestTimeout, func() { x.endCrossing(c, errQueuesLate) })
	end := func(err error) {
		timeout.Stop()
		x.endCrossing(c, err)
	}
	if err := x.service.Bridge.Forward(x.appending, from, c.message, end); err != nil {
		end(err)
	}
}

// endCrossing ignores all outcomes but the first.
func (x *session) endCrossing(c *crossing, err error) {
	if c.ended.Swap(true) {
		return
	}
	if err != nil && willBeRepeated(err) {
		x.stop(err)
	}
	x.locked(func() {
		x.crossings--
		x.finishClose()
	})
	c.done(err)
}

// crossWills routes a tenant's wills through amq.topic, and waits for their queues. A will has no client that could
// repeat it. So after the timeout it is published without the queues that lack room.
func (c *coordinator) crossWills(ctx context.Context, wills []*state.Entry) {
	c.read(func(s *state.State) {
		for id := range c.crossed.Range {
			if s.Wills[id.(uint64)] == nil {
				c.crossed.Delete(id)
			}
		}
	})
	ctx, cancel := context.WithTimeout(ctx, willCrossingTimeout)
	defer cancel()
	ended, started := make(chan error, len(wills)), 0
	for _, will := range wills {
		if _, handled := c.crossed.LoadOrStore(will.ID, true); handled || mqtt.IsNamed(will.Message.Topic) {
			continue
		}
		if c.crossWill(ctx, will, func(err error) { ended <- err }) {
			started++
		}
	}
	for range started {
		select {
		case <-ended:
		case <-ctx.Done():
			return
		}
	}
}

// crossWill reports whether done will be called.
func (c *coordinator) crossWill(ctx context.Context, will *state.Entry, done func(error)) bool {
	bound, err := c.Bridge.Bound(ctx, bridge.VHost(will.Tenant))
	if bound {
		m := *will.Message
		m.Time = c.Now()
		mayRoute := func(key string) bool { return c.RoutesWill(will.User, key) }
		err = c.Bridge.Forward(ctx, bridge.Sender{Tenant: will.Tenant, User: will.User, MayRoute: mayRoute}, &m, done)
	}
	if err != nil {
		c.Route.Logger.Warn("an MQTT will does not reach amq.topic", "client", will.Message.ClientID, "error", err)
	}
	return bound && err == nil
}
