package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/eclipse/paho.golang/packets"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

const (
	sleepingDevices = 50_000
	fleetReports    = 10_000_000
	wakingDevices   = 1000
	wakeInterval    = 10 * time.Millisecond
	reportBytes     = 100
	reportWindow    = 500 // unacknowledged reports
)

func deviceName(i int) string { return fmt.Sprint("device-", i) }

// devices lets a fleet report with QoS 1 while its persistent sessions are offline, and then wakes some of them. Each
// of those has one command, somewhere among the reports.
func (t *trial) devices(ctx context.Context) error {
	sleeping, reports := t.scaled(sleepingDevices), t.scaled(fleetReports)
	waking := min(sleeping, wakingDevices)
	t.note("Sleeping devices", float64(sleeping))
	t.note("Messages for others", float64(reports))
	if err := each(sleeping, 64, func(i int) error { return t.fallAsleep(ctx, i) }); err != nil {
		return err
	}
	published, err := t.costOf(func() error { return t.publishReports(ctx, reports, waking) })
	if err != nil {
		return err
	}
	t.noteMessages(published, reports)
	waits := make([]time.Duration, waking)
	wake := func(i int) (err error) {
		if err := measure.Pause(ctx, time.Duration(i)*wakeInterval); err != nil {
			return err
		}
		waits[i], err = t.wakeUp(ctx, i)
		return err
	}
	woken, err := t.costOf(func() error { return each(waking, waking, wake) })
	if err != nil {
		return err
	}
	slices.Sort(waits)
	t.noteAim("First message at p99, ms", waits[waking*99/100].Seconds()*1000, 200)
	t.note("Read for each device that wakes, KiB", woken.read/1024/float64(waking))
	return t.notePeak(0, "under load")
}

// fallAsleep subscribes to a device's commands, with one of three kinds of filter.
func (t *trial) fallAsleep(ctx context.Context, i int) error {
	d, err := t.connectDevice(ctx, i)
	if err != nil {
		return err
	}
	defer d.close()
	filter := fmt.Sprintf([]string{"fleet/%s/command", "fleet/%s/command/#", "+/%s/command"}[i%3], deviceName(i))
	return d.subscribe(filter)
}

func (d *device) subscribe(filter string) error {
	return d.call(&packets.Subscribe{PacketID: 1, Properties: &packets.Properties{},
		Subscriptions: []packets.SubOptions{{Topic: filter, QoS: 1}}}, packets.SUBACK)
}

// publishReports spreads a command for each of the first devices evenly among the reports of all.
func (t *trial) publishReports(ctx context.Context, reports, commands int) error {
	sleeping := t.scaled(sleepingDevices)
	d, err := t.connectDevice(ctx, sleeping)
	if err != nil {
		return err
	}
	defer d.close()
	payload := make([]byte, reportBytes)
	for sent, commanded := 0, 0; sent < reports; {
		var topics []string
		for ; len(topics) < reportWindow && sent < reports; sent++ {
			topics = append(topics, "fleet/"+deviceName(sent%sleeping)+"/report")
			for ; commanded < (sent+1)*commands/reports; commanded++ {
				topics = append(topics, "fleet/"+deviceName(commanded)+"/command")
			}
		}
		if err := d.publish(topics, payload); err != nil {
			return err
		}
	}
	return nil
}

// wakeUp returns the time from the connection to the command.
func (t *trial) wakeUp(ctx context.Context, i int) (time.Duration, error) {
	began := time.Now()
	d, err := t.connectDevice(ctx, i)
	if err != nil {
		return 0, err
	}
	defer d.close()
	got, err := d.receive(packets.PUBLISH)
	if err != nil {
		return 0, err
	}
	if topic := got.Content.(*packets.Publish).Topic; topic != "fleet/"+deviceName(i)+"/command" {
		return 0, fmt.Errorf("%s got a message on %s", deviceName(i), topic)
	}
	return time.Since(began), nil
}

// device is a connection of MQTT 5 with a persistent session.
type device struct {
	*bufio.ReadWriter
	close func()
}

func (t *trial) connectDevice(ctx context.Context, i int) (*device, error) {
	addrs := t.addrs("mqtt")
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addrs[i/3%len(addrs)])
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	d := &device{ReadWriter: bufio.NewReadWriter(bufio.NewReader(conn), bufio.NewWriter(conn)), close: func() {
		stop()
		_ = conn.(*net.TCPConn).SetLinger(0) // so many connections in TIME_WAIT would use up the ports
		_ = conn.Close()
	}}
	err = d.call(&packets.Connect{ProtocolName: "MQTT", ProtocolVersion: 5, ClientID: deviceName(i),
		Properties: &packets.Properties{SessionExpiryInterval: new(uint32(86_400))}}, packets.CONNACK)
	if err != nil {
		d.close()
		return nil, fmt.Errorf("%s: %w", deviceName(i), err)
	}
	return d, nil
}

func (d *device) call(request packets.Packet, reply byte) error {
	if _, err := request.WriteTo(d); err != nil {
		return err
	}
	_, err := d.receive(reply)
	return err
}

// receive sends what was written before it waits. It returns the next packet, unless that has another type or is a
// refusal.
func (d *device) receive(kind byte) (*packets.ControlPacket, error) {
	if d.Reader.Buffered() == 0 {
		if err := d.Flush(); err != nil {
			return nil, err
		}
	}
	got, err := packets.ReadPacket(d)
	if err != nil {
		return nil, err
	}
	var reason byte
	switch p := got.Content.(type) {
	case *packets.Connack:
		reason = p.ReasonCode
	case *packets.Suback:
		reason = slices.Max(append(p.Reasons, 0))
	case *packets.Puback:
		reason = p.ReasonCode
	}
	const firstRefusal = 0x80
	if got.Type != kind || reason >= firstRefusal {
		return nil, fmt.Errorf("got %v", got)
	}
	return got, nil
}

// publish sends a message to each topic, and waits for the acknowledgements.
func (d *device) publish(topics []string, payload []byte) error {
	for i, topic := range topics {
		p := packets.Publish{Topic: topic, QoS: 1, PacketID: uint16(i + 1), Payload: payload,
			Properties: &packets.Properties{}}
		if _, err := p.WriteTo(d); err != nil {
			return err
		}
	}
	for range topics {
		if _, err := d.receive(packets.PUBACK); err != nil {
			return err
		}
	}
	return nil
}
