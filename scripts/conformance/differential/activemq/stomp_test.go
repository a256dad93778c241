package activemq

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
)

// stompClient asks for a receipt for each frame. After an ERROR frame it closes the socket, as the specification
// expects, unless it has the option "stay".
type stompClient struct {
	socket  net.Conn
	options options
	answers chan stomp.Frame // closed when the socket is

	mu      sync.Mutex
	arrived map[string][]*message // by subscription
	errors  []string              // of the ERROR frames that answer no frame
}

var (
	errFrame  = errors.New("ERROR")
	errClosed = errors.New("closed")
)

func connectSTOMP(ctx context.Context, addr string, o options) (client, error) {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	c := &stompClient{socket: socket, options: o, answers: make(chan stomp.Frame, 16), arrived: map[string][]*message{}}
	go c.read()
	f := stomp.Frame{Command: "CONNECT"}
	addHeaders(&f, "accept-version", cmp.Or(o["version"], "1.2"), "client-id", o["id"])
	err = c.exchange(ctx, f)
	if err == nil {
		err = c.begin(ctx)
	}
	if err != nil {
		c.close()
	}
	return c, err
}

// addHeaders takes names and values, and leaves out the headers without a value.
func addHeaders(f *stomp.Frame, pairs ...string) {
	for pair := range slices.Chunk(pairs, 2) {
		if pair[1] != "" {
			f.Headers = append(f.Headers, [2]string(pair))
		}
	}
}

var (
	escaper   = strings.NewReplacer(`\`, `\\`, ":", `\c`, "\n", `\n`)
	unescaper = strings.NewReplacer(`\\`, `\`, `\c`, ":", `\n`, "\n", `\r`, "\r")
)

// encodeFrame escapes the headers.
func encodeFrame(f stomp.Frame) []byte {
	text := f.Command + "\n"
	for _, h := range f.Headers {
		text += escaper.Replace(h[0]) + ":" + escaper.Replace(h[1]) + "\n"
	}
	return []byte(text + "\n" + f.Body + "\x00")
}

// readFrame removes the escapes from the headers.
func readFrame(in *bufio.Reader) (stomp.Frame, error) {
	f, err := stomp.ReadFrame(in)
	for i, h := range f.Headers {
		f.Headers[i] = [2]string{unescaper.Replace(h[0]), unescaper.Replace(h[1])}
	}
	return f, err
}

func (c *stompClient) read() {
	defer close(c.answers)
	in := bufio.NewReader(c.socket)
	for connected := false; ; connected = true {
		f, err := readFrame(in)
		if err != nil {
			return
		}
		if !connected || f.Header("receipt-id") != "" {
			c.answers <- f
		} else {
			c.keep(f)
		}
		if f.Command == "ERROR" && c.options["stay"] == "" {
			c.socket.Close()
			return
		}
	}
}

var stompFields = map[string]string{
	"destination": "to", "message-id": "id", "reply-to": "reply", "correlation-id": "correlation", "type": "type",
	"expires": "expires", "timestamp": "timestamp", "priority": "priority", "persistent": "persistent",
	"redelivered": "redelivered", "original-destination": "original", "content-length": "length",
	"JMSXGroupID": "h.JMSXGroupID", "JMSXGroupSeq": "h.JMSXGroupSeq", "JMSXDeliveryCount": "h.JMSXDeliveryCount",
}

func (c *stompClient) keep(f stomp.Frame) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f.Command != "MESSAGE" {
		c.errors = append(c.errors, f.Command)
		return
	}
	m := &message{fields: map[string]string{"body": f.Body, "persistent": "false"}, native: f}
	for _, h := range slices.Backward(f.Headers) {
		if h[0] != "subscription" && h[0] != "ack" {
			m.fields[cmp.Or(stompFields[h[0]], "p."+h[0])] = h[1]
		}
	}
	c.arrived[f.Header("subscription")] = append(c.arrived[f.Header("subscription")], m)
}

func (c *stompClient) exchange(ctx context.Context, f stomp.Frame) error {
	if _, err := c.socket.Write(encodeFrame(f)); err != nil {
		return errClosed
	}
	select {
	case answer, open := <-c.answers:
		if !open {
			return errClosed
		} else if answer.Command == "ERROR" {
			return errFrame
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *stompClient) request(ctx context.Context, f stomp.Frame, headers ...string) error {
	addHeaders(&f, append(headers, "receipt", "r")...)
	return c.exchange(ctx, f)
}

// transaction returns the ID of the transaction that a transacted connection always has.
func (c *stompClient) transaction() string {
	if c.options["mode"] == "transacted" {
		return "t"
	}
	return ""
}

func (c *stompClient) begin(ctx context.Context) error {
	if c.transaction() == "" {
		return nil
	}
	return c.request(ctx, stomp.Frame{Command: "BEGIN"}, "transaction", c.transaction())
}

func (c *stompClient) close() {
	c.socket.Close()
	for range c.answers {
	}
}

var stompAddress = strings.NewReplacer(
	"temp-queue://", "/temp-queue/", "temp-topic://", "/temp-topic/",
	"queue://", "/queue/", "topic://", "/topic/").Replace

func (c *stompClient) do(ctx context.Context, verb string, o options, m *message) error {
	f := stomp.Frame{Headers: o.prefixed("h.")}
	var got stomp.Frame
	if m != nil {
		got = m.native.(stomp.Frame)
	}
	switch verb {
	case "close":
		defer c.close()
		f.Command = "DISCONNECT"
	case "drop":
		c.close()
		return nil
	case "send", "reply":
		f = stompMessage(cmp.Or(stompAddress(o["to"]), got.Header("reply-to")), o)
		addHeaders(&f, "transaction", c.transaction())
		if o["async"] != "" {
			_, err := c.socket.Write(encodeFrame(f))
			return err
		}
	case "forward":
		f.Command, f.Body = "SEND", got.Body
		addHeaders(&f, "destination", stompAddress(o["to"]), "transaction", c.transaction())
		f.Headers = append(f.Headers, slices.DeleteFunc(slices.Clone(got.Headers), func(h [2]string) bool {
			return h[0] == "destination" || h[0] == "ack" || h[0] == "original-destination"
		})...)
	case "consume":
		f.Command = "SUBSCRIBE"
		modes := map[string]string{"client": "client", "individual": "client-individual", "transacted": "client-individual"}
		addHeaders(&f, "id", o["consumer"], "destination", stompAddress(o["to"]), "ack", modes[c.options["mode"]],
			"selector", o["selector"], "activemq.subscriptionName", o["durable"], "activemq.noLocal", o["nolocal"],
			"activemq.exclusive", o["exclusive"], "activemq.priority", o["priority"], "browser", o["browse"],
			"activemq.prefetchSize", o["prefetch"], "activemq.retroactive", o["retroactive"],
			"x-queue-name", o["shared"], "durable", when(o["shared"] != "", "true"))
	case "cancel", "unsubscribe":
		f.Command = "UNSUBSCRIBE"
		addHeaders(&f, "id", cmp.Or(o["consumer"], o["name"]), "activemq.subscriptionName", o["name"])
	case "ack", "reject":
		f.Command = map[string]string{"ack": "ACK", "reject": "NACK"}[verb]
		addHeaders(&f, "id", got.Header("ack"), "message-id", got.Header("message-id"), "subscription", o["consumer"],
			"transaction", c.transaction())
	case "commit", "rollback":
		f.Command = map[string]string{"commit": "COMMIT", "rollback": "ABORT"}[verb]
		if err := c.request(ctx, f, "transaction", "t"); err != nil {
			return err
		}
		return c.begin(ctx)
	default:
		return errUnsupported
	}
	return c.request(ctx, f)
}

func stompMessage(to string, o options) stomp.Frame {
	now := time.Now().UnixMilli()
	f := stomp.Frame{Command: "SEND", Headers: o.prefixed("h."), Body: o["body"]}
	addHeaders(&f, "destination", to, "persistent", cmp.Or(o["persistent"], "true"), "priority", o["priority"],
		"JMSXGroupID", o["group"], "JMSXGroupSeq", o["seq"], "correlation-id", o["correlation"], "type", o["type"],
		"reply-to", stompAddress(o["reply"]))
	if o["ttl"] != "" {
		addHeaders(&f, "timestamp", fmt.Sprint(now), "expires", fmt.Sprint(now+o.number("ttl", 0)))
	}
	if o["kind"] == "bytes" {
		addHeaders(&f, "content-length", fmt.Sprint(len(f.Body)))
	}
	for _, p := range o.prefixed("p.") {
		addHeaders(&f, p[0], fmt.Sprint(typed(p[1])))
	}
	return f
}

func (c *stompClient) poll(_ context.Context, consumer string) ([]*message, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	messages := c.arrived[consumer]
	delete(c.arrived, consumer)
	return messages, nil
}

func (c *stompClient) failures(context.Context) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.errors)
}
