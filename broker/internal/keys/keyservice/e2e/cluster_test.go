package e2e

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

type settings = map[string]string

var ada = []byte("ada") // murmur2 puts it in partition 2 of 3

type fixture struct {
	*testing.T
	ctx     context.Context
	cluster *brokertest.Cluster
	client  *client.Client
}

func connect(t *testing.T, cluster *brokertest.Cluster, opts ...client.Option) fixture {
	c, err := client.New([]string{cluster.Broker(1).GRPCAddr()}, opts...)
	f := fixture{t, t.Context(), cluster, c}
	f.is(err, nil)
	t.Cleanup(func() { _ = c.Close() })
	return f
}

func (f fixture) is(err, want error) {
	f.Helper()
	if !errors.Is(err, want) {
		f.Fatalf("got %v, want %v", err, want)
	}
}

func errOf[T any](_ T, err error) error { return err }

func event(value string) *client.Record { return &client.Record{Value: []byte(value)} }

func (f fixture) create(topic string, partitions int32, set settings) *client.Keys {
	f.Helper()
	f.is(errOf(f.client.Admin().CreateTopic(f.ctx, client.TopicSpec{Name: topic, Partitions: partitions, Settings: set})),
		nil)
	return f.client.Keys(topic)
}

func (f fixture) history(keys *client.Keys, want ...string) {
	f.Helper()
	var got []string
	for r, err := range keys.History(f.ctx, ada, 0) {
		f.is(err, nil)
		got = append(got, string(r.Value))
	}
	if !slices.Equal(got, want) {
		f.Fatalf("history %.20q, want %.20q", got, want)
	}
}

func (f fixture) kafka(topic string, opts ...kgo.Opt) *kgo.Client {
	k, err := kgo.NewClient(append(opts, kgo.SeedBrokers(f.cluster.Broker(1).KafkaAddr()), kgo.ProducerLinger(0),
		kgo.DefaultProduceTopic(topic), kgo.MetadataMinAge(50*time.Millisecond))...)
	f.is(err, nil)
	f.Cleanup(k.Close)
	return k
}

func TestCallsByKey(t *testing.T) {
	disk := &stalledIndexes{FS: vfs.OS()}
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) { cfg.Seams.PartitionFS = disk }})
	for name, test := range map[string]func(fixture){"pages": pages, "placement": placement, "streams": notOnStreams,
		"transactions": transactions, "schemas": validation, "manual": manual, "repeats": repeats, "moves": disk.moves} {
		t.Run(name, func(t *testing.T) { test(connect(t, c)) })
	}
	t.Run("lost responses", func(t *testing.T) { lostResponses(connect(t, c)) })
}

func pages(f fixture) {
	keys, large := f.create("pages", 1, settings{"key.index": "true"}), strings.Repeat("x", 600_000)
	f.is(errOf(keys.Latest(f.ctx, ada)), client.ErrKeyNotFound)
	for last := client.NoOffset; last < 2; last++ {
		f.is(errOf(keys.Append(f.ctx, ada, last, event(large))), nil)
	}
	f.is(errOf(keys.Append(f.ctx, ada, 2, event(large), event(large))), client.CodeMessageTooLarge)
	f.is(errOf(keys.Append(f.ctx, ada, 2)), client.CodeInvalidRequest)
	f.is(errOf(keys.Append(f.ctx, nil, 2, event(""))), client.CodeInvalidRequest)
	f.is(errOf(keys.Read(f.ctx, ada, -1, 0)), client.CodeInvalidRequest)
	_, err := pb.NewKeysClient(f.cluster.Any()).AppendKey(f.ctx,
		&pb.AppendKeyRequest{Topic: "pages", Key: ada, Records: &pb.Records{Records: []*pb.Record{{}}}})
	if status.Code(err) != codes.InvalidArgument {
		f.Errorf("an append without a condition: %v", err)
	}
	f.history(keys, large, large, large)
}

func placement(f fixture) {
	const topic = "placed"
	keys, admin := f.create(topic, 3, nil), f.client.Admin()
	k := f.kafka(topic, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	produce := func(key []byte, p int32) error {
		return k.ProduceSync(f.ctx, &kgo.Record{Key: key, Value: fmt.Append(nil, p), Partition: p}).FirstErr()
	}
	alter := func(key, value string) error { return errOf(admin.AlterTopic(f.ctx, topic, settings{key: value}, nil)) }
	f.is(produce(ada, 2), nil)
	f.is(errOf(keys.Latest(f.ctx, ada)), client.CodeNoKeyIndex)
	f.is(alter("key.index", "true"), nil)
	f.history(keys, "2")
	f.is(produce(nil, 0), nil)
	f.is(produce(ada, 0), kerr.InvalidRecord)
	f.is(errOf(keys.InPartition(0).Append(f.ctx, ada, client.NoOffset, event(""))), client.CodeInvalidRequest)
	f.is(errOf(admin.CreatePartitions(f.ctx, topic, 4)), client.CodeInvalidPartitions)

	f.is(alter("key.index", "false"), nil)
	f.is(produce(ada, 1), nil)
	f.is(alter("key.index", "true"), client.CodeInvalidConfig)
	f.is(errors.Join(alter("key.index.partitioner", "manual"), alter("key.index", "true")), nil)
	f.is(errOf(keys.Latest(f.ctx, ada)), client.CodeInvalidRequest)
	f.is(errOf(admin.AlterTopic(f.ctx, topic, nil, []string{"key.index.partitioner"})), client.CodeInvalidConfig)
	f.history(keys.InPartition(1), "1")

	keys = f.create("fnv", 3, settings{"key.index": "true", "key.index.partitioner": "fnv1a"})
	p, err := f.client.NewProducer()
	f.is(err, nil)
	for i := range byte(8) {
		f.is(p.Produce(f.ctx, &client.Record{Topic: "fnv", Key: []byte{i}}), nil)
		f.is(errOf(keys.Latest(f.ctx, []byte{i})), nil)
	}
	f.is(p.Close(f.ctx), nil)
}

func notOnStreams(f fixture) {
	req, set := streams.CreateRequest{Name: "stream", Shards: 1}, settings{"key.index": "true"}
	f.is(streams.Create(f.ctx, f.cluster.Broker(1), req), nil)
	f.is(errOf(f.client.Admin().AlterTopic(f.ctx, req.Name, set, nil)), client.CodeInvalidConfig)
	req.Name, req.Settings = "other", set
	f.is(streams.Create(f.ctx, f.cluster.Broker(1), req), &api.Error{Code: api.CodeInvalidConfig})
}

func transactions(f fixture) {
	keys, value := f.create("txn", 1, settings{"key.index": "true"}), strings.Repeat("x", 1000)
	k := f.kafka("txn", kgo.TransactionalID("t"), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	for _, decision := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		f.is(k.BeginTransaction(), nil)
		f.is(k.ProduceSync(f.ctx, kgo.KeySliceRecord(ada, []byte(value))).FirstErr(), nil)
		f.history(keys)
		_, err := pb.NewKeysClient(f.cluster.Any()).AppendKey(f.ctx, &pb.AppendKeyRequest{Topic: "txn", Key: ada,
			ExpectedLastOffset: new(client.NoOffset), Records: &pb.Records{Records: []*pb.Record{{}}}})
		f.is(client.Code(brokertest.Detail(err).GetCode()), client.CodeConcurrentTransactions)
		f.is(k.EndTransaction(f.ctx, decision), nil)
	}
	f.is(errOf(keys.Append(f.ctx, ada, 2, event("next"))), nil)
	f.history(keys, value, "next")
}

// repeats checks that a stored append is recognized by its ID, whatever would refuse a new one.
func repeats(f fixture) {
	const topic = "repeats"
	keys := f.create(topic, 1, settings{"key.index": "true"})
	f.is(errOf(keys.Append(f.ctx, ada, client.NoOffset, &client.Record{})), nil)
	repeat := func(last int64) {
		f.Helper()
		if got, err := keys.AppendWithID(f.ctx, "id", ada, last, event("a"), event("b")); got != 2 {
			f.Errorf("offset %d: %v", got, err)
		}
	}
	repeat(0)
	repeat(client.NoOffset) // what a leader that had compacted the tombstone would have accepted

	tagged := event("a")
	tagged.Headers = []client.Header{{Key: "tag"}}
	for _, others := range [][]*client.Record{
		{event("a"), event("c")}, {event("c"), event("b")}, {tagged, event("b")}, {event("x"), event("a"), event("b")},
	} {
		f.is(errOf(keys.AppendWithID(f.ctx, "id", ada, 0, others...)), client.CodeInvalidRecord)
	}
	f.is(errOf(keys.AppendWithID(f.ctx, "id", ada, 1, event("b"))), client.CodeInvalidRecord)

	k := f.kafka(topic, kgo.TransactionalID(topic))
	f.is(k.BeginTransaction(), nil)
	f.is(k.ProduceSync(f.ctx, kgo.KeySliceRecord(ada, ada)).FirstErr(), nil)
	repeat(0)
	f.is(k.EndTransaction(f.ctx, kgo.TryAbort), nil)

	f.is(errOf(f.client.Admin().AlterTopic(f.ctx, topic, settings{"confluent.value.schema.validation": "true"}, nil)), nil)
	f.cluster.Eventually("new appends are invalid", func() error {
		if _, err := keys.AppendWithID(f.ctx, "other", ada, 0, event("a")); !errors.Is(err, client.CodeInvalidRecord) {
			return fmt.Errorf("got %w", err)
		}
		return nil
	})
	repeat(0)
	f.history(keys, "", "a", "b")
}

func validation(f fixture) {
	keys := f.create("typed", 2, settings{"key.index": "true", "confluent.value.schema.validation": "true"})
	f.is(errOf(keys.Append(f.ctx, ada, client.NoOffset, event("no schema"))), client.CodeInvalidRecord)
	f.is(f.kafka("typed").ProduceSync(f.ctx, kgo.KeySliceRecord(ada, ada)).FirstErr(), kerr.InvalidRecord)
	f.history(keys)
}

// losing returns keys whose first successful append calls then, and loses its response.
func (f fixture) losing(topic string, then func()) *client.Keys {
	var once sync.Once
	return connect(f.T, f.cluster, client.WithDialOptions(grpc.WithChainUnaryInterceptor(func(ctx context.Context,
		method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		err := invoke(ctx, method, req, reply, cc, opts...)
		if err == nil && method == pb.Keys_AppendKey_FullMethodName {
			once.Do(func() {
				then()
				err = status.Error(codes.Unavailable, "lost")
			})
		}
		return err
	}))).client.Keys(topic)
}

func lostResponses(f fixture) {
	keys := f.create("lost", 1, settings{"key.index": "true"})
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	f.is(errOf(f.losing("lost", cancel).AppendWithID(ctx, "id", ada, client.NoOffset, event("a"))),
		client.ErrOutcomeUnknown)
	second, err := f.losing("lost", func() {
		f.is(errOf(keys.Append(f.ctx, ada, 1, event("c"))), nil)
		f.cluster.Crash(f.cluster.Leader("lost", 0))
	}).Append(f.ctx, ada, 0, event("b"))
	f.is(err, nil)
	first, err := keys.AppendWithID(f.ctx, "id", ada, client.NoOffset, event("a"))
	if f.is(err, nil); first != 0 || second != 1 {
		f.Errorf("the retries returned offsets %d and %d", first, second)
	}
	f.history(keys, "a", "b", "c")
}

// manual runs the manual's program, and compares its output with the block that follows it.
func manual(f fixture) {
	if testing.Short() {
		f.Skip("runs the compiler")
	}
	page, err := os.ReadFile("../../../../../docs/concepts/event-sourcing.md")
	f.is(err, nil)
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```.*?```text\n(.*?)```").FindSubmatch(page)
	source := filepath.Join(f.TempDir(), "main.go")
	f.is(os.WriteFile(source, blocks[1], 0o600), nil)
	cmd := exec.CommandContext(f.ctx, "go", "run", source, f.cluster.Broker(1).GRPCAddr())
	cmd.Stderr = f.Output()
	if out, err := cmd.Output(); err != nil || string(out) != string(blocks[2]) {
		f.Errorf("the example printed %q: %v", out, err)
	}
}

func TestKeysBeforeUpgrade(t *testing.T) {
	f := connect(t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: feature.KeyIndex - 1}
	}}))
	keys := f.create("a", 1, nil)
	f.is(errOf(f.client.Admin().AlterTopic(f.ctx, "a", settings{"key.index": "true"}, nil)), client.CodeInvalidConfig)
	f.is(errOf(keys.Append(f.ctx, ada, client.NoOffset, event(""))), client.CodeNoKeyIndex)
}

func TestKeysOfUsersAndTenants(t *testing.T) {
	f, dir := fixture{T: t}, t.TempDir()
	ca, _, err := secure.OpenAuthority(dir)
	f.is(err, nil)
	dir = filepath.Join(dir, "1")
	f.is(ca.IssueBroker(dir, "1", nil, time.Hour), nil)
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.TLSDir, cfg.SuperUsers = dir, []api.Principal{{Type: api.UserPrincipal, Name: "broker-1"}}
	}})
	f = connect(t, c, client.WithTLSDir(dir))
	certified, err := client.LoadTLS(dir)
	f.is(err, nil)
	login := func(user string) fixture {
		return connect(t, c, client.WithTLS(&tls.Config{RootCAs: certified.RootCAs}), client.WithUser(user, "secret"))
	}
	admin := f.client.Admin()
	f.is(admin.SetPassword(f.ctx, "app", "secret"), nil)
	for _, name := range []string{"read", "write"} {
		f.create(name, 1, settings{"key.index": "true"})
		f.is(admin.CreateACLs(f.ctx,
			client.ACL{Resource: "topic", Name: name, Principal: "User:app", Host: "*", Operation: name}), nil)
	}
	app := login("app").client
	f.is(errOf(app.Keys("write").Append(f.ctx, ada, client.NoOffset, event("ours"))), nil)
	f.is(errOf(app.Keys("write").Latest(f.ctx, ada)), client.CodeTopicNotAuthorized)
	f.is(errOf(app.Keys("read").Append(f.ctx, ada, client.NoOffset, event(""))), client.CodeTopicNotAuthorized)
	f.history(app.Keys("read"))

	f.is(errOf(admin.CreateTenant(f.ctx, client.TenantSpec{Name: "acme", Admin: "admin", Password: "secret"})), nil)
	theirs := login("admin@acme").create("write", 1, settings{"key.index": "true"})
	f.is(errOf(theirs.Append(f.ctx, ada, client.NoOffset, event("theirs"))), nil)
	_, err = theirs.Append(f.ctx, ada, 7, event(""))
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != client.CodeKeyConflict || e.Topic != "write" {
		t.Errorf("a tenant's conflict: %v", err)
	}
	f.history(theirs, "theirs")
	f.history(f.client.Keys("write"), "ours")
}
