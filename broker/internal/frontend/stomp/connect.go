package stomp

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

const (
	// connectBodyMax allows for stray line ends in a CONNECT frame.
	connectBodyMax = 16
	// heartbeatMin is the shortest interval that the broker agrees to.
	heartbeatMin = 100 * time.Millisecond
)

var errVersion = errors.New("the supported versions are 1.0, 1.1 and 1.2")

func (c *conn) connect(f *frame) error {
	if f.command != "CONNECT" && f.command != "STOMP" {
		return fmt.Errorf("expected CONNECT, got %.40q", f.command)
	}
	agreed := negotiate(f.headers["accept-version"])
	if agreed == "" {
		return errVersion
	}
	receive, send, err := heartbeats(cmp.Or(f.headers["heart-beat"], "0,0"))
	if err != nil {
		return err
	}
	if err := c.LogIn(f.headers["login"], f.headers["passcode"]); err != nil {
		return err
	}
	hello := jms.Hello{Protocol: "STOMP " + string(agreed), ClientID: f.headers["client-id"], DefaultID: c.session}
	if err := c.Open(hello); err != nil {
		return err
	}
	c.version, c.decoder.version, c.decoder.maxBody = agreed, agreed, c.server.MaxBody
	c.Write(v10.begin(nil, "CONNECTED").header("version", string(agreed)).header("server", "Flotilla").
		header("session", c.session).header("heart-beat", fmt.Sprint(send.Milliseconds(), ",", receive.Milliseconds())).
		optional("response-id", f.headers["request-id"]).end(""))
	c.SetHeartbeat(send, []byte{'\n'}, receive*5/2) // two missed heartbeats, and time for the second to arrive
	return nil
}

// negotiate returns the highest common version, or nothing.
func negotiate(accepted string) (best version) {
	for text := range strings.SplitSeq(cmp.Or(accepted, string(v10)), ",") {
		if v := version(strings.TrimSpace(text)); v == v10 || v == v11 || v == v12 {
			best = max(best, v)
		}
	}
	return best
}

// heartbeats returns the intervals at which the client and the broker send.
func heartbeats(header string) (client, broker time.Duration, err error) {
	interval := func(text string) time.Duration {
		ms, invalid := strconv.ParseUint(strings.TrimSpace(text), 10, 32)
		if invalid != nil {
			err = errors.New("the header heart-beat must be two numbers of milliseconds")
		}
		if ms == 0 {
			return 0
		}
		return max(time.Duration(ms)*time.Millisecond, heartbeatMin)
	}
	offered, wanted, _ := strings.Cut(header, ",")
	client, broker = interval(offered), interval(wanted)
	return client, broker, err
}
