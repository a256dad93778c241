package sessions

import (
	"cmp"
	"context"
	"maps"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/bridge"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
)

// A message starts on its way to the queues behind amq.topic before it starts on its way to MQTT's log. No command
// covers both, so the queues get it at least once: they get it again whenever a client or a coordinator repeats it.

// willCrossingTimeout is how long the wills that are due together wait for their queues.
const willCrossingTimeout = 5 * time.Second

// crossing combines the outcomes of a publication's two ways.
type crossing struct {
	ended          atomic.Int32
	stored, routed error
	done           func(error)
}

func (c *crossing) end() {
	if c.ended.Add(1) == 2 {
		c.done(cmp.Or(c.stored, c.routed))
	}
}

// cross starts to route a publication through amq.topic, and makes its acknowledgement wait for that.
func (x *session) cross(p *publication) error {
	if mqtt.IsNamed(p.message.Topic) {
		return nil
	}
	bound, err := x.service.Bridge.Bound(x.appending, x.vhost)
	if err != nil || !bound {
		return err
	}
	from := bridge.Sender{Tenant: x.tenant, User: x.req.User, Connection: x.conn}
	if x.req.Permissions != nil {
		from.MayRoute = x.req.Permissions.Route
	}
	c := &crossing{done: p.done}
	x.locked(func() { x.crossings++ })
	ctx, cancel := context.WithTimeout(x.appending, requestTimeout)
	defer cancel()
	err = x.service.Bridge.Forward(ctx, from, p.message, func(err error) {
		x.endCrossing(err)
		c.routed = err
		c.end()
	})
	if err != nil {
		x.endCrossing(err)
		return err
	}
	p.done = func(err error) {
		c.stored = err
		c.end()
	}
	return nil
}

func (x *session) endCrossing(err error) {
	if err != nil && willBeRepeated(err) {
		x.stop(err)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.crossings--
	x.finishClose()
}

// crossWills routes wills through amq.topic, and waits for their queues. A will has no client that could repeat it, and
// must not keep those of other tenants waiting. So after the timeout it is published without the queues that lack room.
func (c *coordinator) crossWills(ctx context.Context, wills []*state.Entry) {
	c.read(func(s *state.State) {
		maps.DeleteFunc(c.crossed, func(id uint64, _ bool) bool { return s.Wills[id] == nil })
	})
	ctx, cancel := context.WithTimeout(ctx, willCrossingTimeout)
	defer cancel()
	ended, started := make(chan error, len(wills)), 0
	for _, will := range wills {
		if c.crossed[will.ID] || mqtt.IsNamed(will.Message.Topic) {
			continue
		}
		c.crossed[will.ID] = true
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
