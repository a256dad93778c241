package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
)

// stompClient is a connection through the load balancer, for one goroutine at a time.
type stompClient struct {
	w        *workload
	id       string
	conn     net.Conn // nil: not connected
	in       *bufio.Reader
	messages []stompFrame
}

type stompFrame struct{ head, body string }

func (f stompFrame) header(name string) string {
	_, rest, _ := strings.Cut(f.head, "\n"+name+":")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}

// do connects if necessary, and calls f. It closes the connection if f fails or ctx ends first.
func (c *stompClient) do(ctx context.Context, f func() error) (err error) {
	conn := c.conn
	if conn == nil {
		dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: attemptTimeout}, Config: c.w.serverTLS}
		if conn, err = dialer.DialContext(ctx, "tcp", c.w.stomp.Addr()); err != nil {
			return err
		}
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if c.conn == nil {
		c.conn, c.in, c.messages = conn, bufio.NewReader(conn), nil
		err = c.exchange("CONNECTED",
			fmt.Sprintf("CONNECT\naccept-version:1.2\nlogin:%s\npasscode:%s\nclient-id:%s\n\n", appUser, c.w.password, c.id))
	}
	if err == nil {
		err = f()
	}
	if err != nil {
		_ = conn.Close()
		c.conn = nil
	}
	return err
}

// request sends frames, and waits for the receipt of the last.
func (c *stompClient) request(frames ...string) error {
	last := &frames[len(frames)-1]
	*last = strings.Replace(*last, "\n", "\nreceipt:r\n", 1)
	return c.exchange("RECEIPT", frames...)
}

func (c *stompClient) exchange(answer string, frames ...string) error {
	if _, err := io.WriteString(c.conn, strings.Join(frames, "\x00")+"\x00"); err != nil {
		return err
	}
	return c.await(answer)
}

// await reads up to a frame with a command, and keeps all messages.
func (c *stompClient) await(want string) error {
	for command := ""; command != want; {
		text, err := c.in.ReadString(0)
		if err != nil {
			return err
		}
		head, body, _ := strings.Cut(strings.Trim(text, "\n\x00"), "\n\n")
		switch command, _, _ = strings.Cut(head, "\n"); command {
		case "MESSAGE":
			c.messages = append(c.messages, stompFrame{head, body})
		case "ERROR":
			if strings.Contains(body, appUser+" may not") || strings.Contains(body, "password is invalid") {
				c.w.violation("a permitted request was denied: %s", body)
			}
			return errors.New(body)
		}
	}
	return nil
}
