package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// An unacknowledged message keeps all later ones, with or without keys, and the status names it. A queue beside the
// topics shows that the broker has looked for settled records meanwhile.
func TestOldMessageKeepsLaterOnes(t *testing.T) {
	t.Parallel()
	const count = 40
	disk := vfs.NewFaulty(vfs.Unsynced(vfs.OS()))
	c := cluster{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		must(t, cfg.SetOption("pulsar-addr", "127.0.0.1:0"))
		cfg.Seams.PartitionFS, cfg.DiskReserve, cfg.Compaction.Every = disk, 1<<20, time.Millisecond
	}})}
	short, value := []string{"segment.bytes", "65536", "retention.bytes", "65536"}, incompressible(16<<10)
	keys := map[string][]byte{"keyed": []byte("k"), "keyless": nil}
	for topic, key := range keys {
		c.create(topic, short...)
		producer, consumer := c.at(topic).produce(topic), c.at(topic).subscribe(topic)
		for i := range int64(count) {
			producer.write(entry(wire.Metadata{Sequence: i, Key: key}, value)).receipts(i)
			if m, _ := consumer.gets(value); i > 0 {
				consumer.send(&wire.Ack{IDs: []wire.MessageID{m.ID}})
			}
		}
	}
	cl, err := client.New([]string{c.any().GRPCAddr()})
	must(t, err)
	defer cl.Close()
	c.create("jobs", append(short, "queue", "true")...)
	for i := range count {
		c.brokers.Produce("jobs", 0, value)
		messages, err := cl.Queue("jobs").Receive(t.Context(), 1, time.Hour)
		must(t, err)
		if i > 0 {
			must(t, messages[0].Accept(t.Context()))
		}
	}
	c.brokers.Eventually("the queue loses settled records", func() error {
		if n := len(c.brokers.ReadAll("jobs", 0)); n > count/2 {
			return fmt.Errorf("it has %d", n)
		}
		return nil
	})
	disk.SetFreeBytes(3 << 19)
	for topic := range keys {
		equal(t, len(c.brokers.ReadAll(topic, 0)), count)
		c.brokers.Eventually("the status names the old message", func() error {
			status, err := cl.Admin().Status(t.Context())
			must(t, err)
			if !slices.ContainsFunc(status.Warnings, func(w string) bool {
				return strings.HasPrefix(w, topic+"/0 ") && strings.Contains(w, "offset 0 is not acknowledged")
			}) {
				return fmt.Errorf("the warnings are %q", status.Warnings)
			}
			return nil
		})
	}
}
