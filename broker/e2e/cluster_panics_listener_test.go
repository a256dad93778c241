package e2e

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/grpcapi"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/kafka"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// poisonedBroker panics for partition 1, at a point where the listener has reserved memory for the request.
type poisonedBroker struct{ api.Broker }

func (b poisonedBroker) Fetch(ctx context.Context, req api.FetchRequest) ([]api.FetchResult, error) {
	if req.Partitions[0].Partition == 1 {
		panic(panics.ErrInjected)
	}
	return b.Broker.Fetch(ctx, req)
}

func (b poisonedBroker) AppendAsync(ctx context.Context, req api.AppendRequest, done func(api.AppendResult, error)) {
	if req.Partition == 1 {
		panic(panics.ErrInjected)
	}
	b.Broker.AppendAsync(ctx, req, done)
}

// The Kafka listener has room for one connection, and the gRPC listener for one fetch. A leak would block the next.
func TestPanicReleasesWhatTheRequestHolds(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("t", 2, 1)
	ctx, cancel := context.WithTimeout(t.Context(), brokertest.Patience)
	defer cancel()
	var recovered atomic.Int32
	reporter := panics.NewReporter(hclog.NewNullLogger(), func(string) { recovered.Add(1) }, nil)
	b := poisonedBroker{c.Broker(1)}
	access := func(api.Caller) api.Broker { return b }
	var serving sync.WaitGroup
	defer serving.Wait()
	listen := func(serve func(net.Listener) error) string {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		serving.Go(func() { _ = serve(l) })
		return l.Addr().String()
	}

	k := kafka.New(access, kafka.Options{Self: 1, MaxConnections: 1, Panics: reporter})
	defer k.Stop(ctx)
	addr := listen(func(l net.Listener) error { return k.Serve("test", l) })
	both := []kmsg.ProduceRequestTopicPartition{
		{Partition: 0, Records: batchOf(t, 0, "x")}, {Partition: 1, Records: batchOf(t, 0, "x")},
	}
	for _, n := range []int{2, 1} {
		_, err := brokertest.TryKafkaAt(addr, &kmsg.ProduceRequest{Version: 7, Acks: -1,
			Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: both[:n]}}})
		if (err != nil) != (n == 2) {
			t.Fatalf("producing to %d partitions: %v", n, err)
		}
	}

	g := grpcapi.New(access, grpcapi.Options{MaxFetchBytes: 1024, FetchInflightBytes: 1024, Panics: reporter})
	defer g.Stop(ctx)
	conn, err := grpc.NewClient(listen(g.Serve), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	log := pb.NewLogClient(conn)
	if _, err := log.Read(ctx, &pb.ReadRequest{Topic: "t", Partition: 1}); err == nil {
		t.Error("the poisoned partition was read")
	}
	c.Eventually("the next read", func() error { _, err := log.Read(ctx, &pb.ReadRequest{Topic: "t"}); return err })
	poison := &pb.ProduceRequest{Topic: "t", Partition: 1, Payload: &pb.ProduceRequest_Batch{Batch: both[1].Records}}
	if exchange(ctx, log.ProduceStream, poison)() == nil || recovered.Load() != 3 {
		t.Errorf("%d of 3 panics were recovered", recovered.Load())
	}
}
