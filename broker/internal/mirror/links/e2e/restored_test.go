package e2e

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
)

func TestMirrorIsPointedAtARestoredSource(t *testing.T) {
	t.Parallel()
	url := "file://" + t.TempDir()
	store := func(cfg *broker.Config) { cfg.ObjectStore.URL = url }
	var successor atomic.Pointer[string] // takes over every address of the source
	from := start(t, 1, store)
	to := start(t, 1, func(cfg *broker.Config) {
		cfg.Seams.MirrorDial = func(ctx context.Context, network, address string) (net.Conn, error) {
			if other := successor.Load(); other != nil {
				address = *other
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		}
	})
	for _, topic := range []string{"orders", "payments"} {
		from.topic(topic, nil)
		from.Produce(topic, 0, "a", "b")
	}
	try(from.register("first")).must(t)
	var id string
	from.Eventually("a backup", func() error {
		backup, err := from.b().CreateBackup(from.ctx, storage.CreateRequest{})
		id = backup.ID
		return err
	})
	from.Produce("orders", 0, "c")
	lost := try(from.register("lost")).must(t)
	try(to.mirror(from, ".*")).must(t)
	to.awaitEnd("orders", 3)
	to.awaitEnd("payments", 2)
	to.until("equal registries", func() bool { return to.schemas() == from.schemas() })
	from.Crash(1)

	restored := start(t, 1, store, func(cfg *broker.Config) { cfg.RestoreFrom = id })
	restored.Produce("payments", 0, "x")
	fresh := try(restored.register("fresh")).must(t)
	equal(t, fresh.ID != lost.ID, true)
	successor.Store(&restored.source().Brokers[0])
	stopped := func() (n int) {
		for _, p := range to.status().Partitions {
			if p.Stopped != "" {
				n++
			}
		}
		return n
	}
	to.until("all partitions refuse the other cluster", func() bool { return stopped() == 2 })
	equal(t, to.values("payments"), "ab")

	try(to.b().PauseMirror(to.ctx, link)).must(t)
	successor.Store(nil)
	try(to.mirror(start(t, 1), ".*")).fails(t, "was not restored")
	try(to.mirror(restored, ".*")).must(t)
	try(to.b().ResumeMirror(to.ctx, link)).must(t)
	to.awaitEnd("payments", 3)
	to.until("only the topic that is ahead stops", func() bool { return stopped() == 1 })
	equal(t, to.values("orders"), "abc")
	try(restored.b().CreateMirror(restored.ctx,
		mirror.CreateRequest{Name: "back", Source: to.source(), Topics: "payments"})).fails(t, "loop")

	equal(t, to.b().DeleteTopic(to.ctx, api.DeleteTopicRequest{Name: "orders"}), nil)
	to.awaitEnd("orders", 2)
	try(to.promote(switchover)).must(t)
	contains(t, to.schemas(), "fresh", "lost")
}
