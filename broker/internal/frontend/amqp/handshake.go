package amqp

import (
	"cmp"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

const (
	channelMax       = 2047
	heartbeatSeconds = 60 // proposed; the client decides
)

var serverProperties = mq.Table{
	"product": "Flotilla", "platform": "Go", "cluster_name": "flotilla",
	"version":     "4.2.0", // clients choose features by it
	"information": "The version is that of the RabbitMQ release whose protocol this broker implements.",
	"capabilities": mq.Table{
		"publisher_confirms": true, "exchange_exchange_bindings": true, "basic.nack": true,
		"consumer_cancel_notify": true, "connection.blocked": true, "consumer_priorities": true,
		"authentication_failure_close": true, "per_consumer_qos": true, "direct_reply_to": true,
	},
}

// peer is what the handshake establishes.
type peer struct {
	info                      server.ClientInfo
	properties                []byte // encoded, which takes less memory
	user, mechanism, vhost    string
	authenticated             bool
	wantsBlocked, wantsCancel bool
	frameMax                  int
	channelMax                uint16
	heartbeat                 time.Duration
}

func (c *conn) handshake() error {
	for _, step := range []func() error{c.start, c.tune, c.open} {
		if err := step(); c.args.Err != nil {
			return malformed(c.args.Err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// writeNow is for the times when the writer is not running.
func (c *conn) writeNow(e encoder) error {
	_, err := c.nc.Write(e.end())
	return err
}

// expect reads the next method of the handshake into c.args.
func (c *conn) expect(want method) error {
	for {
		f, err := c.in.next(c.frameMax)
		switch m := c.methodOf(f); {
		case err != nil:
			return err
		case f.channel == 0 && m == want:
			return nil
		case m == connectionClose:
			return errClientClosed
		case f.kind != frameHeartbeat:
			return commandInvalid.errorf("expected method %s on channel 0", want)
		}
	}
}

func (c *conn) ask(question encoder, answer method) error {
	if err := c.writeNow(question); err != nil {
		return err
	}
	return c.expect(answer)
}

func (c *conn) start() error {
	transport, err := c.nc.Session()
	if err != nil {
		return err
	}
	start := newMethod(0, connectionStart).raw(0, 9).table(serverProperties)
	if err := c.ask(start.long(strings.Join(mechanisms(transport), " ")).long("en_US"), connectionStartOK); err != nil {
		return err
	}
	r := &c.args
	c.properties, c.mechanism = mq.AppendLong(nil, r.Long()), r.Short()
	response := r.Long()
	if r.Err != nil {
		return r.Err
	}
	if err := c.logIn(transport, response); err != nil {
		return err
	}
	properties, _, err := mq.ParseTable(c.properties)
	if err != nil {
		return malformed(err)
	}
	c.introduce(properties)
	return nil
}

// introduce applies the properties of a client that has logged in. The connection's name is its client ID.
func (c *conn) introduce(properties mq.Table) {
	text := func(key string) string {
		s, _ := properties[key].(string)
		return strings.ToValidUTF8(s[:min(len(s), mq.MaxName)], "")
	}
	capabilities, _ := properties["capabilities"].(mq.Table)
	c.wantsBlocked, _ = capabilities["connection.blocked"].(bool)
	c.wantsCancel, _ = capabilities["consumer_cancel_notify"].(bool)
	c.info = server.ClientInfo{
		Addr: c.nc.RemoteAddr().String(), Listener: c.nc.Listener, Since: time.Now(),
		ID: text("connection_name"), Software: text("product"), Version: text("version"),
	}
	c.broker = c.server.Access(c.Caller(c.info.ID))
}

func (c *conn) tune() error {
	proposal := newMethod(0, connectionTune).uint16(channelMax).uint32(frameMax).uint16(heartbeatSeconds)
	if err := c.ask(proposal, connectionTuneOK); err != nil {
		return err
	}
	r := &c.args
	channels, size, seconds := cmp.Or(r.Uint16(), channelMax), cmp.Or(r.Uint32(), frameMax), r.Uint16()
	switch {
	case channels > channelMax:
		return notAllowed.errorf("negotiated channel_max = %d is higher than the maximum allowed value (%d)",
			channels, channelMax)
	case size < frameMin || size > frameMax:
		return notAllowed.errorf("negotiated frame_max = %d is not between %d and %d", size, frameMin, frameMax)
	}
	c.channelMax, c.frameMax, c.heartbeat = channels, int(size), time.Duration(seconds)*time.Second
	c.startWriter() // heartbeats begin now, because open may have to wait for the cluster
	return nil
}

func (c *conn) open() error {
	if err := c.expect(connectionOpen); err != nil {
		return err
	}
	if c.vhost = cmp.Or(c.args.Short(), mq.DefaultVHost); c.args.Err != nil {
		return c.args.Err
	}
	registered, err := invoke(c, mq.OpOpenConnection, mq.Topology.OpenConnection,
		mq.ConnectionRequest{VHost: c.vhost, Describe: c.describe, Channels: c.describeChannels, Disconnect: c.disconnect})
	if err != nil {
		e := toException(err, connectionOpen)
		if e.soft {
			e.replyCode = notAllowed
		}
		return e
	}
	c.registered, c.owner, c.holder = registered, registered.Owner(), registered.Holder()
	server.Introduce(c.nc.Conn, server.Introduction{ClientID: c.info.ID, Software: c.info.Software,
		Version: c.info.Version, Disconnect: c.disconnect, Waiting: c.waiting})
	c.send(newMethod(0, connectionOpenOK).short(""))
	return nil
}

func (c *conn) describe() mq.ConnectionInfo {
	properties, _, _ := mq.ParseTable(c.properties) // start has checked them
	return mq.ConnectionInfo{
		User: c.user, Protocol: "AMQP 0-9-1", Mechanism: c.mechanism, Peer: c.info.Addr, Local: c.nc.LocalAddr().String(),
		TLS: server.OverTLS(c.nc.Conn), Blocked: c.Blocked(), Channels: int(c.channelCount.Load()), Heartbeat: c.heartbeat,
		Since: c.info.Since, ClientProperties: properties, Traffic: c.traffic.Read(),
	}
}
