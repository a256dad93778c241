package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// fixture is one stream of a shared cluster.
type fixture struct {
	*testing.T
	c    *brokertest.Cluster
	name string
}

func (f fixture) b() api.Broker { return f.c.Broker(f.c.Running()[0]) }

func (f fixture) must(err error) {
	if f.Helper(); err != nil {
		f.Fatal(err)
	}
}

func (f fixture) refused(err error, code api.Code, text string) {
	if f.Helper(); api.CodeOf(err) != code || !strings.Contains(err.Error(), text) {
		f.Fatalf("got %v, want %v with %q", err, code, text)
	}
}

func (f fixture) await(ok func(*streams.Stream) bool) (s *streams.Stream) {
	f.c.Eventually("the table of "+f.name, func() (err error) {
		if s, err = streams.Describe(f.Context(), f.b(), f.name); err == nil && (s.Updating() || !ok(s)) {
			err = fmt.Errorf("%+v", s.Table)
		}
		return err
	})
	return s
}

func (f fixture) open(n int) *streams.Stream {
	return f.await(func(s *streams.Stream) bool { return len(s.Open()) == n })
}

func (f fixture) create() *streams.Stream {
	f.must(streams.Create(f.Context(), f.b(), streams.CreateRequest{Name: f.name, Shards: 1}))
	return f.open(1)
}

// put writes with the highest hash keys.
func (f fixture) put(b api.Broker, s *streams.Stream, value string) streams.PutResult {
	f.Helper()
	res := streams.Put(f.Context(), b, s, []streams.Entry{{Hash: shard.Key{0xff}, Value: []byte(value)}})[0]
	f.must(res.Err)
	return res
}

func (f fixture) holds(s *streams.Stream, id shard.ID, want string, children int) {
	f.Helper()
	got, res := "", streams.ReadResult{Behind: true}
	for res.Behind {
		var err error
		res, err = streams.Read(f.Context(), f.b(), s, streams.ReadRequest{Shard: id, Offset: res.Next, MaxRecords: 1})
		f.must(err)
		for _, r := range res.Records {
			got += string(r.Value)
		}
	}
	if got != want || len(res.Children) != children || res.Ended != (children > 0) {
		f.Fatalf("%s holds %q, want %q and %d children: %+v", id, got, want, children, res)
	}
}

func TestStreams(t *testing.T) {
	c := brokertest.Start(t, brokertest.Options{Tune: func(c *broker.Config) {
		c.Seams.StreamInterval, c.Seams.StreamHotRecords = 20*time.Millisecond, 10
	}})
	run := func(name string, test func(fixture)) { t.Run(name, func(t *testing.T) { test(fixture{t, c, name}) }) }
	run("plain", plainTopic)
	run("reuse", reusedPartition)
	run("on-demand", onDemand)
	run("sealed", sealedParent)
}

func plainTopic(f fixture) {
	f.c.CreateTopic(f.name, 2, 3, "max.message.bytes", "2000")
	s, ctx, half := f.open(2), f.Context(), strings.Repeat("x", 1000)
	res := streams.Put(ctx, f.b(), s, []streams.Entry{{Value: []byte(half)}, {Value: make([]byte, 2000)},
		{Value: []byte(half)}, {Hash: shard.Key{0x80}, Value: []byte("a")}})
	f.refused(res[1].Err, api.CodeMessageTooLarge, "max.message.bytes")
	f.holds(s, 0, half+half, 0)
	f.holds(s, 1, "a", 0)
	f.refused(streams.Merge(ctx, f.b(), f.name, 0, 1), api.CodeInvalidRequest, "not created as a stream")
	future := api.Position{Kind: api.PositionTimestamp, Timestamp: 1 << 50}
	if at, err := streams.Seek(ctx, f.b(), s, 0, future); at != 2 || err != nil {
		f.Errorf("the future is at offset %d: %v", at, err)
	}
}

func sealedParent(f fixture) {
	old, ctx := f.create(), f.Context()
	f.put(f.b(), old, "a")
	f.must(streams.Split(ctx, f.b(), f.name, 0, shard.Key{0x80}))
	controller := f.b().Metadata(nil).Controller
	f.c.Crash(controller)
	f.open(2)
	f.c.Restart(controller)
	f.c.StopAll() // the seal must be in the checkpoints
	for id := range api.BrokerID(3) {
		f.c.Launch(id + 1)
	}
	for id := range api.BrokerID(3) {
		f.c.AwaitReady(id + 1)
		f.put(f.c.Broker(id+1), old, fmt.Sprint(id))
	}
	f.holds(old, 0, "a", 2)
	f.holds(old, 2, "012", 0)
	_, err := f.b().AppendAnywhere(ctx,
		api.AppendRequest{TopicPartition: api.TopicPartition{Topic: f.name}, Batch: recordtest.Batch(1, 8)})
	f.refused(err, api.CodePolicyViolation, "sealed")
	_, err = f.b().CreatePartitions(ctx, api.CreatePartitionsRequest{Name: f.name, Total: 9})
	f.refused(err, api.CodeInvalidPartitions, "UpdateShardCount")
}

func reusedPartition(f fixture) {
	old, ctx := f.create(), f.Context()
	f.put(f.b(), old, "a")
	f.must(streams.Resize(ctx, f.b(), f.name, 2))
	f.open(2)
	_, err := f.b().AlterTopic(ctx, api.AlterTopicRequest{Name: f.name, Set: map[string]string{"retention.ms": "-1"}})
	f.must(err)
	f.c.Eventually("deleting the parent's records", func() error {
		_, err := f.c.Broker(f.c.Leader(f.name, 0)).DeleteRecords(ctx, api.TopicPartition{Topic: f.name}, -1)
		return err
	})
	f.await(func(s *streams.Stream) bool { return s.Find(0) == nil })
	f.must(streams.Split(ctx, f.b(), f.name, 1, shard.Key{0x40}))
	if s := f.open(3).Find(3); s.Partition != 0 || s.Start != 1 {
		f.Fatalf("the partition was not reused: %+v", s)
	}
	f.put(f.b(), old, "b") // the old table sends both to partition 0
	f.must(streams.Put(ctx, f.b(), old, []streams.Entry{{Value: []byte("c")}})[0].Err)
	f.holds(old, 2, "b", 0)
	f.holds(old, 3, "c", 0)
	_, err = streams.Read(ctx, f.b(), old, streams.ReadRequest{Shard: 0})
	f.refused(err, api.CodeUnknownTopicOrPartition, "no shard")
}

func onDemand(f fixture) {
	f.must(streams.Create(f.Context(), f.b(), streams.CreateRequest{Name: f.name, OnDemand: true}))
	s := f.open(shard.OnDemandMin)
	f.refused(streams.Resize(f.Context(), f.b(), f.name, 2), api.CodeInvalidRequest, "on-demand")
	for began := time.Now(); f.put(f.b(), s, "x").Shard < shard.OnDemandMin; {
		if time.Since(began) > brokertest.Patience {
			f.Fatal("the hot shard was not split")
		}
	}
	if !slices.ContainsFunc(f.open(shard.OnDemandMin).Shards, func(s shard.Shard) bool { return len(s.Parents) == 2 }) {
		f.Error("no shards were merged")
	}
}
