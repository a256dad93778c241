package activemq

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"strings"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/openwire"
	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// leftovers are the objects that outlast a scenario's connections.
type leftovers struct {
	destinations  map[string]bool
	subscriptions map[[2]string]bool // client ID and name
	shared        map[string]bool
}

func (l leftovers) note(list string) {
	for address := range strings.SplitSeq(list, ",") {
		named := strings.HasPrefix(address, "queue://") || strings.HasPrefix(address, "topic://")
		wildcard := strings.Contains(address, ".*") || strings.Contains(address, ".>")
		if named && !wildcard && !strings.Contains(address, "ActiveMQ.") {
			l.destinations[address] = true
		}
	}
}

// delete ignores errors, because a scenario may have deleted an object, or failed to create it.
func (l leftovers) delete(ctx context.Context, server *harness.Server) {
	for s := range l.subscriptions {
		_ = administer(ctx, server, s[0], func(c *openwire.Conn) []byte { return c.Unsubscribe(s[0], s[1]) })
	}
	for name := range l.shared {
		if c, err := connectSTOMP(ctx, server.Addr("stomp", 0), options{}); err == nil {
			_ = c.do(ctx, "cancel", options{"consumer": name, "h.durable": "true"}, nil)
			_ = c.do(ctx, "close", options{}, nil)
		}
	}
	for address := range l.destinations {
		_ = destroy(ctx, server, address)
	}
}

func destroy(ctx context.Context, server *harness.Server, address string) error {
	kind, name, _ := strings.Cut(address, "://")
	d := openwire.Queue(name)
	if kind == "topic" {
		d = openwire.Topic(name)
	}
	if administer(ctx, server, rand.Text(), func(c *openwire.Conn) []byte { return c.Delete(d) }) != nil {
		return errors.New("refused")
	}
	return nil
}

// administer runs one OpenWire command on a connection of its own.
func administer(ctx context.Context, server *harness.Server, id string, command func(*openwire.Conn) []byte) error {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", server.Addr("openwire", 0))
	if err != nil {
		return err
	}
	defer socket.Close()
	defer context.AfterFunc(ctx, func() { socket.Close() })()
	c, err := openwire.Connect(socket, "", "", id)
	if err != nil {
		return err
	}
	return errors.Join(c.Call(command(c)), c.Disconnect())
}
