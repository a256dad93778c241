package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

func init() { register("openwire", openWire) }

// openWire sends to a queue in transactions. It never repeats a send, so each message must be stored once, and none of
// a transaction that was rolled back.
func openWire(ctx context.Context, w *workload) error {
	const queue, begin, commit, rollback = "shipments", 0, 2, 4
	l := w.ledger()
	send := func(ctx context.Context) error {
		c, err := dialOpenWire(ctx, w)
		if err != nil {
			return err
		}
		defer c.Close()
		body, acknowledged := l.next(rand.Text(), 0)
		err = c.call(owTransaction(begin), owMessage(queue, "rolled back"), owTransaction(rollback),
			owTransaction(begin), owMessage(queue, body), owTransaction(commit))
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

// owConn speaks as much of OpenWire 12 as a producer needs. A zero byte is a null string or object.
type owConn struct{ net.Conn }

// dialOpenWire returns a connection that ends with ctx.
func dialOpenWire(ctx context.Context, w *workload) (owConn, error) {
	nc, err := (&tls.Dialer{Config: w.serverTLS.Clone()}).DialContext(ctx, "tcp", w.openwire.Addr())
	if err != nil {
		return owConn{}, err
	}
	context.AfterFunc(ctx, func() { _ = nc.Close() })
	c := owConn{nc}
	if _, err := nc.Write(owSized([]byte("\x01ActiveMQ\x00\x00\x00\x0c\x00"))); err != nil {
		return c, err
	}
	return c, c.call(owCommand(3, make([]byte, 2), owString(w.password), owString(appUser), make([]byte, 7)))
}

// call sends commands and waits for their responses.
func (c owConn) call(commands ...[]byte) error {
	const connectionError, response, exceptionResponse = 16, 30, 31
	if _, err := c.Write(slices.Concat(commands...)); err != nil {
		return err
	}
	for waiting := len(commands); waiting > 0; {
		var head [5]byte
		if _, err := io.ReadFull(c, head[:]); err != nil {
			return err
		}
		var rest bytes.Buffer
		if _, err := io.CopyN(&rest, c, int64(binary.BigEndian.Uint32(head[:]))-1); err != nil {
			return err
		}
		switch head[4] {
		case response:
			waiting--
		case connectionError, exceptionResponse:
			return fmt.Errorf("refused: %q", &rest)
		}
	}
	return nil
}

var owTransactionID = []byte{1, 111, 0, 0, 0, 0, 0, 0, 0, 1, 0}

func owTransaction(operation byte) []byte {
	return owCommand(7, []byte{0}, owTransactionID, []byte{operation})
}

func owMessage(queue, body string) []byte {
	return owCommand(24, []byte{0, 1, 100}, owString(queue), owTransactionID,
		make([]byte, 9), []byte{1}, // persistent
		make([]byte, 19), []byte{1}, owSized([]byte(body)), make([]byte, 38))
}

func owCommand(code byte, fields ...[]byte) []byte {
	return owSized(append([]byte{code, 0, 0, 0, 0, 1}, slices.Concat(fields...)...))
}

func owSized(b []byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...)
}

func owString(s string) []byte {
	return append(binary.BigEndian.AppendUint16([]byte{1}, uint16(len(s))), s...)
}
