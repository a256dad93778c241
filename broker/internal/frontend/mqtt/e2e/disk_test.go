package e2e

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

func TestFullDisk(t *testing.T) {
	t.Parallel()
	const reserve = 64 << 10
	disk := vfs.NewFaulty(vfs.Unsynced(vfs.OS()))
	s := suite{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withMQTT(cfg)
		cfg.Seams.PartitionFS, cfg.DiskReserve = disk, reserve
	}})}
	connect := func() *device {
		return s.dial(1, packet.V5).connect(packet.Login{ClientID: "d"}, number(packet.SessionExpiry, 600))
	}
	retained := func(id uint16, payload string) packet.Packet {
		return packet.Packet{Type: packet.Publish, QoS: 2, ID: id, Retain: true, Topic: "a", Payload: []byte(payload)}
	}
	large := strings.Repeat("x", reserve/8) // the next append checks the free space
	connect().send(retained(1, large)).want(packet.PubRec, 0)

	disk.SetFreeBytes(reserve / 2)
	first, second := retained(2, "first"), retained(3, "second")
	for _, m := range []packet.Packet{first, second, message("a", "plain")} {
		refusal := connect().send(m).want(packet.Disconnect, packet.ServerBusy)
		if text := refusal.Properties.Text(packet.ReasonString); !strings.Contains(text, "disk is full") {
			t.Errorf("%s was refused with %q", m.Payload, text)
		}
	}
	reader := s.clean(1).subscribe("a")
	reader.receive("a", large)

	disk.SetFreeBytes(1 << 40)
	reader.receive("a", "first")
	s.clean(1).subscribe("a").receive("a", "first")
	d := connect().send(first, second)
	d.want(packet.PubRec, 0)
	d.want(packet.PubRec, 0)
	reader.receive("a", "second")
}

// Without any free space, the coordinator can change no session.
func TestExhaustedDisk(t *testing.T) {
	t.Parallel()
	const reserve = 64 << 10
	const patience = 15 * time.Second // less than the timeout of a request to the coordinator
	disk := vfs.NewFaulty(vfs.Unsynced(vfs.OS()))
	s := suite{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withMQTT(cfg)
		cfg.Seams.PartitionFS, cfg.DiskReserve = disk, reserve
	}})}
	soon := func(d *device) *device {
		must(t, d.conn.Socket.SetDeadline(time.Now().Add(patience)))
		return d
	}
	wantRefusals := func() {
		login := packet.Login{CleanStart: true}
		soon(s.dial(1, packet.V311)).hello(login).want(packet.ConnAck, packet.ServerUnavailable)
		soon(s.dial(1, packet.V5)).hello(login).wantClosed()
	}
	disk.SetFreeBytes(0)
	wantRefusals() // MQTT has no topics yet
	disk.SetFreeBytes(1 << 40)

	stored := func() *device { return s.clean(1, number(packet.SessionExpiry, 600)) }
	reader, publisher, releaser, subscriber := s.clean(1).subscribe("after"), stored(), stored(), stored()
	releaser.send(exactlyOnce("before", "", 1)).want(packet.PubRec, 0)
	disk.SetFreeBytes(0)
	s.awaitConnAck(packet.ServerUnavailable, soon)
	wantRefusals()
	publisher.send(exactlyOnce("during", "", 1))
	releaser.send(packet.Packet{Type: packet.PubRel, ID: 1})
	subscriber.send(packet.Packet{Type: packet.Subscribe, ID: 1, Filters: []packet.Filter{{Text: "during"}}})
	for i, d := range []*device{publisher, releaser, subscriber} {
		refusal := soon(d).want(packet.Disconnect, packet.ServerBusy)
		if text := refusal.Properties.Text(packet.ReasonString); !strings.Contains(text, "disk is full") {
			t.Errorf("client %d was refused with %q", i, text)
		}
	}

	disk.SetFreeBytes(1 << 40)
	s.awaitConnAck(packet.Success, soon)
	s.cluster.Eventually("the topic's replica knows of the space", func() error {
		if s.clean(1).send(message("after", "stored")).next().Type != packet.PubAck {
			return errors.New("the message was refused")
		}
		return nil
	})
	reader.receive("after", "stored")
}

// awaitConnAck connects until the coordinator's replica has noticed a change of the free space.
func (s suite) awaitConnAck(want packet.Reason, prepare func(*device) *device) {
	s.Helper()
	s.cluster.Eventually("the expected CONNACK", func() error {
		d := prepare(s.dial(1, packet.V311))
		defer d.conn.Close()
		if d.hello(packet.Login{CleanStart: true}).next().Reason != want {
			return errors.New("it has another return code")
		}
		return nil
	})
}
