package main

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
)

func init() { register("stomp", stompTransactions) }

// stompTransactions moves each message of one queue to two others in a transaction. Both must store it exactly once,
// and nothing of an aborted transaction.
func stompTransactions(ctx context.Context, w *workload) error {
	const source = "parcels"
	targets, sender := []string{"parcels-billed", "parcels-shipped"}, &stompClient{w: w}
	l := w.ledger()
	send := func(ctx context.Context) error {
		return sender.do(ctx, func() error {
			body, acknowledged := l.next("", 0)
			err := sender.Request("SEND\ndestination:" + source + "\n\n" + body)
			if err == nil {
				acknowledged()
			}
			return err
		})
	}
	if err := eventually(ctx, send); err != nil {
		return err
	}
	w.send(125*time.Millisecond, func(int) error { return attempt(w.ctx, send) })
	for range 2 {
		consumeSTOMP(w, source, func(c *stompClient, m stomp.Frame) error {
			return c.Request(append(stompMove(m, targets, "aborted", "ABORT"), stompMove(m, targets, m.Body, "COMMIT")...)...)
		})
	}
	w.atEnd(empty(w.client.Queue(source)))
	for _, queue := range targets {
		r := l.reader(queue, storedOnce)
		w.atEnd(empty(w.client.Queue(queue)))
		consumeSTOMP(w, queue, func(c *stompClient, m stomp.Frame) error {
			r.received(m.Body, m.Header("message-id"), time.Now())
			return c.Request("ACK\nid:" + m.Header("ack") + "\n\n")
		})
	}
	return nil
}

func stompMove(m stomp.Frame, targets []string, body, end string) []string {
	const inTransaction = "\ntransaction:t\n\n"
	frames := []string{"BEGIN" + inTransaction, "ACK\nid:" + m.Header("ack") + inTransaction}
	for _, queue := range targets {
		frames = append(frames, "SEND\ndestination:"+queue+inTransaction+body)
	}
	return append(frames, end+inTransaction)
}

// consumeSTOMP starts a consumer that reconnects under its client ID.
func consumeSTOMP(w *workload, queue string, handle func(*stompClient, stomp.Frame) error) {
	c := &stompClient{w: w, id: rand.Text()}
	w.loop(200*time.Millisecond, func(int) error {
		return c.do(w.ctx, func() error {
			err := c.Request("SUBSCRIBE\nid:s\nack:client-individual\nprefetch-count:10\ndestination:" + queue + "\n\n")
			for err == nil {
				var m stomp.Frame
				if m, err = c.Receive(); err == nil {
					err = handle(c, m)
				}
			}
			return err
		})
	})
}
