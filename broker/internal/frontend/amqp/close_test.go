package amqp

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

var closeFrame = newMethod(0, connectionClose).uint16(200).short("").uint16(0).uint16(0).end()

// untilEnd returns how long the broker takes to end the connection.
func (c *rawClient) untilEnd() time.Duration {
	began := time.Now()
	for range c.frames {
	}
	return time.Since(began)
}

// The times are those of RabbitMQ 4.2.5. A pipe cannot be closed in one direction, so each also includes the server's
// wait for further input.
func TestWhoClosesTheSocket(t *testing.T) {
	const discarding = 2 * time.Second
	violation := ackFrame(1)
	violation[2] = 9 // a channel that is not open
	for name, test := range map[string]struct {
		heartbeat uint16
		fails     bool
		last      []byte
		want      time.Duration
	}{
		"close":                        {last: closeFrame, want: 30 * time.Second},
		"close with a short heartbeat": {heartbeat: 7, last: closeFrame, want: 7 * time.Second},
		"close with a long heartbeat":  {heartbeat: 60, last: closeFrame, want: 30 * time.Second},
		"both sides close":             {fails: true, last: closeFrame, want: 30 * time.Second},
		"error and close-ok":           {fails: true, last: newMethod(0, connectionCloseOK).end()},
		"error without an answer":      {fails: true, want: 31 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(f *fixture) {
				c := f.connect("", test.heartbeat)
				if test.fails {
					c.send(violation)
					c.expectClose(channelError)
				}
				c.send(test.last)
				synctest.Wait()
				if f.connections.Load() != 0 || len(f.front.Clients()) != 0 {
					t.Error("the connection outlasts its last method")
				}
				if got := c.untilEnd() - discarding; got != test.want {
					t.Errorf("the socket stayed open for %s, want %s", got, test.want)
				}
			})
		})
	}
}

func TestShutdownDoesNotWaitForAClosedConnection(t *testing.T) {
	simulate(t, func(f *fixture) {
		c := f.connect("", 0)
		c.send(closeFrame)
		c.expect(connectionCloseOK)
		go f.front.Stop(context.Background())
		if took := c.untilEnd(); took > time.Second {
			t.Errorf("the socket stayed open for %s", took)
		}
	})
}
