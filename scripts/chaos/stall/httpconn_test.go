package stall

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
)

type jsonObject = map[string]any

func jsonList(bodies [][]byte, item func(body []byte) jsonObject) (list []jsonObject) {
	for _, body := range bodies {
		list = append(list, item(body))
	}
	return list
}

// httpRequest has a line such as "GET /path". Its body is sent as JSON, unless it is nil or a []byte.
type httpRequest struct {
	line   string
	body   any
	header string // lines without the last line break; empty: the content type of JSON
}

// httpConn is one HTTP/1.1 connection. After an error, its methods do nothing but return that error.
type httpConn struct {
	actor *actor
	conn  net.Conn
	in    *bufio.Reader
	err   error
}

func httpDial(a *actor, listener string) *httpConn {
	conn, err := a.dial(a.addr(listener))
	return &httpConn{a, conn, bufio.NewReader(conn), err}
}

func (c *httpConn) write(r httpRequest) {
	body, encoded := r.body.([]byte)
	if c.err == nil && !encoded && r.body != nil {
		body, c.err = json.Marshal(r.body)
	}
	if c.err != nil {
		return
	}
	if r.header == "" {
		r.header = "Content-Type: application/json"
	}
	head := fmt.Appendf(nil, "%s HTTP/1.1\r\nHost: 127.0.0.1\r\n%s\r\n", r.line, r.header)
	if r.header == httpChunked {
		head, body = fmt.Appendf(head, "\r\n%x\r\n", len(body)), append(body, "\r\n0\r\n\r\n"...)
	} else {
		head = fmt.Appendf(head, "Content-Length: %d\r\n\r\n", len(body))
	}
	_, c.err = (&net.Buffers{head, body}).WriteTo(c.conn)
}

// read passes a response to actor.got as it arrives, and then decodes it into result, unless that is nil.
func (c *httpConn) read(result any) error {
	if c.err != nil {
		return c.err
	}
	resp, err := http.ReadResponse(c.in, nil)
	if err != nil {
		return err
	}
	body := &httpBody{got: c.actor.got}
	_, err = io.Copy(body, resp.Body)
	if resp.StatusCode >= http.StatusBadRequest {
		return fmt.Errorf("%s: %q", resp.Status, body.tail(1000))
	}
	if err != nil || result == nil {
		return err
	}
	if raw, ok := result.(*[]byte); ok {
		*raw = body.text.Bytes()
		return nil
	}
	return json.Unmarshal(body.text.Bytes(), result)
}

type httpBody struct {
	text bytes.Buffer
	got  func([]byte)
}

func (b *httpBody) tail(n int) []byte { return b.text.Bytes()[max(b.text.Len()-n, 0):] }

func (b *httpBody) Write(p []byte) (int, error) {
	b.text.Write(p)
	b.got(b.tail(len(p) + 2*markBytes)) // a mark can span two writes
	return len(p), nil
}

func (c *httpConn) call(r httpRequest, result any) error {
	c.write(r)
	c.err = c.read(result)
	return c.err
}

// httpSend sends a request on a new connection.
func httpSend(a *actor, listener string, r httpRequest) error {
	send := func() error { return httpDial(a, listener).call(r, nil) }
	if r.header == httpChunked {
		return sendChunked(a, send)
	}
	return send()
}

// sendChunked is for a chunked body. That takes its memory in steps, and the broker refuses a step after a second so
// that bodies cannot wait for one another.
func sendChunked(a *actor, send func() error) error { return repeatRefused(a, "429", send) }

// repeatRefused lets a healthy client send again after a status that the manual tells it to expect beside stalled ones.
func repeatRefused(a *actor, status string, send func() error) error {
	for {
		err := send()
		refused := err != nil && strings.HasPrefix(err.Error(), status+" ")
		if !refused || a.stalls {
			return err
		}
	}
}

// poll asks for messages until an error. next makes each request, when result has the previous response. A stalled
// client pipelines its request, because one response with tiny messages may fit into the socket's buffer.
func (c *httpConn) poll(result any, pipelined int, next func() httpRequest) error {
	if !c.actor.stalls {
		pipelined = 1
	}
	for c.err == nil {
		r := next()
		for range pipelined {
			c.write(r)
		}
		if c.err == nil {
			c.actor.asked()
		}
		c.err = c.read(result)
	}
	return c.err
}

// repeat is poll for a request that stays the same.
func (c *httpConn) repeat(pipelined int, r httpRequest) error {
	return c.poll(nil, pipelined, func() httpRequest { return r })
}
