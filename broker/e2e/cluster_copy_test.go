package e2e

import (
	"net"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
)

// Brokers on copied disks have new addresses, and the original's brokers still listen at the recorded ones.
func TestMovedBrokersDoNotDialRecordedAddresses(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 3})
	c.CreateTopic("t", 1, 3)
	recorded := c.Broker(3).PeerAddr()
	c.StopAll()
	var original net.Listener
	c.Eventually("the port is free", func() (err error) {
		original, err = net.Listen("tcp", recorded)
		return err
	})
	defer original.Close()
	move := func(cfg *broker.Config) { cfg.PeerAddr = "127.0.0.1:0" }
	c.LaunchWith(1, move)
	c.LaunchWith(2, move)
	c.AwaitReady(1)
	c.AwaitReady(2)
	c.Produce("t", 0, "only in the copy")
	c.Restart(3, move)
	c.WaitReplicated("t", 0, 1, 2, 3)

	_ = original.(*net.TCPListener).SetDeadline(time.Now().Add(50 * time.Millisecond))
	if conn, err := original.Accept(); err == nil {
		_ = conn.Close()
		t.Error("a broker has connected to the original")
	}
}
