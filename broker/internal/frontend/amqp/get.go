package amqp

import (
	"cmp"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/rate"
)

func (ch *channel) get(r *mq.Reader) error {
	c := ch.conn
	_, queue, noAck := r.Uint16(), r.Short(), bits(r.Uint8()).has(0)
	name, err := ch.currentQueue(r, queue)
	if err := cmp.Or(err, c.throttle(api.UsesFetch)); err != nil {
		return err
	}
	if c.broken.Load() { // the request was pipelined, and its message would be discarded
		return nil
	}
	_, memory := c.server.Deliveries.Begin(c.ctx, 0) // nil without a memory limit
	defer memory.Close()
	memory.ChargeTo(c.Principal())
	if memory != nil && !memory.Enter(c.ctx, operationTimeout) {
		return server.ErrNoMemory
	}
	got, err := invoke(c, mq.OpGetMessage, mq.Consuming.GetMessage,
		mq.GetMessage{Queue: name, Owner: c.owner, NoAck: noAck})
	if err == nil && got.Message == nil {
		ch.meter.Add(rate.GotEmpty, 1)
	}
	if err != nil || got.Message == nil {
		return ch.reply(err, false, ch.method(basicGetEmpty).short(""))
	}
	ch.sendGot(name.Name, got, noAck)
	if memory == nil {
		return nil
	}
	memory.Leave(int64(got.Size))
	defer memory.Sending(c.nc.Conn)()
	return c.awaitWriter(server.SmallRequest)
}

func (ch *channel) sendGot(queue string, got mq.Got, noAck bool) {
	c := ch.conn
	kind := rate.Got
	if noAck {
		kind = rate.GotNoAck
		ch.settle([]unacked{{token: got.Token, settler: got.Settler, verb: mq.Ack}})
	}
	ch.countDelivery(kind, &got.Delivery)
	c.mu.Lock()
	defer c.mu.Unlock()
	if ch.lastTag++; !noAck {
		ch.unacked.add(unacked{tag: ch.lastTag, token: got.Token, queue: queue, settler: got.Settler})
	}
	answer := ch.method(basicGetOK).uint64(ch.lastTag).bit(got.Count > 1).
		short(got.Message.Exchange).short(got.Message.RoutingKey).count(got.Ready)
	c.push(output{frames: answer.end(), channel: ch.id, Delivery: got.Delivery})
}
