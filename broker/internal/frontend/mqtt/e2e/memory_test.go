package e2e

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
)

// Devices that do not acknowledge use up the pool. Others still get each message once and in order.
func TestLargeMessagesPassStalledSubscribers(t *testing.T) {
	t.Parallel()
	const poolBytes = 8 << 20
	s := suite{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withMQTT(cfg)
		cfg.FitMemory(16 * poolBytes)
		cfg.MetricsAddr = "127.0.0.1:0"
	}})}
	oneAtATime := number(packet.ReceiveMaximum, 1)
	var devices []*device
	for i := range 15 {
		devices = append(devices, s.clean(1, oneAtATime).subscribe("t"),
			s.clean(1, oneAtATime).subscribe(fmt.Sprintf("$share/%d/t", i)))
	}
	resume := func() *device {
		return s.dial(1, packet.V5).connect(packet.Login{ClientID: "d"}, number(packet.SessionExpiry, 600))
	}
	resume().subscribe("t").disconnect()
	var payloads []string
	publisher := s.clean(1)
	for i, size := range []int{1, 1_000_000, 10, 20_000, 10_000, 10_000, 1_000_000, 1} {
		payloads = append(payloads, strings.Repeat(fmt.Sprint(i), size))
		publisher.publish("t", payloads[i])
	}
	for range 2 { // the second connection gets them again
		d := resume()
		for _, payload := range payloads {
			d.receive("t", payload)
		}
		d.disconnect()
	}
	for _, d := range devices {
		for _, payload := range payloads {
			d.answer(packet.PubAck, d.receive("t", payload))
		}
		if used := s.poolBytes("mqtt_queues"); used > poolBytes*3/2 {
			t.Errorf("the waiting messages take %v bytes", used)
		}
	}
	s.cluster.Eventually("the pools are empty", func() error {
		if used := s.poolBytes("mqtt_queues") + s.poolBytes("mqtt_deliveries"); used != 0 {
			return fmt.Errorf("they have %v bytes", used)
		}
		return nil
	})
}

// libmosquitto would not reconnect after a DISCONNECT.
func TestAnOverloadedBrokerOnlyClosesTheConnection(t *testing.T) {
	t.Parallel()
	var live atomic.Int64
	s := suite{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withMQTT(cfg)
		cfg.FitMemory(512 << 20)
		cfg.MeasureMemory = func() broker.MemoryMeasurement {
			return broker.MemoryMeasurement{LiveBytes: live.Load(), Collections: uint64(live.Load())}
		}
	}})}
	d := s.clean(1).send(packet.Packet{Type: packet.Publish, Topic: "t", Payload: make([]byte, 1_000_000)})
	live.Store(500 << 20)
	if rest, err := io.ReadAll(d.conn.In); len(rest) > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("got %q and %v, want the end of the connection", rest, err)
	}
}
