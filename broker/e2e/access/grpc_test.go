package access

import (
	"crypto/tls"
	"errors"
	"io"

	"github.com/rabbitmq/amqp091-go"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/flotilla-log/flotilla/broker/api"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

var grpcWays = ways{listener: "grpc", in: []path{
	{name: "Produce", kinds: aLog, open: func(t *trial) func() {
		return func() {
			t.note(errorOf(pb.NewLogClient(t.grpc()).Produce(t.ctx, produceRequest(t.name, records(t.body)))))
		}
	}},
	{name: "ProduceStream", kinds: aLog, open: func(t *trial) func() {
		stream, err := pb.NewLogClient(t.grpc()).ProduceStream(t.ctx)
		must(t.T, err)
		return func() {
			must(t.T, stream.Send(produceRequest(t.name, records(t.body))))
			resp, err := stream.Recv()
			t.note(errors.Join(err, inlineError(resp)))
		}
	}},
	{name: "AppendKey", kinds: anIndexedLog, open: func(t *trial) func() {
		return func() {
			t.note(errorOf(pb.NewKeysClient(t.grpc()).AppendKey(t.ctx, &pb.AppendKeyRequest{
				Topic: t.name, Key: []byte(recordKey), ExpectedLastOffset: new(int64(t.moves - 2)),
				Records: &pb.Records{Records: records(t.body)},
			})))
		}
	}},
	{name: "Send", kinds: aQueue, open: func(t *trial) func() {
		return func() {
			t.note(errorOf(t.queues().Send(t.ctx, &pb.SendMessagesRequest{Queue: t.name, Messages: records(t.body)})))
		}
	}},
	{name: "Redrive", kinds: aQueue, open: func(t *trial) func() {
		t.createTopic(t.own, queueSettings)
		return func() {
			t.addDeadLetter()
			stream, err := pb.NewQueueAdminClient(t.grpc()).Redrive(t.ctx,
				&pb.RedriveRequest{Queue: &pb.QueueRef{Queue: t.own}, AllowedTopics: []string{t.name}})
			for err == nil {
				_, err = stream.Recv()
			}
			if !errors.Is(err, io.EOF) {
				t.note(err)
			}
		}
	}},
	{name: "MoveMessages with x-death", kinds: aQueue | anAMQPQueue, open: func(t *trial) func() {
		t.declare(t.amqp(), t.own, false, nil)
		return func() {
			t.publish("", t.own, amqp091.Table{"x-death": []any{amqp091.Table{"queue": "any"}}})
			stream, err := pb.NewQueueManagementClient(t.grpc()).MoveMessages(t.ctx,
				&pb.MoveMessagesRequest{Redrive: &pb.RedriveRequest{Queue: &pb.QueueRef{Queue: t.own}}, ToTopic: t.name})
			for err == nil {
				_, err = stream.Recv()
			}
			if !errors.Is(err, io.EOF) {
				t.note(err)
			}
		}
	}},
	{name: "ImportMessages", kinds: aQueue | anAMQPQueue, open: func(t *trial) func() {
		return func() {
			t.note(errorOf(pb.NewQueueManagementClient(t.grpc()).ImportMessages(t.ctx, &pb.ImportMessagesRequest{
				Vhost: "/", Queue: t.name, Messages: []*pb.ImportedMessage{{Body: []byte(t.body)}},
			})))
		}
	}},
}, out: []path{
	{name: "ListMQTTRetained", kinds: anMQTTTopic, open: func(t *trial) func() {
		return func() {
			must(t.T, t.rootMQTT().publish(t.key, t.body, true))
			page, err := pb.NewMQTTClient(t.grpc()).ListMQTTRetained(t.ctx, &pb.ListMQTTRetainedRequest{Filter: t.name + "/#"})
			must(t.T, err)
			t.receive(page, errWithheld)
		}
	}},
	{name: "Read", kinds: aLog, open: func(t *trial) func() {
		return func() { t.receive(pb.NewLogClient(t.grpc()).Read(t.ctx, &pb.ReadRequest{Topic: t.name, Decode: true})) }
	}},
	{name: "Fetch", kinds: aLog, open: func(t *trial) func() {
		stream, err := pb.NewLogClient(t.grpc()).Fetch(t.ctx)
		must(t.T, err)
		partitions := []*pb.FetchPartition{{Topic: t.name}}
		must(t.T, stream.Send(&pb.FetchRequest{Add: partitions, CreditBytes: 1 << 20, Decode: true}))
		return func() {
			t.receiveEventually(func() (any, error) {
				resp, err := stream.Recv()
				for _, p := range resp.GetPartitions() {
					err = errors.Join(err, inlineError(p))
				}
				return resp, err
			})
		}
	}},
	{name: "ReadKey", kinds: anIndexedLog, open: func(t *trial) func() {
		return func() {
			t.receive(pb.NewKeysClient(t.grpc()).ReadKey(t.ctx, &pb.ReadKeyRequest{Topic: t.name, Key: []byte(recordKey)}))
		}
	}},
	{name: "Receive", kinds: aQueue, open: func(t *trial) func() {
		stream, err := t.queues().Receive(t.ctx)
		must(t.T, err)
		must(t.T, stream.Send(&pb.ReceiveMessagesRequest{Queue: &pb.QueueRef{Queue: t.name}, Credit: 10}))
		return func() { t.receiveEventually(func() (any, error) { return stream.Recv() }) }
	}},
	{name: "Take", kinds: aQueue, open: func(t *trial) func() {
		req := &pb.TakeMessagesRequest{Queue: &pb.QueueRef{Queue: t.name}, MaxMessages: 1, WaitMs: 1000}
		return func() { t.receiveEventually(func() (any, error) { return t.queues().Take(t.ctx, req) }) }
	}},
	{name: "Browse", kinds: aQueue, open: func(t *trial) func() {
		req := &pb.BrowseMessagesRequest{Queue: &pb.QueueRef{Queue: t.name}, MaxMessages: 10}
		return func() { t.receiveEventually(func() (any, error) { return t.queues().Browse(t.ctx, req) }) }
	}},
}}

func (t *trial) dialGRPC(listener string, config *tls.Config) *grpc.ClientConn {
	transport := insecure.NewCredentials()
	if config != nil {
		transport = credentials.NewTLS(config)
	}
	options := []grpc.DialOption{grpc.WithTransportCredentials(transport)}
	if t.sendsPassword(config) {
		options = append(options, grpc.WithPerRPCCredentials(t.plain))
	}
	conn, err := grpc.NewClient("passthrough:///"+t.broker.Addr(listener), options...)
	must(t.T, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func (t *trial) queues() pb.QueuesClient { return pb.NewQueuesClient(t.grpc()) }

func inlineError(resp interface{ GetErrorMessage() string }) error {
	if text := resp.GetErrorMessage(); text != "" {
		return errors.New(text)
	}
	return nil
}

// addDeadLetter gives the user's queue a message that claims to come from the destination.
func (t *trial) addDeadLetter() {
	t.produce(t.own, t.body, &pb.RecordHeader{Key: api.DeadHeaders + "queue", Value: []byte(t.name)})
}

// rejectAsRoot rejects the next message of a queue or subscription.
func (t *trial) rejectAsRoot(q api.QueueRef) {
	got, err := t.broker.ReceiveMessages(t.ctx, api.ReceiveRequest{QueueRef: q, Max: 1, Wait: patience})
	if err != nil || len(got) == 0 {
		t.Fatalf("there is no message to reject: %v", err)
	}
	outcomes, err := t.broker.SettleMessages(t.ctx, q, []api.Settlement{{Token: got[0].Token, Verb: api.SettleReject}})
	must(t.T, errors.Join(append(outcomes, err)...))
}
