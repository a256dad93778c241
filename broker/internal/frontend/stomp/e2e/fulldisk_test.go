package e2e

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// Below a quarter of the reserve, the registry stores neither a broker's lease nor a client ID.
func TestConnectWithoutReserve(t *testing.T) {
	t.Parallel()
	const reserve = 64 << 20
	disk := vfs.NewFaulty(vfs.Unsynced(vfs.OS()))
	disk.SetFreeBytes(reserve / 8)
	c := cluster{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		must(t, cfg.SetOption("stomp-addr", "127.0.0.1:0"))
		cfg.Seams.PartitionFS, cfg.DiskReserve = disk, reserve
	}})}
	expectRefusal := func(clientID string) error {
		p := c.dial(1)
		must(t, p.conn.Socket.SetDeadline(time.Now().Add(registry.RequestTimeout*2/3)))
		p.write("CONNECT|accept-version:1.2|client-id:" + clientID + "|")
		if r := p.read(); !strings.Contains(r["body"], "disk is full") {
			return fmt.Errorf("got %q, want a refusal for the full disk", r)
		}
		return nil
	}
	must(t, expectRefusal("first"))

	disk.Clear()
	c.at(1).send("q", "1")

	disk.SetFreeBytes(reserve / 8)
	c.brokers.Eventually("a client ID is refused", func() error { return expectRefusal(rand.Text()) })
}
