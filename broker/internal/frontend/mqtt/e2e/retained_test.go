package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
)

// The test measures the heap, so it does not run in parallel.
func TestWaitingRetainedMessagesAreBounded(t *testing.T) {
	const poolBytes, devices = 8 << 20, 30
	s := suite{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withMQTT(cfg)
		cfg.FitMemory(16 * poolBytes)
		cfg.MetricsAddr = "127.0.0.1:0"
	}})}
	var retained []packet.Packet
	publisher := s.clean(1)
	for i, size := range []int{1, 1_000_000, 10, 20_000, 10, 10_000, 10_000, 10, 1_000_000} {
		m := message(fmt.Sprint("firmware/", i), strings.Repeat(fmt.Sprint(i), size))
		m.Retain = true
		publisher.send(m).want(packet.PubAck, packet.Success)
		retained = append(retained, m)
	}
	oneAtATime := number(packet.ReceiveMaximum, 1)
	resume := func(id string) *device {
		return s.dial(1, packet.V5).connect(packet.Login{ClientID: id}, oneAtATime, number(packet.SessionExpiry, 600))
	}
	var stalled []*device
	pooltest.CheckCharge(t, func() (any, int64) {
		for range devices {
			d := s.clean(1, oneAtATime).subscribe("firmware/#")
			d.receive("firmware/0", "0")
			stalled = append(stalled, d)
		}
		for i := range devices {
			d := resume(fmt.Sprint(i)).subscribe("firmware/#")
			d.receive("firmware/0", "0")
			d.disconnect()
			d = resume(fmt.Sprint(i))
			d.receive("firmware/0", "0")
			stalled = append(stalled, d)
		}
		return nil, int64(s.poolBytes("mqtt_queues"))
	})
	if used := s.poolBytes("mqtt_queues"); used > poolBytes {
		t.Errorf("the waiting messages take %v bytes", used)
	}
	for range 20 { // these take what the large messages have left of the pool
		d := s.clean(1, oneAtATime).subscribe("firmware/0")
		d.receive("firmware/0", "0")
		stalled = append(stalled, d.subscribe("firmware/3"))
	}

	// With the pool full, a device gets each message once and in order, also after a reconnection.
	receive := func(d *device, messages []packet.Packet) {
		for _, m := range messages {
			got := d.receive(m.Topic, string(m.Payload))
			if !got.Retain {
				t.Errorf("%s is not marked as retained", m.Topic)
			}
			d.answer(packet.PubAck, got)
		}
		publisher.publish("firmware/live", "last")
		d.receive("firmware/live", "last")
		d.disconnect()
	}
	receive(s.clean(1).subscribe("firmware/#"), retained)
	receive(s.clean(1, oneAtATime).subscribe("firmware/#"), retained)
	d := resume("d").subscribe("firmware/live").subscribe("firmware/0")
	d.receive("firmware/0", "0")
	d.subscribe("firmware/1").disconnect()
	receive(resume("d"), retained[:2])

	for _, d := range stalled {
		must(t, d.conn.Close())
	}
	s.cluster.Eventually("the pool is empty", func() error {
		if used := s.poolBytes("mqtt_queues"); used != 0 {
			return fmt.Errorf("it has %v bytes", used)
		}
		return nil
	})
}
