package e2e

import (
	"context"
	"regexp"
	"slices"
	"sync"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/record"
)

// lag holds back the metadata of one broker. That broker stores a change only when somebody has asked for current
// metadata since, which puts a barrier into the log.
type lag struct {
	mu      sync.Mutex
	changed sync.Cond
	of      api.BrokerID // NoBroker: nobody lags
	barrier uint64       // the index of the newest one
}

func (l *lag) set(of api.BrokerID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.of = of
	l.changed.Broadcast()
}

// laggingLog is the metadata's log at one broker.
type laggingLog struct {
	*raft.InmemStore
	lag *lag
	id  api.BrokerID
}

func (s laggingLog) Close() error { return nil }

// changeKinds are those of the commands that the test's calls make. No barrier follows the brokers' own commands, so
// holding one of those would also keep the broker from learning that the change before it is committed.
var changeKinds = regexp.MustCompile(`"kind":"((alter|create|delete|grow)-topic|alter-group|alter-quotas)"`)

func isChange(e *raft.Log) bool { return e.Type == raft.LogCommand && changeKinds.Match(e.Data) }

func (s laggingLog) StoreLogs(logs []*raft.Log) error {
	l := s.lag
	l.mu.Lock()
	for _, e := range logs {
		if e.Type == raft.LogBarrier {
			l.barrier = max(l.barrier, e.Index)
			l.changed.Broadcast()
		}
	}
	first := slices.IndexFunc(logs, isChange)
	for first >= 0 && l.of == s.id && l.barrier < logs[first].Index {
		l.changed.Wait()
	}
	l.mu.Unlock()
	return s.InmemStore.StoreLogs(logs)
}

// inTurn is a client that makes its changes at one broker, and its next calls at another one, whose metadata lag.
type inTurn struct {
	*testing.T
	ctx           context.Context
	c             *brokertest.Cluster
	lag           *lag
	first, next   *broker.Broker
	ahead, behind api.BrokerID // the IDs of first and next
	queue         string
}

func (x *inTurn) must(_ any, err error) {
	x.Helper()
	if err != nil {
		x.Fatal(err)
	}
}

// create makes the topic, with one replica at a broker.
func (x *inTurn) create(at api.BrokerID, settings map[string]string) {
	x.Helper()
	x.must(x.first.CreateTopic(x.ctx,
		api.CreateTopicRequest{Name: x.queue, Assignment: [][]api.BrokerID{{at}}, Settings: settings}))
}

// begin ends the preparations. From now on the next broker lags.
func (x *inTurn) begin() {
	x.Helper()
	x.must(nil, x.next.AwaitCurrent(x.ctx))
	x.lag.set(x.behind)
}

func (x *inTurn) set(key, value string) {
	x.Helper()
	x.must(x.first.AlterTopic(x.ctx, api.AlterTopicRequest{Name: x.queue, Set: map[string]string{key: value}}))
}

// grow adds a second partition.
func (x *inTurn) grow() {
	x.Helper()
	x.must(x.first.CreatePartitions(x.ctx,
		api.CreatePartitionsRequest{Name: x.queue, Total: 2, Assignment: [][]api.BrokerID{{x.ahead}}}))
}

// send sends a message with a header. The header is its key, too.
func (x *inTurn) send(at *broker.Broker, header string) {
	x.Helper()
	sent, err := at.SendMessages(x.ctx, x.queue,
		[]api.Message{{Key: []byte(header), Headers: []record.HeaderField{{Key: header}}}})
	x.must(nil, err)
	x.must(nil, sent[0].Err)
}

// receive wants so many messages, and asks again where clients do.
func (x *inTurn) receive(at *broker.Broker, subscription string, want int) (got []api.Delivery) {
	x.Helper()
	var err error
	x.c.Eventually("an answer", func() error {
		got, err = at.ReceiveMessages(x.ctx,
			api.ReceiveRequest{QueueRef: api.QueueRef{Queue: x.queue, Subscription: subscription}, Max: 10})
		if err != nil && api.CodeOf(err).Retriable() {
			return err
		}
		return nil
	})
	if err != nil || len(got) != want {
		x.Fatalf("%d messages, %v; there should be %d", len(got), err, want)
	}
	return got
}

var changesInTurn = map[string]func(*inTurn){
	"queue": func(x *inTurn) {
		x.create(x.ahead, nil)
		x.send(x.first, "a")
		x.begin()
		x.set("queue", "true")
		x.receive(x.next, "", 1)
	},
	"filter": func(x *inTurn) {
		x.create(x.behind, map[string]string{"queue": "true", "queue.filter": "attributes:a"})
		x.send(x.first, "a")
		x.receive(x.first, "", 1)
		x.begin()
		x.set("queue.filter", "attributes:b")
		x.send(x.first, "b")
		x.receive(x.first, "", 1)
	},
	"subscription": func(x *inTurn) {
		filter := func(text string) {
			x.must(nil, x.first.AlterGroup(x.ctx,
				api.AlterGroupRequest{Group: "billing", Set: map[string]string{"queue.filter": text}}))
		}
		filter("attributes:a")
		x.create(x.behind, map[string]string{"queue": "true"})
		x.send(x.first, "a")
		x.receive(x.first, "billing", 1)
		x.begin()
		filter("attributes:b")
		x.send(x.first, "b")
		x.receive(x.first, "billing", 1)
	},
	"dead-letters": func(x *inTurn) {
		x.c.CreateTopic("dead", 1, 3)
		x.create(x.behind, map[string]string{"queue": "true"})
		reject := func() {
			x.send(x.first, "a")
			errs, err := x.first.SettleMessages(x.ctx, api.QueueRef{Queue: x.queue},
				[]api.Settlement{{Token: x.receive(x.first, "", 1)[0].Token, Verb: api.SettleReject}})
			x.must(nil, err)
			x.must(nil, errs[0])
		}
		reject()
		x.begin()
		x.set(metadata.DeadLetterTopic, "dead")
		reject()
		if n := len(x.c.ReadAll("dead", 0)); n != 1 {
			x.Fatalf("%d dead letters", n)
		}
	},
	"anew": func(x *inTurn) {
		x.create(x.behind, map[string]string{"queue": "true"})
		x.begin()
		x.must(nil, x.first.DeleteTopic(x.ctx, api.DeleteTopicRequest{Name: x.queue}))
		if _, err := x.next.SendMessages(x.ctx, x.queue, []api.Message{{}}); err == nil {
			x.Fatal("a topic that was deleted takes messages")
		}
		x.create(x.ahead, map[string]string{"queue": "true"})
		x.send(x.next, "a")
		x.receive(x.first, "", 1)
	},
	"purge": func(x *inTurn) {
		x.create(x.behind, map[string]string{"queue": "true"})
		x.begin()
		x.grow()
		for _, key := range []string{"a", "b", "c", "d"} { // some go to the new partition
			x.send(x.first, key)
		}
		x.must(nil, x.next.PurgeQueue(x.ctx, api.QueueRef{Queue: x.queue}))
		x.receive(x.first, "", 0)
	},
	"quota": func(x *inTurn) {
		x.begin()
		x.must(nil, x.first.AlterQuotas(x.ctx, []api.QuotaChange{{Entity: api.QuotaEntity{User: api.QuotaName{Name: "ada"}},
			Set: map[string]float64{api.ProduceRate: 1000}}}, false)[0])
		if n := inside(x.next).KnownQuotas(); n != 1 {
			x.Errorf("the next broker goes by %d quotas", n)
		}
	},
	"reset": func(x *inTurn) {
		x.create(x.behind, nil)
		req := api.ResetOffsetsRequest{Group: "g", Topics: []string{x.queue}, Kind: api.ResetLatest}
		x.must(x.next.ResetOffsets(x.ctx, req))
		x.begin()
		x.grow()
		if resets, err := x.next.ResetOffsets(x.ctx, req); err == nil && len(resets) != 2 {
			x.Errorf("the offsets of %d partitions are reset", len(resets))
		}
	},
}

// TestChangesCountAtAllBrokers: the call after a change goes to a broker whose metadata lag, or is passed on to it.
func TestChangesCountAtAllBrokers(t *testing.T) {
	t.Parallel()
	l := &lag{of: api.NoBroker}
	l.changed.L = &l.mu
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		cfg.Seams.MetadataStores = &metadata.Stores{Log: laggingLog{raft.NewInmemStore(), l, cfg.ID},
			Snapshots: raft.NewInmemSnapshotStore()}
		cfg.Seams.SyncWait = brokertest.Patience
	}})
	ctx, cancel := c.Context()
	defer cancel()
	quorum, err := c.Broker(1).Quorum(ctx)
	if err != nil {
		t.Fatal(err)
	}
	ahead, behind := quorum.Leader, quorum.Leader%3+1
	for name, run := range changesInTurn {
		t.Run(name, func(t *testing.T) {
			defer l.set(api.NoBroker)
			run(&inTurn{t, ctx, c, l, c.Broker(ahead), c.Broker(behind), ahead, behind, name})
		})
	}
}

// TestSettingsCountAtOnce: replicas go by a topic's new settings when the change returns, at whichever broker they are.
func TestSettingsCountAtOnce(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	ctx, cancel := c.Context()
	defer cancel()
	c.CreateTopic("orders", 1, 1)
	for i := range 12 {
		b, policy := c.Broker(api.BrokerID(1+i%3)), []string{"compact", "delete"}[i%2]
		_, err := b.AlterTopic(ctx, api.AlterTopicRequest{Name: "orders", Set: map[string]string{"cleanup.policy": policy}})
		if err != nil {
			t.Fatal(err)
		}
		sent, err := b.SendMessages(ctx, "orders", []api.Message{{Value: []byte("without a key")}})
		if err != nil || (sent[0].Err == nil) != (policy == "delete") {
			t.Fatalf("with cleanup.policy=%s: %+v, %v", policy, sent, err)
		}
	}
}
