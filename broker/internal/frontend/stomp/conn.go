package stomp

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// idMax limits the IDs of subscriptions, transactions and receipts, in bytes.
const idMax = 1024

// conn is a connection. Package jms describes its reader and writer.
type conn struct {
	*jms.Conn
	server *jms.Server
	now    func() time.Time

	// These do not change after CONNECT.
	version version
	session string // random; begins the names of the connection's temporary destinations

	// These belong to the reader.
	decoder       decoder
	subscriptions map[string]*subscription
	transactions  map[string]*transaction

	mu      sync.Mutex
	unacked map[string]*unacked // by the ID with which the client acknowledges
	repeats int                 // numbers the deliveries whose message ID was in unacked already
}

var commands = map[string]func(*conn, *frame) error{
	"SEND": (*conn).send, "SUBSCRIBE": (*conn).subscribe, "UNSUBSCRIBE": (*conn).unsubscribe,
	"ACK": (*conn).acknowledge, "NACK": (*conn).acknowledge,
	"BEGIN": (*conn).begin, "COMMIT": (*conn).end, "ABORT": (*conn).end,
	"DISCONNECT": func(c *conn, _ *frame) error { return c.Flush() },
}

func newConn(server *jms.Server, model *jms.Conn, now func() time.Time) *conn {
	return &conn{
		Conn: model, server: server, now: now, version: v10, session: rand.Text(),
		decoder: decoder{in: bufio.NewReaderSize(model, 8<<10), version: v10, maxBody: connectBodyMax,
			hold: model.Hold, expect: model.Expect},
		subscriptions: map[string]*subscription{}, transactions: map[string]*transaction{}, unacked: map[string]*unacked{},
	}
}

func (c *conn) serve() {
	var last []byte
	defer func() { c.Close(last) }()
	f, err := c.step(c.connect)
	for err == nil && f.command != "DISCONNECT" {
		f, err = c.step(c.handle)
	}
	receipt, wanted := f.headers["receipt"]
	if earlier, ok := errors.AsType[*jms.ReceiptError](err); ok {
		receipt = earlier.Receipt
	}
	switch {
	case errors.Is(err, io.EOF):
	case err != nil:
		last = c.errorFrame(err, receipt)
	case wanted:
		last = c.receiptFrame(receipt)
	}
}

// step reads and handles one frame. It drops the body, so that an idle connection holds none.
func (c *conn) step(handle func(*frame) error) (*frame, error) {
	f, err := c.decoder.next()
	c.Arrived()
	defer c.Release(c.decoder.held)
	if cause := context.Cause(c.Context()); cause != nil { // the frame may have been buffered
		return &frame{}, cause
	}
	if err == nil {
		err = handle(f)
	}
	f.body = nil
	return f, err
}

func (c *conn) handle(f *frame) error {
	run := commands[f.command]
	if run == nil {
		return fmt.Errorf("unexpected command %.40q", f.command)
	}
	receipt, wanted := f.headers["receipt"]
	if max(len(receipt), len(f.headers["transaction"])) > idMax {
		return fmt.Errorf("the ID of a receipt or transaction may have %d bytes", idMax)
	}
	err := run(c, f)
	if err != nil && c.Context().Err() == nil && survives(f, err) {
		return c.refuse(err, receipt)
	}
	if err != nil || f.command == "DISCONNECT" {
		return err
	}
	then := func() {}
	if f.command == "SUBSCRIBE" { // messages follow the receipt
		then = c.subscriptions[subscriptionID(f)].Start
	}
	if !wanted {
		then()
		return nil
	}
	c.AfterFlush(func(err error) {
		if err != nil {
			c.Abort(&jms.ReceiptError{Receipt: receipt, Err: err})
			return
		}
		c.Write(c.receiptFrame(receipt))
		then()
	})
	return nil
}

func (c *conn) receiptFrame(id string) []byte {
	return c.version.begin(nil, "RECEIPT").header("receipt-id", id).end("")
}

func (c *conn) errorFrame(err error, receipt string) []byte {
	text := strings.ReplaceAll(err.Error(), "\x00", "")
	text = strings.ToValidUTF8(text[:min(len(text), 1000)], "") // it may quote a frame, and clients limit their frames too
	if errors.Is(err, os.ErrDeadlineExceeded) {
		text = "no frame or heartbeat arrived in time"
	}
	e := c.version.begin(nil, "ERROR").header("message", text).optional("receipt-id", receipt)
	if errors.Is(err, errVersion) {
		e.header("version", "1.0,1.1,1.2")
	}
	return e.header("content-type", "text/plain").end(text)
}
