package mqtt

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// peer is what the client declared in CONNECT.
type peer struct {
	introduced    bool // CONNECT was well formed
	version       packet.Version
	bridge        bool // see packet.Login
	persistent    bool
	wantsProblems bool
	maxPacket     uint32 // 0: no limit
}

func (p *peer) fits(size int) bool { return p.maxPacket == 0 || int64(size) <= int64(p.maxPacket) }

// connect runs a connection up to its CONNACK.
func (c *conn) connect() error {
	p := new(packet.Packet)
	err := c.next(p)
	if p.Login != nil {
		c.version = p.Login.Version
	}
	if err == nil {
		err = checkLogin(p.Login)
	}
	if err != nil {
		return err
	}
	c.introduced = true
	c.bridge = p.Login.Bridge
	c.SetSilence(time.Duration(p.Login.KeepAlive) * time.Second * 3 / 2)
	c.wantsProblems = p.Properties.Number(packet.RequestProblemInformation, 1) == 1
	c.maxPacket = p.Properties.Number(packet.MaximumPacketSize, 0)
	req, err := connectRequest(p)
	if err != nil {
		return err
	}
	proof, err := c.logIn(p)
	if err != nil {
		return err
	}
	ack := &packet.Packet{Type: packet.ConnAck, Properties: append(proof,
		packet.Property{ID: packet.ReceiveMaximum, Number: mqtt.MaxInFlight},
		packet.Property{ID: packet.TopicAliasMaximum, Number: aliasMax})}
	if req.ClientID == "" {
		req.ClientID = rand.Text()[:23] // the length that every server must accept
		ack.Properties = append(ack.Properties, packet.Property{ID: packet.AssignedClientID, Text: req.ClientID})
	}
	ack.Properties = append(ack.Properties, packet.Property{ID: packet.MaximumPacketSize})
	maxPacket := &ack.Properties[len(ack.Properties)-1].Number
	if !c.fits(len(ack.Append(nil, c.version))) {
		return packet.ImplementationSpecificError.Errorf("the Maximum Packet Size is too small for CONNACK")
	}
	if err := c.openSession(req); err != nil {
		return err
	}
	*maxPacket = uint32(min(max(c.session.MaxMessage(), controlMax), c.server.maxPacket))
	if c.version == packet.V5 {
		c.ownMaxPacket = int(*maxPacket)
	}
	ack.SessionPresent = c.session.Present()
	c.LiftDeadline()
	c.countForTenant()
	countPacket(&c.counters.Sent, ack)
	c.write(ack.Append(nil, c.version))
	c.locked(func() { c.serving = true })
	c.wake()
	return nil
}

func connectRequest(p *packet.Packet) (req mqtt.ConnectRequest, err error) {
	l := p.Login
	req = mqtt.ConnectRequest{ClientID: l.ClientID, CleanStart: l.CleanStart,
		Expiry:         p.Properties.Number(packet.SessionExpiry, 0),
		ReceiveMaximum: int(min(p.Properties.Number(packet.ReceiveMaximum, 0), mqtt.MaxInFlight))}
	if l.Version < packet.V5 && !l.CleanStart {
		if req.Expiry = mqtt.NeverExpires; l.ClientID == "" {
			return req, packet.ClientIDNotValid.Errorf("a persistent session needs a client ID")
		}
	}
	if l.Version == packet.V31 && l.ClientID == "" {
		return req, packet.ClientIDNotValid.Errorf("MQTT 3.1 needs a client ID")
	}
	if len(l.ClientID) > mqtt.MaxClientID {
		return req, packet.ClientIDNotValid.Errorf("a client ID may have at most %d bytes", mqtt.MaxClientID)
	}
	if l.Will != nil {
		req.Will, req.WillDelay = toMessage(l.Will), l.Will.Properties.Number(packet.WillDelay, 0)
		err = checkText(l.Will)
	}
	return req, err
}

func (c *conn) openSession(req mqtt.ConnectRequest) error {
	who := c.Principal()
	if err := server.AdmitTenant(c.nc.Conn, who); err != nil {
		return packet.QuotaExceeded.Errorf("%v", err)
	}
	c.broker = c.server.Access(c.Caller(req.ClientID))
	c.persistent, req.Wake, req.Yield = req.Expiry > 0, c.wake, c.yield
	return c.call("Connect", func(ctx context.Context) (err error) {
		if c.session, err = mqtt.Connect(ctx, c.broker, req); err == nil {
			server.Introduce(c.nc.Conn, server.Introduction{ClientID: req.ClientID, Software: "MQTT",
				Version:    c.version.String(),
				Waiting:    c.waiting,
				Disconnect: func(reason string) { c.Abort(packet.AdministrativeAction.Errorf("%s", reason)) },
				Overloaded: func(string) { c.Abort(server.ErrNoMemory) }})
		}
		return err
	})
}

func (c *conn) waiting() bool {
	var answered bool
	c.locked(func() { answered = c.acks.complete() })
	return !answered || c.Handling() || c.session.Subscribed()
}

// call runs a request to the cluster within the client's request quota.
func (c *conn) call(name string, f func(context.Context) error) error {
	c.broker.Busy()()
	if err := c.throttle(api.UsesTime); err != nil {
		return err
	}
	defer func(began time.Time) { c.server.OnRequest(name, time.Since(began)) }(time.Now())
	ctx, cancel := context.WithTimeout(api.WithSession(c.ctx, c.Session()), operationTimeout)
	defer cancel()
	return f(ctx)
}

func (c *conn) throttle(u api.Usage) error { return c.Pause(c.broker.Throttled(u)) }
