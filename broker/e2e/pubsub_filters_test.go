package e2e

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Subscriptions get exactly their matches after compaction, a replica move, a drain and a restore.
func TestFiltersSurviveMaintenance(t *testing.T) {
	t.Parallel()
	store := objectstore.NewMemory(1)
	start := func(brokers int, backup string) *brokertest.Cluster {
		return brokertest.Start(t, brokertest.Options{Brokers: brokers, Tune: func(cfg *broker.Config) {
			cfg.Seams.ObjectStore, cfg.RestoreFrom = store, backup
			cfg.Compaction.Every = 50 * time.Millisecond
		}})
	}
	ctx, cancel := context.WithTimeout(t.Context(), brokertest.Patience)
	defer cancel()
	f := &filtered{Cluster: start(1, ""), t: t, ctx: ctx}
	f.CreateTopic("table", 1, 1, "cleanup.policy", "compact", "segment.bytes", "65536",
		"min.cleanable.dirty.ratio", "0.01")
	f.subscribe("idle", "live", "backlog", "emptied")
	f.send("emptied", "a")
	f.send("backlog", "b")
	first := f.send("backlog", "c")
	f.awaitIdleAt(first + 1)
	for _, key := range []string{"a", "b", "x", "x", "x", "x"} {
		f.send("nobody", key)
	}
	f.Eventually("listed matches are compacted", func() error { return atOffset(f.ReadAll("table", 0)[0].Offset, first) })
	f.want("emptied", f.send("emptied", "d"))

	admin, err := client.New([]string{f.Broker(1).GRPCAddr()})
	must(t, err)
	defer admin.Close()
	f.Add(2)
	f.whileReceiving(func() {
		move := api.ReassignPartition{TopicPartition: api.TopicPartition{Topic: "table"}, Replicas: []api.BrokerID{2}}
		must(t, f.Broker(1).Reassign(ctx, api.ReassignRequest{Partitions: []api.ReassignPartition{move}})[0])
		f.WaitReplicated("table", 0, 2)
	})
	f.whileReceiving(func() { f.Crash(2); f.Restart(2) })
	second := f.send("backlog", "e")
	f.whileReceiving(func() {
		_, err := admin.Admin().Decommission(ctx, 2)
		must(t, err)
		f.WaitReplicated("table", 0, 1)
	})
	f.awaitIdleAt(second + 2)

	last := f.send("idle", "f")
	backup, err := admin.Admin().CreateBackup(ctx, client.BackupOptions{})
	must(t, err)
	f.Crash(1)
	f.Cluster = start(1, backup.ID)
	f.WaitReplicated("table", 0, 1)
	f.want("idle", last)
	f.want("backlog", first, second)
	f.want("live", f.send("live", "g"))
}

// filtered has subscriptions that each select the messages with a header of their name.
type filtered struct {
	*brokertest.Cluster
	t   *testing.T
	ctx context.Context
}

func inTable(name string) api.QueueRef { return api.QueueRef{Queue: "table", Subscription: name} }

func (f *filtered) subscribe(names ...string) {
	for _, name := range names {
		set := map[string]string{"queue.filter": "attributes:" + name}
		must(f.t, f.Broker(1).AlterGroup(f.ctx, api.AlterGroupRequest{Group: name, Set: set}))
		must(f.t, f.Broker(1).SeekQueue(f.ctx, inTable(name), api.QueuePosition{Kind: api.PositionEarliest}))
	}
}

func (f *filtered) send(to, key string) int64 {
	f.t.Helper()
	m := api.Message{Key: []byte(key), Value: make([]byte, 30<<10), Headers: []record.HeaderField{{Key: to}}}
	_, _ = rand.Read(m.Value)
	sent, err := f.Broker(1).SendMessages(f.ctx, "table", []api.Message{m})
	must(f.t, err)
	must(f.t, sent[0].Err)
	return int64(sent[0].Offset)
}

// receive leaves its messages locked for the rest of the test.
func (f *filtered) receive(name string) (offsets []int64, _ error) {
	got, err := f.Broker(1).ReceiveMessages(f.ctx,
		api.ReceiveRequest{QueueRef: inTable(name), Max: 10, Wait: time.Hour, Lock: time.Hour})
	for _, d := range got {
		offsets = append(offsets, int64(d.Offset))
	}
	return offsets, err
}

func (f *filtered) want(name string, want ...int64) {
	f.t.Helper()
	for len(want) > 0 {
		got, err := f.receive(name)
		if len(got) == 0 || !slices.Equal(got, want[:min(len(got), len(want))]) {
			f.t.Fatalf("subscription %s got %v, want %v: %v", name, got, want, err)
		}
		want = want[len(got):]
	}
}

// whileReceiving checks that a receiver who waits during a change gets the next match.
func (f *filtered) whileReceiving(change func()) {
	f.t.Helper()
	var got []int64
	done := make(chan error, 1)
	go func() {
		var err error
		got, err = f.receive("live")
		done <- err
	}()
	change()
	want := f.send("live", rand.Text())
	if err := <-done; !slices.Equal(got, []int64{want}) {
		f.t.Fatalf("the waiting receiver got %v, want %d: %v", got, want, err)
	}
}

func (f *filtered) awaitIdleAt(end int64) {
	f.Eventually("the idle subscription advances", func() error {
		at, err := f.Broker(1).SharePositions(f.ctx, "idle")
		if len(at) != 1 {
			return fmt.Errorf("positions %v: %v", at, err)
		}
		return atOffset(int64(at[0].Offset), end)
	})
}

func atOffset(got, want int64) error {
	if got != want {
		return fmt.Errorf("at offset %d, want %d", got, want)
	}
	return nil
}
