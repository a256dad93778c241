package sim

import (
	"cmp"
	"context"
	"errors"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// device is an MQTT client without the wire. It keeps its own part of the session between connections.
type device struct {
	mqtt.Session
	request  mqtt.ConnectRequest
	woken    chan struct{}
	received map[uint16]bool // unreleased packet IDs
	// finish, if set, handles what is still in the socket when the next connection ends.
	finish func(mqtt.Session) mqtt.Disconnect
	end    func() // ends the connection, and waits for that
}

func newDevice(id string, expiry uint32) *device {
	d := &device{woken: make(chan struct{}, 1), received: map[uint16]bool{}}
	d.request = mqtt.ConnectRequest{ClientID: id, Expiry: expiry, ReceiveMaximum: 20, Wake: func() { wake.Up(d.woken) }}
	return d
}

// connect takes the session over from the device's previous connection.
func (d *device) connect(ctx context.Context, b *broker.Broker) error {
	if b == nil {
		return errors.New("the broker is down")
	}
	req, finish := d.request, d.finish
	ending, ended := make(chan struct{}, 1), make(chan struct{})
	req.Yield = func() { wake.Up(ending) }
	s, err := mqtt.Connect(ctx, b, req)
	d.drop()
	if err != nil {
		return err
	}
	go func() {
		defer close(ended)
		<-ending
		var how mqtt.Disconnect
		if finish != nil {
			how = finish(s)
		}
		s.Close(how)
		req.Wake()
	}()
	d.Session = s
	d.end = func() {
		wake.Up(ending)
		<-ended
	}
	return nil
}

func (d *device) drop() {
	if d.Session != nil {
		d.end()
		d.Session = nil
	}
}

func (d *device) subscribe(ctx context.Context, b *broker.Broker, filter string, qos byte) error {
	if err := d.connect(ctx, b); err != nil {
		return err
	}
	errs, err := d.Subscribe(ctx, []mqtt.Subscription{{Filter: filter, QoS: qos}})
	return cmp.Or(err, errors.Join(errs...))
}

func awaitCallback(ctx context.Context, start func(done func(error))) error {
	outcome := make(chan error, 1)
	start(func(err error) { outcome <- err })
	select {
	case err := <-outcome:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// publish always uses the same packet ID, so that a lost release shows as a lost message.
func (d *device) publish(ctx context.Context, m mqtt.Message) error {
	return awaitCallback(ctx, func(done func(error)) { d.Publish(&m, 1, done) })
}

func (d *device) release(ctx context.Context) error {
	return awaitCallback(ctx, func(done func(error)) { d.Release(1, func(_ bool, err error) { done(err) }) })
}

// receive passes new messages to handle until that returns false. The last one stays unacknowledged.
func (d *device) receive(ctx context.Context, handle func(mqtt.Delivery) bool) error {
	for ctx.Err() == nil {
		packets, err := d.Next(ctx)
		if err != nil {
			return err
		}
		for _, p := range packets {
			fresh := p.Message != nil && (p.QoS < 2 || !d.received[p.PacketID])
			if d.received[p.PacketID] = p.QoS == 2; fresh && !handle(p) {
				return nil
			}
			if p.QoS == 2 {
				d.Received(p.PacketID)
			} else {
				d.Acknowledge(p.PacketID)
			}
		}
		if len(packets) == 0 {
			select {
			case <-d.woken:
			case <-ctx.Done():
			}
		}
	}
	return ctx.Err()
}
