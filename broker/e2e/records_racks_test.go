package e2e

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// zoned is a cluster of three racks with one partition. Consumers are in the rack of the follower.
type zoned struct {
	*brokertest.Cluster
	t                       *testing.T
	ctx                     context.Context
	leader, follower, third api.BrokerID
	rack                    string
	disk                    *vfs.Faulty // of the follower
	producer                *client.Producer
}

func startZoned(t *testing.T) *zoned {
	var disks [4]*vfs.Faulty
	z := &zoned{t: t, Cluster: brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		withMetrics(cfg)
		writeThrough(cfg)
		disks[cfg.ID] = vfs.NewFaulty(vfs.OS())
		cfg.Rack, cfg.Seams.PartitionFS = fmt.Sprint("zone-", cfg.ID), disks[cfg.ID]
	}})}
	z.CreateTopic("zoned", 1, 3)
	z.AwaitPreferred("zoned")
	z.leader = z.Leader("zoned", 0)
	z.follower, z.third = z.leader%3+1, (z.leader+1)%3+1
	z.rack, z.disk = fmt.Sprint("zone-", z.follower), disks[z.follower]
	ctx, cancel := context.WithTimeout(context.Background(), 2*brokertest.Patience)
	t.Cleanup(cancel)
	z.ctx, z.producer = ctx, newProducer(t, newClient(t, z.Cluster))
	z.Eventually("the leader redirects", func() error {
		if p := z.fetch(z.leader, z.request(0)); p.PreferredReadReplica != int32(z.follower) {
			return fmt.Errorf("%+v", p)
		}
		return nil
	})
	return z
}

func (z *zoned) request(offset int64) *kmsg.FetchRequest {
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = offset, 1<<20
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.Rack = 12, z.rack
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "zoned", Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return req
}

func (z *zoned) fetch(id api.BrokerID, req *kmsg.FetchRequest) kmsg.FetchResponseTopicPartition {
	z.t.Helper()
	resp := brokertest.AskKafka[*kmsg.FetchResponse](z.Cluster, id, req)
	if len(resp.Topics) != 1 {
		z.t.Fatalf("no partition in %+v", resp)
	}
	return resp.Topics[0].Partitions[0]
}

// lacksLease reports whether a broker has answered as it must while the follower has no read lease. A busy machine can
// miss a renewal.
func (z *zoned) lacksLease(id api.BrokerID, p kmsg.FetchResponseTopicPartition) bool {
	if id == z.leader {
		return p.ErrorCode == 0 && p.PreferredReadReplica == -1
	}
	return p.ErrorCode == kerr.NotLeaderForPartition.Code && p.PreferredReadReplica == int32(z.leader)
}

func (z *zoned) must(err error) {
	z.t.Helper()
	if err != nil {
		z.t.Fatal(err)
	}
}

func (z *zoned) produce(value string) {
	z.t.Helper()
	_, err := z.producer.Append(z.ctx, "zoned", 0, []*client.Record{{Value: []byte(value)}})
	z.must(err)
}

func (z *zoned) consumer(opts ...client.Option) *client.Consumer {
	k := newConsumer(z.t, newClient(z.t, z.Cluster, opts...), client.WithRack(z.rack), client.WithReadCommitted())
	z.must(k.Assign(client.Assignment{Topic: "zoned"}))
	return k
}

func (z *zoned) expect(k *client.Consumer, value string) {
	z.t.Helper()
	if got, err := k.Poll(z.ctx); err != nil || len(got) != 1 || string(got[0].Value) != value {
		z.t.Fatalf("want %q, got %v, %v", value, got, err)
	}
}

func (z *zoned) crossZoneBytes() float64 {
	return metricsOf(z.Cluster, z.leader)[`flotilla_zone_fetched_bytes_total{zone="other"}`]
}

func TestFollowerFetchProtocol(t *testing.T) {
	t.Parallel()
	z := startZoned(t)
	z.produce("a")
	z.produce("b")
	_, err := newClient(t, z.Cluster).Admin().DeleteRecords(z.ctx, client.TopicPartition{Topic: "zoned"}, 1)
	z.must(err)
	z.produce("c")
	z.WaitReplicated("zoned", 0, 1, 2, 3)
	status, _ := z.Broker(z.leader).LocalReplica(api.TopicPartition{Topic: "zoned"})
	epoch := int32(status.Term)
	for _, tc := range []struct {
		name      string
		at        api.BrokerID
		rack      string
		offset    int64
		epoch     int32
		err       error
		preferred api.BrokerID
		records   bool
	}{
		{"redirect", z.leader, z.rack, 1, epoch, nil, z.follower, false},
		{"no rack", z.leader, "", 1, epoch, nil, -1, true},
		{"rack without a replica", z.leader, "elsewhere", 1, epoch, nil, -1, true},
		{"rack of the leader", z.leader, fmt.Sprint("zone-", z.leader), 1, epoch, nil, -1, true},
		{"leader, beyond the end", z.leader, z.rack, 9, epoch, kerr.OffsetOutOfRange, -1, false},
		{"leader, before the start", z.leader, z.rack, 0, epoch, kerr.OffsetOutOfRange, -1, false},
		{"leader, old epoch", z.leader, z.rack, 1, epoch - 1, kerr.FencedLeaderEpoch, -1, false},
		{"follower", z.follower, z.rack, 1, epoch, nil, -1, true},
		{"follower, no rack", z.follower, "", 1, epoch, kerr.NotLeaderForPartition, -1, false},
		{"follower, beyond the end", z.follower, z.rack, 9, epoch, kerr.NotLeaderForPartition, z.leader, false},
		{"follower, before the start", z.follower, z.rack, 0, -1, kerr.NotLeaderForPartition, z.leader, false},
		{"follower, old epoch", z.follower, z.rack, 1, epoch - 1, kerr.FencedLeaderEpoch, -1, false},
		{"follower, later epoch", z.follower, z.rack, 1, epoch + 1, kerr.UnknownLeaderEpoch, -1, false},
		{"no lease", z.third, fmt.Sprint("zone-", z.third), 1, epoch, kerr.NotLeaderForPartition, z.leader, false},
	} {
		req := z.request(tc.offset)
		req.Rack, req.Topics[0].Partitions[0].CurrentLeaderEpoch = tc.rack, tc.epoch
		p := z.fetch(tc.at, req)
		if p.PreferredReadReplica != int32(tc.preferred) && z.lacksLease(tc.at, p) {
			t.Logf("%s: waiting for the read lease after %+v", tc.name, p)
			z.Eventually(tc.name+": the read lease is renewed", func() error {
				p = z.fetch(tc.at, req)
				if z.lacksLease(tc.at, p) {
					return fmt.Errorf("%+v", p)
				}
				return nil
			})
		}
		if kerr.ErrorForCode(p.ErrorCode) != tc.err || p.PreferredReadReplica != int32(tc.preferred) ||
			(len(p.RecordBatches) > 0) != tc.records {
			t.Errorf("%s: %+v", tc.name, p)
		}
	}

	// A session gets the redirect although the partition's offsets have not changed.
	req := z.request(3)
	req.Rack, req.SessionEpoch = "", 0
	req.SessionID = brokertest.AskKafka[*kmsg.FetchResponse](z.Cluster, z.leader, req).SessionID
	req.Rack, req.SessionEpoch, req.Topics = z.rack, 1, nil
	if p := z.fetch(z.leader, req); p.PreferredReadReplica != int32(z.follower) {
		t.Errorf("in a session: %+v", p)
	}
}

func TestFollowerServesCommittedRecordsPromptly(t *testing.T) {
	t.Parallel()
	z := startZoned(t)
	k := z.consumer()
	var delays []time.Duration
	for i := range 21 {
		z.produce(fmt.Sprint(i))
		acknowledged := time.Now()
		z.expect(k, fmt.Sprint(i))
		delays = append(delays, time.Since(acknowledged))
	}
	if slices.Sort(delays); delays[10] > 200*time.Millisecond { // rounds of claims are 500 ms apart
		t.Errorf("records arrived after %v", delays)
	}

	p, err := kgo.NewClient(kgo.SeedBrokers(z.Broker(z.leader).KafkaAddr()), kgo.TransactionalID("zoned"))
	z.must(err)
	defer p.Close()
	for _, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		z.must(p.BeginTransaction())
		z.must(p.ProduceSync(z.ctx, &kgo.Record{Topic: "zoned", Value: fmt.Append(nil, "commit=", commit)}).FirstErr())
		z.must(p.EndTransaction(z.ctx, commit))
	}
	z.expect(k, "commit=true")
	m := metricsOf(z.Cluster, z.follower)
	if n := m["flotilla_follower_fetched_bytes_total"]; n <= z.crossZoneBytes() ||
		m[`flotilla_zone_fetched_bytes_total{zone="same"}`] == 0 {
		t.Errorf("the follower served %v bytes, the leader %v", n, z.crossZoneBytes())
	}
}

func TestFollowerReturnsConsumersToLeader(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*zoned){
		"cut off":      func(z *zoned) { z.Isolate(z.follower) },
		"lagging":      func(z *zoned) { z.disk.Add(vfs.Rule{Op: vfs.OpWrite, Until: z.ctx.Done()}) },
		"write errors": func(z *zoned) { z.disk.Add(vfs.Rule{Op: vfs.OpWrite, Err: syscall.EIO}) },
		"removed": func(z *zoned) {
			reassign(z.Cluster, z.leader, "zoned", map[int32][]int32{0: {int32(z.leader), int32(z.third)}})
			z.WaitReplicated("zoned", 0, min(z.leader, z.third), max(z.leader, z.third))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			z := startZoned(t)
			defer z.Heal(z.follower)
			defer z.disk.Clear()
			native := z.consumer()
			kafka, err := kgo.NewClient(kgo.SeedBrokers(z.Broker(z.leader).KafkaAddr()), kgo.Rack(z.rack),
				kgo.ConsumeTopics("zoned"), kgo.FetchMaxWait(time.Minute))
			z.must(err)
			defer kafka.Close()
			pass := func(value string) {
				z.produce(value)
				z.expect(native, value)
				got := kafka.PollFetches(z.ctx)
				if got.Err() != nil || got.NumRecords() != 1 || string(got.Records()[0].Value) != value {
					t.Fatalf("want %q, franz-go got %v, %v", value, got.Records(), got.Err())
				}
			}
			pass("before")
			before := z.crossZoneBytes()
			fault(z)
			began := time.Now()
			pass("after")
			took := time.Since(began)
			t.Logf("back at the leader after %s", took)
			if took > 15*time.Second || z.crossZoneBytes() == before {
				t.Errorf("the leader served %v bytes within %s", z.crossZoneBytes()-before, took)
			}
		})
	}
}

// deafConn drops what it receives once deaf is set.
type deafConn struct {
	net.Conn
	deaf *atomic.Bool
}

func (c deafConn) Read(b []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(b); err != nil || !c.deaf.Load() {
			return n, err
		}
	}
}

// The leader still prefers a follower that only the consumer cannot reach. An idle follower is not mistaken for one.
func TestFollowerUnreachableForConsumer(t *testing.T) {
	t.Parallel()
	z := startZoned(t)
	var deaf atomic.Bool
	follower := z.Broker(z.follower).GRPCAddr()
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err == nil && addr == follower {
			conn = deafConn{conn, &deaf}
		}
		return conn, err
	}
	idle := z.consumer()
	cut := z.consumer(client.WithDialOptions(grpc.WithContextDialer(dial)))
	z.produce("before")
	z.expect(idle, "before")
	z.expect(cut, "before")
	deaf.Store(true)
	z.must(cut.Seek(client.TopicPartition{Topic: "zoned"}, client.Earliest()))
	z.expect(cut, "before")
	z.must(cut.Close())

	before := z.crossZoneBytes()
	k := z.consumer() // its round trips outlast the cancellation of the closed consumer's stream
	z.expect(k, "before")
	z.produce("after")
	z.expect(idle, "after")
	if after := z.crossZoneBytes(); before == 0 || after != before {
		t.Errorf("the leader served %v bytes to the cut-off consumer and %v to the others", before, after-before)
	}
}

func TestFollowerReadsCanBeTurnedOff(t *testing.T) {
	t.Parallel()
	z := &zoned{t: t, Cluster: brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		cfg.Rack, cfg.NoFollowerReads = fmt.Sprint("zone-", cfg.ID), true
	}})}
	z.CreateTopic("zoned", 1, 3)
	z.AwaitPreferred("zoned")
	z.Produce("zoned", 0, "a")
	z.WaitReplicated("zoned", 0, 1, 2, 3)
	z.leader = z.Leader("zoned", 0)
	z.rack = fmt.Sprint("zone-", z.leader%3+1)
	if p := z.fetch(z.leader, z.request(0)); p.PreferredReadReplica != -1 || len(p.RecordBatches) == 0 {
		t.Errorf("the leader did not serve the consumer: %+v", p)
	}
}
