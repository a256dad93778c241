package e2e

import (
	"strings"
	"testing"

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
