package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/membership"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

func TestThreeBrokersProduceAndFetch(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("orders", 3, 3)
	for i := range 30 {
		c.Produce("orders", int32(i%3), fmt.Sprint("v", i))
	}
	for p := range int32(3) {
		if got := c.ReadAll("orders", p); len(got) != 10 || string(got[9].Value) != fmt.Sprint("v", 27+p) {
			t.Errorf("partition %d: %d records, the last is %v", p, len(got), got[len(got)-1])
		}
		c.WaitReplicated("orders", p, 1, 2, 3)
		c.EnsureSame("orders", p)
	}
	ctx, cancel := c.Context()
	defer cancel()
	st, err := pb.NewClusterClient(c.Any()).Status(ctx, &pb.StatusRequest{})
	if err != nil || len(st.Brokers) != 3 || st.Partitions != 3 || st.ClusterId == "" || st.ControllerId < 1 {
		t.Errorf("status: %v %v", st, err)
	}
	leaders := 0
	for _, b := range st.GetBrokers() {
		leaders += int(b.Leaders)
		if b.State != pb.BrokerState_BROKER_STATE_ALIVE || b.Replicas != 3 {
			t.Errorf("status of broker %d: %v", b.BrokerId, b)
		}
	}
	if leaders != 3 {
		t.Errorf("the brokers lead %d partitions of 3", leaders)
	}
}

func TestTheWrongBrokerNamesTheLeader(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 1, 2)
	c.WaitReplicated("t", 0, c.ReplicasOf("t", 0)...)
	leader := c.Leader("t", 0)
	for _, id := range c.Running() {
		if id == leader {
			continue
		}
		c.Eventually(fmt.Sprintf("broker %d knows that %d leads", id, leader), func() error {
			ctx, cancel := c.Context()
			defer cancel()
			_, err := pb.NewLogClient(c.Conn(id)).Produce(ctx,
				&pb.ProduceRequest{Topic: "t", Payload: &pb.ProduceRequest_Records{
					Records: &pb.Records{Records: []*pb.Record{{}}}}})
			d := brokertest.Detail(err)
			if d.GetCode() != pb.ErrorCode_ERROR_CODE_NOT_LEADER {
				t.Fatalf("broker %d answered %v", id, err)
			}
			if api.BrokerID(d.GetLeader().GetBrokerId()) != leader || d.GetLeader().GetAddress() != c.Broker(leader).GRPCAddr() {
				return err
			}
			return nil
		})
	}
}

// A broker that has come back alone has not read the newest metadata yet, and nobody tells it what they are. Then it
// does not know what there is, and says so.
func TestAloneAfterARestart(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 1, 3)
	c.WaitReplicated("t", 0, 1, 2, 3)
	for id := range api.BrokerID(3) {
		c.Crash(id + 1)
	}
	// SIGKILL leaves no snapshot of the last moment.
	if err := os.RemoveAll(filepath.Join(c.Node(1).Dir, "metadata", "snapshots")); err != nil {
		t.Fatal(err)
	}
	c.Launch(1)
	ctx, cancel := c.Context()
	defer cancel()
	m, err := pb.NewClusterClient(c.Conn(1)).GetMetadata(ctx, &pb.GetMetadataRequest{Topics: []string{"t"}})
	if !brokertest.Detail(err).GetRetriable() {
		t.Errorf("metadata: %v, %v", m, err)
	}
	records := &pb.Records{Records: []*pb.Record{{}}}
	_, err = pb.NewLogClient(c.Conn(1)).Produce(ctx,
		&pb.ProduceRequest{Topic: "t", Payload: &pb.ProduceRequest_Records{Records: records}})
	if code := brokertest.Detail(err).GetCode(); code != pb.ErrorCode_ERROR_CODE_LEADER_NOT_AVAILABLE {
		t.Errorf("produce: %v", err)
	}
	stream, err := pb.NewLogClient(c.Conn(1)).Fetch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := stream.Send(&pb.FetchRequest{Add: []*pb.FetchPartition{{Topic: "t"}}, CreditBytes: 1000}); err != nil {
		t.Fatal(err)
	}
	if m, err := stream.Recv(); brokertest.Detail(err).GetCode() != pb.ErrorCode_ERROR_CODE_LEADER_NOT_AVAILABLE {
		t.Errorf("fetch: %v, %v", m, err)
	}
	_, err = pb.NewAdminClient(c.Conn(1)).DescribeTopic(ctx, &pb.DescribeTopicRequest{Topic: "t"})
	if code := brokertest.Detail(err).GetCode(); code != pb.ErrorCode_ERROR_CODE_LEADER_NOT_AVAILABLE {
		t.Errorf("describe: %v", err)
	}
	c.Launch(2)
	c.Launch(3)
	c.Produce("t", 0, "v")
	if got := c.ReadAll("t", 0); len(got) != 1 {
		t.Errorf("%d records", len(got))
	}
}

func TestLeaderCrashLosesNothing(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 4, 3)
	load := c.Load("t", 4)
	load.AwaitProgress(20)
	for range 2 {
		victim := c.Leader("t", 0)
		c.Crash(victim)
		load.AwaitProgress(20)
		c.Restart(victim)
		load.AwaitProgress(20)
	}
	load.StopAndVerify()
	for p := range int32(4) {
		c.WaitReplicated("t", p, 1, 2, 3)
		c.EnsureSame("t", p)
	}
}

func TestAllBrokersCrashAtOnce(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 2, 3)
	load := c.Load("t", 2)
	load.AwaitProgress(20)
	for id := range api.BrokerID(3) {
		c.Crash(id + 1)
	}
	for id := range api.BrokerID(3) {
		c.Launch(id + 1)
	}
	for id := range api.BrokerID(3) {
		c.AwaitReady(id + 1)
	}
	load.AwaitProgress(20)
	load.StopAndVerify()
}

func TestRollingRestartFailsNothing(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 6, 3)
	load := c.Load("t", 6)
	for id := range api.BrokerID(3) {
		load.AwaitProgress(5)
		c.Stop(id + 1)
		load.AwaitProgress(5)
		c.Restart(id + 1)
	}
	load.StopAndVerify()
	// Leaders come back into balance by themselves.
	c.Eventually("each broker leads two partitions", func() error {
		counts := map[int32]int{}
		for _, p := range c.Describe("t").Partitions {
			counts[p.Leader]++
		}
		if counts[1] != 2 || counts[2] != 2 || counts[3] != 2 {
			return fmt.Errorf("%v", counts)
		}
		return nil
	})
}

func TestIsolatedLeaderGivesNoWrongAnswer(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 1, 3)
	load := c.Load("t", 1)
	load.AwaitProgress(10)
	leader := c.Leader("t", 0)
	c.KeepInService()
	c.Isolate(leader)
	c.Eventually("the isolated leader steps down", func() error {
		ctx, cancel := c.Context()
		defer cancel()
		_, err := pb.NewLogClient(c.Conn(leader)).Read(ctx, &pb.ReadRequest{Topic: "t"})
		if err == nil {
			return errors.New("it still answers")
		}
		if d := brokertest.Detail(err); d == nil || !d.Retriable {
			t.Fatalf("it answered %v", err)
		}
		return nil
	})
	load.AwaitProgress(10)
	c.Heal(leader)
	load.AwaitProgress(10)
	load.StopAndVerify()
	c.EnsureSame("t", 0)
}

func TestFourthBrokerJoinsAndGetsReplicas(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 8, 3)
	load := c.Load("t", 8)
	load.AwaitProgress(5)
	c.Add(4)
	c.Eventually("broker 4 holds its share", func() error {
		held, moving := 0, 0
		for _, p := range c.Describe("t").Partitions {
			if slices.Contains(p.Voters, 4) {
				held++
			}
			if len(p.Voters) != 3 || !sameSet(p.Voters, p.Replicas) {
				moving++
			}
		}
		if held < 5 || held > 7 || moving > 0 {
			return fmt.Errorf("it holds %d replicas of 24; %d partitions are moving", held, moving)
		}
		return nil
	})
	load.AwaitProgress(5)
	load.StopAndVerify()
	c.Eventually("files only where replicas are", func() error { return c.FilesMatch("t") })
}

func TestDecommissionUnderLoad(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 4})
	c.CreateTopic("t", 6, 3)
	load := c.Load("t", 6)
	load.AwaitProgress(5)
	ctx, cancel := c.Context()
	defer cancel()
	cluster := pb.NewClusterClient(c.Conn(1))
	if r, err := cluster.Decommission(ctx, &pb.DecommissionRequest{BrokerId: 2}); err != nil || r.ReplicasToMove == 0 {
		t.Fatalf("decommission: %v %v", r, err)
	}
	c.Eventually("broker 2 is drained", func() error {
		st, err := cluster.Status(ctx, &pb.StatusRequest{})
		if err != nil {
			return err
		}
		for _, b := range st.Brokers {
			if b.BrokerId == 2 && b.State == pb.BrokerState_BROKER_STATE_DRAINED && b.Replicas == 0 {
				return nil
			}
		}
		return fmt.Errorf("%v", st.Brokers)
	})
	load.AwaitProgress(5)
	load.StopAndVerify()
	c.Eventually("no replica is left on broker 2", func() error {
		if dirs := c.ReplicaDirs(2); len(dirs) > 0 {
			return fmt.Errorf("%v", dirs)
		}
		return nil
	})
	// Without another broker the rest cannot hold three replicas.
	_, err := cluster.Decommission(ctx, &pb.DecommissionRequest{BrokerId: 3})
	if d := brokertest.Detail(err); d.GetCode() != pb.ErrorCode_ERROR_CODE_POLICY_VIOLATION {
		t.Errorf("an impossible decommission gave %v", err)
	}
}

func TestReplicasOfALostBrokerAreRebuilt(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t,
		brokertest.Options{Brokers: 4, Tune: func(cfg *broker.Config) { cfg.ReplaceAfter = 2 * time.Second }})
	c.CreateTopic("t", 4, 3)
	load := c.Load("t", 4)
	load.AwaitProgress(5)
	c.Crash(2)
	c.Eventually("all replicas are on the others", func() error {
		for _, p := range c.Describe("t").Partitions {
			if len(p.Voters) != 3 || slices.Contains(p.Voters, 2) {
				return fmt.Errorf("partition %d votes on %v", p.Partition, p.Voters)
			}
		}
		return nil
	})
	load.AwaitProgress(5)
	load.StopAndVerify()
	// The broker comes back and gives up what was rebuilt elsewhere.
	c.Restart(2)
	c.Eventually("the returned broker holds no stale replicas", func() error { return c.FilesMatch("t") })
}

func TestTopicDeletionRemovesTheFiles(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("gone", 3, 3)
	c.CreateTopic("kept", 1, 3)
	c.Produce("gone", 0, "x")
	c.Produce("kept", 0, "y")
	c.Crash(3) // away while it happens
	ctx, cancel := c.Context()
	defer cancel()
	if _, err := pb.NewAdminClient(c.Conn(1)).DeleteTopic(ctx, &pb.DeleteTopicRequest{Topic: "gone"}); err != nil {
		t.Fatal(err)
	}
	_, err := pb.NewLogClient(c.Conn(1)).Read(ctx, &pb.ReadRequest{Topic: "gone"})
	if brokertest.Detail(err).GetCode() != pb.ErrorCode_ERROR_CODE_UNKNOWN_TOPIC_OR_PARTITION {
		t.Errorf("reading the deleted topic: %v", err)
	}
	c.Restart(3)
	for id := range api.BrokerID(3) {
		c.Eventually(fmt.Sprintf("broker %d has one replica", id+1), func() error {
			if dirs := c.ReplicaDirs(id + 1); len(dirs) != 1 {
				return fmt.Errorf("%v", dirs)
			}
			return nil
		})
	}
	if got := c.ReadAll("kept", 0); len(got) != 1 {
		t.Errorf("the other topic has %d records", len(got))
	}
	// A topic of the same name begins anew.
	c.CreateTopic("gone", 1, 3)
	if got := c.ReadAll("gone", 0); len(got) != 0 {
		t.Errorf("the new topic has %d records", len(got))
	}
}

func TestTopicsAlterAndGrow(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("t", 1, 1, "retention.ms", "60000")
	admin := pb.NewAdminClient(c.Any())
	ctx, cancel := c.Context()
	defer cancel()
	r, err := admin.AlterTopic(ctx, &pb.AlterTopicRequest{Topic: "t", Set: map[string]string{"max.message.bytes": "2000"},
		Unset: []string{"retention.ms"}})
	if err != nil || setting(r.Topic, "max.message.bytes") != "2000" || setting(r.Topic, "retention.ms") == "60000" {
		t.Errorf("alter: %v %v", r, err)
	}
	c.Eventually("the new limit is in force", func() error {
		_, err := pb.NewLogClient(c.Any()).Produce(ctx, &pb.ProduceRequest{Topic: "t",
			Payload: &pb.ProduceRequest_Records{Records: &pb.Records{Records: []*pb.Record{{Value: make([]byte, 3000)}}}}})
		if brokertest.Detail(err).GetCode() != pb.ErrorCode_ERROR_CODE_MESSAGE_TOO_LARGE {
			return fmt.Errorf("3000 bytes gave %w", err)
		}
		return nil
	})
	g, err := admin.CreatePartitions(ctx, &pb.CreatePartitionsRequest{Topic: "t", Partitions: 3})
	if err != nil || len(g.Topic.Partitions) != 3 {
		t.Fatalf("grow: %v %v", g, err)
	}
	c.Produce("t", 2, "in the new partition")
	for _, x := range []struct {
		what string
		err  error
		want pb.ErrorCode
	}{
		{"again", second(admin.CreateTopic(ctx, &pb.CreateTopicRequest{Topic: "t"})),
			pb.ErrorCode_ERROR_CODE_TOPIC_ALREADY_EXISTS},
		{"bad name", second(admin.CreateTopic(ctx, &pb.CreateTopicRequest{Topic: "a b"})),
			pb.ErrorCode_ERROR_CODE_INVALID_TOPIC},
		{"own name", second(admin.CreateTopic(ctx, &pb.CreateTopicRequest{Topic: "__consumer_offsets"})),
			pb.ErrorCode_ERROR_CODE_INVALID_TOPIC},
		{"too many replicas", second(admin.CreateTopic(ctx, &pb.CreateTopicRequest{Topic: "u", ReplicationFactor: 3})),
			pb.ErrorCode_ERROR_CODE_INVALID_REPLICATION_FACTOR},
		{"unknown key",
			second(admin.CreateTopic(ctx, &pb.CreateTopicRequest{Topic: "u", Settings: map[string]string{"x": "1"}})),
			pb.ErrorCode_ERROR_CODE_INVALID_CONFIG},
		{"shrink", second(admin.CreatePartitions(ctx, &pb.CreatePartitionsRequest{Topic: "t", Partitions: 2})),
			pb.ErrorCode_ERROR_CODE_INVALID_PARTITIONS},
		{"delete nothing", second(admin.DeleteTopic(ctx, &pb.DeleteTopicRequest{Topic: "nope"})),
			pb.ErrorCode_ERROR_CODE_UNKNOWN_TOPIC_OR_PARTITION},
	} {
		if got := brokertest.Detail(x.err).GetCode(); got != x.want {
			t.Errorf("%s: %v, want %v", x.what, x.err, x.want)
		}
	}
}

func second[T any](_ T, err error) error { return err }

func setting(t *pb.TopicDescription, key string) string {
	for _, s := range t.GetSettings() {
		if s.Key == key {
			return s.Value
		}
	}
	return ""
}

func sameSet(a, b []int32) bool {
	a, b = slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b))
	return slices.Equal(a, b)
}

func TestSecondBrokerOnADataDirectory(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	cfg := broker.DefaultConfig()
	cfg.ID, cfg.DataDir = 1, c.Node(1).Dir
	cfg.GRPCAddr, cfg.KafkaAddr, cfg.PeerAddr, cfg.GossipAddr = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	b, err := broker.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := c.Context()
	defer cancel()
	if err := b.Start(ctx); !errors.Is(err, broker.ErrDataDirInUse) {
		t.Errorf("the second broker on the directory started with %v", err)
	}
	c.CreateTopic("t", 1, 1) // the first one is not disturbed
}

func TestBrokerOfAnotherClusterIsRefused(t *testing.T) {
	t.Parallel()
	a := brokertest.Start(t, brokertest.Options{})
	b := brokertest.Start(t, brokertest.Options{Brokers: 1})
	a.CreateTopic("t", 1, 3)
	b.CreateTopic("other", 1, 1)
	b.Crash(1)
	// The data directory of b's broker, told to join a, under an ID that is free there.
	cfg := broker.DefaultConfig()
	cfg.ID, cfg.DataDir, cfg.Join = 1, b.Node(1).Dir, []string{a.Broker(1).GossipAddr()}
	cfg.GRPCAddr, cfg.KafkaAddr, cfg.PeerAddr, cfg.GossipAddr = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.Timing.FastGossip = true
	ctx, cancel := a.Context()
	defer cancel()
	stray, err := broker.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := stray.Start(ctx); !errors.Is(err, membership.ErrForeignCluster) {
		t.Errorf("a broker of another cluster started with %v", err)
		stray.Kill()
	}
	// The same directory under another broker ID is refused by its identity file.
	cfg.ID = 9
	if stray, err = broker.New(cfg); err != nil {
		t.Fatal(err)
	}
	if err := stray.Start(ctx); !errors.Is(err, metadata.ErrBrokerMismatch) {
		t.Errorf("another broker ID started with %v", err)
		stray.Kill()
	}
	a.Produce("t", 0, "undisturbed")
}

func TestBrokerIDInUseIsRefused(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	cfg := broker.DefaultConfig()
	cfg.ID, cfg.DataDir, cfg.Join = 2, t.TempDir(), []string{c.Broker(1).GossipAddr()}
	cfg.GRPCAddr, cfg.KafkaAddr, cfg.PeerAddr, cfg.GossipAddr = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.Timing.FastGossip = true
	b, err := broker.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := c.Context()
	defer cancel()
	if err := b.Start(ctx); !errors.Is(err, membership.ErrDuplicateID) {
		t.Errorf("the second broker 2 started with %v", err)
		b.Kill()
	}
}

// A graceful stop is invisible to a producer that follows leaders: nothing fails, and no request has to wait for an
// election.
func TestGracefulStopHandsOver(t *testing.T) {
	t.Parallel()
	const heartbeat = 15 * time.Second
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) { cfg.Timing.Heartbeat = heartbeat }})
	c.CreateTopic("t", 6, 3)
	load := c.Load("t", 6)
	// Who lost the first election may go on as a candidate for as long as an election may take, and cannot be handed
	// leadership meanwhile (hashicorp/raft v1.7.3 starts no new election on TimeoutNow then; the hand-over tries
	// again).
	c.Eventually("the first elections are history", func() error {
		for p := range int32(6) {
			for id := api.BrokerID(1); id <= 3; id++ {
				if st, ok := c.Broker(id).LocalReplica(api.TopicPartition{Topic: "t", Partition: p}); !ok ||
					st.State == raft.Candidate {
					return fmt.Errorf("t/%d on broker %d: %v", p, id, st.State)
				}
			}
		}
		return nil
	})
	load.Longest()
	c.Stop(2)
	load.AwaitProgress(5)
	if longest := load.Longest(); longest > heartbeat {
		t.Errorf("a record took %s, as if an election had been waited for", longest)
	}
	load.StopAndVerify()
}

// A lost disk: the broker comes back as a new incarnation under its old ID, and gets everything again from the others.
func TestLostDiskIsRebuilt(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 2, 3)
	load := c.Load("t", 2)
	load.AwaitProgress(10)
	c.Crash(3)
	if err := os.RemoveAll(c.Node(3).Dir); err != nil {
		t.Fatal(err)
	}
	load.AwaitProgress(10)
	c.Restart(3)
	load.AwaitProgress(10)
	load.StopAndVerify()
	for p := range int32(2) {
		c.WaitReplicated("t", p, 1, 2, 3)
		c.EnsureSame("t", p)
	}
}

// Operators replace the next disk when the status has no problem. Whichever broker they ask, and however soon, that is
// not before all that was lost is there again. A cluster without topics has only its metadata to lose.
func TestStatusKnowsOfALostDisk(t *testing.T) {
	t.Parallel()
	for _, partitions := range []int32{0, 2} {
		t.Run(fmt.Sprintf("%d partitions", partitions), func(t *testing.T) {
			t.Parallel()
			c := brokertest.Start(t, brokertest.Options{})
			if partitions > 0 {
				c.CreateTopic("t", partitions, 3)
			}
			c.Eventually("all is well", func() error { return allIsWell(c, 1) })
			c.Crash(3)
			if err := os.RemoveAll(c.Node(3).Dir); err != nil {
				t.Fatal(err)
			}
			c.Launch(3)
			c.Eventually("all is well again", func() (errs error) {
				for _, id := range c.Running() {
					err := allIsWell(c, id)
					if err == nil && !inside(c.Broker(id)).KnowsAsVoter(c.Broker(3)) {
						t.Fatalf("broker %d knows of no problem, and broker 3 has not got its votes back", id)
					}
					errs = errors.Join(errs, err)
				}
				return errs
			})
		})
	}
}

// allIsWell is what "flotilla cluster status --check" asks of a broker.
func allIsWell(c *brokertest.Cluster, id api.BrokerID) error {
	ctx, cancel := c.Context()
	defer cancel()
	st, err := c.Broker(id).Status(ctx)
	for _, b := range st.Brokers {
		if b.State != api.BrokerAlive {
			return fmt.Errorf("broker %d is %v", b.ID, b.State)
		}
	}
	if len(st.Problems) > 0 {
		return fmt.Errorf("problems: %v", st.Problems)
	}
	return err
}

func TestFailedFsyncIsSurvived(t *testing.T) {
	t.Parallel()
	disks := map[api.BrokerID]*vfs.Faulty{}
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		disks[cfg.ID] = vfs.NewFaulty(vfs.OS())
		cfg.Seams.PartitionFS = disks[cfg.ID]
	}})
	c.CreateTopic("t", 1, 3)
	load := c.Load("t", 1)
	load.AwaitProgress(10)
	c.CreateTopic("large", 1, 3)
	disk := disks[c.Leader("large", 0)]
	disk.Add(vfs.Rule{Op: vfs.OpSync, Glob: "*.log", Times: 1, Err: errors.New("the disk says no")})
	c.Produce("large", 0, strings.Repeat("x", 100<<10)) // a small one does not sync the segment
	c.Eventually("the leader syncs", func() error {
		if disk.Hits() == 0 {
			return errors.New("no sync has failed")
		}
		return nil
	})
	load.AwaitProgress(50)
	load.StopAndVerify()
	c.WaitReplicated("t", 0, 1, 2, 3)
	c.EnsureSame("t", 0)
}

func TestFullDiskRefusesAndRecovers(t *testing.T) {
	t.Parallel()
	disks := map[api.BrokerID]*vfs.Faulty{}
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		disks[cfg.ID] = vfs.NewFaulty(vfs.OS())
		cfg.DiskReserve = 1 << 20
		cfg.Seams.PartitionFS = disks[cfg.ID]
	}})
	c.CreateTopic("t", 1, 3)
	c.Produce("t", 0, "before")
	for _, d := range disks {
		d.SetFreeBytes(0)
	}
	stored, unsure := 1, 0 // free space is looked at now and then
	c.Eventually("produce says that the disk is full", func() error {
		ctx, cancel := c.Context()
		defer cancel()
		_, err := pb.NewLogClient(c.Conn(c.Leader("t", 0))).Produce(ctx, &pb.ProduceRequest{Topic: "t", TimeoutMs: 500,
			Payload: &pb.ProduceRequest_Records{Records: &pb.Records{Records: []*pb.Record{{Value: []byte("more")}}}}})
		if d := brokertest.Detail(err); d.GetCode() != pb.ErrorCode_ERROR_CODE_STORAGE_FULL || !d.Retriable ||
			status.Code(err) != codes.ResourceExhausted {
			if err == nil {
				stored++
				return errors.New("it was stored")
			}
			unsure++
			return fmt.Errorf("got %w", err)
		}
		return nil
	})
	// What little was left is gone, too.
	for _, d := range disks {
		for _, op := range []vfs.Op{vfs.OpWrite, vfs.OpPreallocate, vfs.OpCreate} {
			d.Add(vfs.Rule{Op: op, Err: vfs.ErrNoSpace})
		}
	}
	if got := c.ReadAll("t", 0); len(got) < stored || len(got) > stored+unsure || string(got[0].Value) != "before" {
		t.Errorf("%d records were stored, and perhaps %d more; reads on the full disk gave %d", stored, unsure, len(got))
	}
	for _, d := range disks {
		d.Clear()
	}
	c.Produce("t", 0, "after")
	c.EnsureSame("t", 0)
}

func TestDamagedReplicaIsRebuilt(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		damage func(t *testing.T, dir string)
	}{
		{"flipped bytes", flipBytes},
		{"deleted directory", func(t *testing.T, dir string) {
			if err := os.RemoveAll(dir); err != nil {
				t.Fatal(err)
			}
		}},
		{"emptied directory", func(t *testing.T, dir string) {
			if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o755)); err != nil {
				t.Fatal(err)
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			testDamage(t, c.damage)
		})
	}
}

func testDamage(t *testing.T, damage func(t *testing.T, dir string)) {
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 1, 3)
	for i := range 50 {
		c.Produce("t", 0, fmt.Sprint(i))
	}
	c.WaitReplicated("t", 0, 1, 2, 3)
	victim := c.Leader("t", 0)
	c.Stop(victim) // else the journal has all of it, and nothing is lost: TestJournalHasWhatFilesLack
	c.Restart(victim)
	c.WaitReplicated("t", 0, 1, 2, 3)
	before, _ := c.Broker(victim).LocalReplica(api.TopicPartition{Topic: "t"})
	c.Crash(victim)
	dirs := c.ReplicaDirs(victim)
	if len(dirs) != 1 {
		t.Fatalf("broker %d has %v", victim, dirs)
	}
	damage(t, filepath.Join(c.Node(victim).Dir, "partitions", dirs[0]))
	c.Restart(victim)
	c.Eventually("the replica is back under another name", func() error {
		st, ok := c.Broker(victim).LocalReplica(api.TopicPartition{Topic: "t"})
		if !ok || st.LocalID == before.LocalID {
			return fmt.Errorf("open: %v, as %s, was %s", ok, st.LocalID, before.LocalID)
		}
		return nil
	})
	c.WaitReplicated("t", 0, 1, 2, 3)
	c.EnsureSame("t", 0)
	got := c.ReadAll("t", 0)
	for i, r := range got {
		if string(r.Value) != fmt.Sprint(i) {
			t.Fatalf("record %d is %q", i, r.Value)
		}
	}
	if len(got) != 50 {
		t.Errorf("%d records of 50", len(got))
	}
	c.Eventually("the damaged files are gone", func() error { return c.FilesMatch("t") })
}

// TestJournalHasWhatFilesLack: what was acknowledged lately is in the journal, whatever a crash has left of the files.
func TestJournalHasWhatFilesLack(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("t", 1, 1)
	for i := range 50 {
		c.Produce("t", 0, fmt.Sprint(i))
	}
	c.Crash(1)
	dirs := c.ReplicaDirs(1)
	if err := os.RemoveAll(filepath.Join(c.Node(1).Dir, "partitions", dirs[0])); err != nil {
		t.Fatal(err)
	}
	c.Restart(1)
	if got := c.ReadAll("t", 0); len(got) != 50 || string(got[49].Value) != "49" {
		t.Errorf("%d records are there of 50", len(got))
	}
}

// flipBytes inverts bytes in the middle of the log's written part.
func flipBytes(t *testing.T, dir string) {
	files, err := filepath.Glob(filepath.Join(dir, "*.log"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no segments in %s: %v", dir, err)
	}
	b, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	end := len(b)
	for end > 0 && b[end-1] == 0 {
		end--
	}
	for i := end / 2; i < end/2+16; i++ {
		b[i] ^= 0xff
	}
	if err := os.WriteFile(files[0], b, 0o644); err != nil {
		t.Fatal(err)
	}
}

// A deletion waits for a leader of the metadata, as other changes of topics do.
func TestDeletionWaitsForTheController(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 1, 3)
	c.Crash(2)
	c.Crash(3)
	ctx, cancel := c.Context()
	defer cancel()
	admin := pb.NewAdminClient(c.Conn(1))
	lookUp := func() error {
		_, err := admin.DescribeTopic(ctx, &pb.DescribeTopicRequest{Topic: "other"})
		if code := brokertest.Detail(err).GetCode(); code != pb.ErrorCode_ERROR_CODE_LEADER_NOT_AVAILABLE {
			return fmt.Errorf("its answer is %v", code)
		}
		return nil
	}
	c.Eventually("the broker cannot tell which topics there are", lookUp)
	deleted := make(chan error, 1)
	go func() {
		_, err := admin.DeleteTopic(ctx, &pb.DeleteTopicRequest{Topic: "t"})
		deleted <- err
	}()
	for range 2 {
		c.Eventually("a look-up gives up meanwhile", lookUp)
	}
	c.Launch(2)
	c.Launch(3)
	if err := <-deleted; err != nil {
		t.Error(err)
	}
}

// A share group begins where its setting says, also if the partition's leader has not heard of the setting yet.
func TestShareGroupBeginsByCurrentSettings(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 3, 1)
	ctx, cancel := c.Context()
	defer cancel()
	for p := range int32(3) {
		c.Produce("t", p, "v")
		leader := c.Broker(c.Leader("t", p))
		for i := range 6 {
			group := fmt.Sprint("g", p, "-", i)
			if err := c.Broker(api.BrokerID(i%3+1)).AlterGroup(ctx, api.AlterGroupRequest{Group: group,
				Set: map[string]string{"share.auto.offset.reset": "earliest"}}); err != nil {
				t.Fatal(err)
			}
			var got api.SharedMessages
			c.Eventually("the leader answers", func() (err error) {
				got, err = leader.ReceiveShared(ctx, api.SharedRequest{Group: group, Max: 1, MaxBytes: 1,
					Partitions: []api.TopicPartition{{Topic: "t", Partition: p}}})
				if err == nil && len(got.Partitions) > 0 {
					err = got.Partitions[0].Err
				}
				return err
			})
			if len(got.Partitions) == 0 {
				t.Fatalf("group %s has begun behind the record", group)
			}
		}
	}
}
