package main

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/openwire"
)

func init() { register("openwire", openWire) }

// openWire sends to a queue in transactions. It never repeats a send, so each message must be stored once, and none of
// a transaction that was rolled back.
func openWire(ctx context.Context, w *workload) error {
	const queue = "shipments"
	to := openwire.Queue(queue)
	l := w.ledger()
	send := func(ctx context.Context) error {
		c, err := dialOpenWire(ctx, w)
		if err != nil {
			return err
		}
		defer c.Close()
		body, acknowledged := l.next(rand.Text(), 0)
		err = c.Call(openwire.Begin(), openwire.Send(to, "rolled back"), openwire.Rollback(),
			openwire.Begin(), openwire.Send(to, body), openwire.Commit())
		if err == nil {
			acknowledged()
		}
		return err
	}
	if err := eventually(ctx, send); err != nil {
		return err
	}
	w.send(250*time.Millisecond, func(int) error { return attempt(w.ctx, send) })
	r, first := l.reader("received"), l.replay("first deliveries", storedOnce)
	consumeAMQP(w, queue, func(d amqp.Delivery) error {
		if !d.Redelivered {
			first.received(string(d.Body), rand.Text(), time.Now())
		}
		r.received(string(d.Body), "", time.Now())
		return d.Ack(false)
	})
	return nil
}

// dialOpenWire returns a connection that ends with ctx.
func dialOpenWire(ctx context.Context, w *workload) (*openwire.Conn, error) {
	socket, err := (&tls.Dialer{Config: w.serverTLS.Clone()}).DialContext(ctx, "tcp", w.openwire.Addr())
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = socket.Close() })
	return openwire.Connect(socket, appUser, w.password, "")
}
