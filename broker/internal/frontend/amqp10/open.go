package amqp10

import (
	"regexp"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

const (
	// idleTimeout is how long a client may be silent. The broker announces half of it, as the specification advises.
	idleTimeout = 2 * time.Minute
	// idleTimeoutMin is the shortest timeout that a client may announce.
	idleTimeoutMin = 100 * time.Millisecond

	soleConnection codec.Symbol = "sole-connection-for-container"
)

var capabilities = []codec.Symbol{soleConnection, "ANONYMOUS-RELAY", "DELAYED_DELIVERY", "SHARED-SUBS"}

// generatedID matches the container ID of a Qpid JMS connection without a client ID. It is unique without a claim.
var generatedID = regexp.MustCompile(`^ID:[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}:\d+$`)

// peer is what the handshake establishes.
type peer struct {
	frameMax  int
	anonymous bool // the listener has no authentication
	// settlesConsumed says that the client settles all that its application has seen before it closes a link.
	settlesConsumed bool
}

func (c *conn) open() error {
	f, err := c.expect(codec.Open)
	if err != nil {
		return err
	}
	container, hostname, frameSize := f.Required().Text(), f.Text(), f.Uint(frameMax)
	idle := time.Duration(f.Skip(1).Uint(0)) * time.Millisecond
	desired, properties := f.Skip(3).Next(), f.Next()
	switch vhost, named := strings.CutPrefix(hostname, "vhost:"); {
	case f.Err != nil:
		return malformed("open", f.Err)
	case frameSize < frameMin:
		return invalidField.errorf("max-frame-size must be at least %d", frameMin)
	case idle > 0 && idle < idleTimeoutMin:
		return invalidField.errorf("idle-time-out must be 0 or at least %v", idleTimeoutMin)
	case named && vhost != mq.DefaultVHost:
		const why = "AMQP 1.0 clients can use only the default virtual host"
		c.model.ReportRefusal("vhost", vhost, mq.Refuse(mq.NotImplemented, why))
		return notImplemented.errorf(why)
	}
	product := properties.Lookup("product").Text()
	c.frameMax, c.settlesConsumed = int(min(frameSize, frameMax)), product == "QpidJMS"
	if err := c.model.Open(jms.Hello{
		Protocol: "AMQP 1.0", ClientID: container, Software: product, Version: properties.Lookup("version").Text(),
		Shared: !desired.Has(soleConnection) || generatedID.MatchString(container),
	}); err != nil {
		return err
	}
	c.model.Write(openFrame(codec.Symbol("topic-prefix"), "topic://", codec.Symbol("queue-prefix"), queuePrefix))
	c.model.SetHeartbeat(idle/2, []byte(codec.EmptyFrame), idleTimeout)
	return nil
}

// openFrame returns the broker's open with more properties, as keys and values.
func openFrame(properties ...any) []byte {
	return codec.AppendFrame(nil, 0, 0, codec.Open, "flotilla", nil, uint32(frameMax), uint16(sessionsMax-1),
		uint32(idleTimeout.Milliseconds()/2), nil, nil, capabilities, nil,
		append(codec.Map{codec.Symbol("product"), "Flotilla"}, properties...))
}
