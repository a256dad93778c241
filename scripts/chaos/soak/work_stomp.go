package main

import (
	"context"
	"crypto/rand"
	"time"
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
			err := sender.request("SEND\ndestination:" + source + "\n\n" + body)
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
		consumeSTOMP(w, source, func(c *stompClient, m stompFrame) error {
			return c.request(append(stompMove(m, targets, "aborted", "ABORT"), stompMove(m, targets, m.body, "COMMIT")...)...)
		})
	}
	w.atEnd(empty(w.client.Queue(source)))
	for _, queue := range targets {
		r := l.reader(queue, storedOnce)
		w.atEnd(empty(w.client.Queue(queue)))
		consumeSTOMP(w, queue, func(c *stompClient, m stompFrame) error {
			r.received(m.body, m.header("message-id"), time.Now())
			return c.request("ACK\nid:" + m.header("ack") + "\n\n")
		})
	}
	return nil
}

func stompMove(m stompFrame, targets []string, body, end string) []string {
	const inTransaction = "\ntransaction:t\n\n"
	frames := []string{"BEGIN" + inTransaction, "ACK\nid:" + m.header("ack") + inTransaction}
	for _, queue := range targets {
		frames = append(frames, "SEND\ndestination:"+queue+inTransaction+body)
	}
	return append(frames, end+inTransaction)
}

// consumeSTOMP starts a consumer that reconnects under its client ID.
func consumeSTOMP(w *workload, queue string, handle func(*stompClient, stompFrame) error) {
	c := &stompClient{w: w, id: rand.Text()}
	w.loop(200*time.Millisecond, func(int) error {
		return c.do(w.ctx, func() error {
			err := c.request("SUBSCRIBE\nid:s\nack:client-individual\nprefetch-count:10\ndestination:" + queue + "\n\n")
			for err == nil {
				if len(c.messages) == 0 {
					err = c.await("MESSAGE")
					continue
				}
				m := c.messages[0]
				c.messages = c.messages[1:]
				err = handle(c, m)
			}
			return err
		})
	})
}
