package stall

import (
	"context"
	"errors"
	"net"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	"github.com/flotilla-log/flotilla/client"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

const (
	// recordKey is the key of all records, so that its history is the whole topic.
	recordKey = "k"
	// askedBytes is more than any response may have.
	askedBytes = 50 * mib
	// lockMs outlasts a test, so that no message is delivered again.
	lockMs = 600_000
)

var grpcPaths = []path{
	{listener: "grpc", name: "fetch", send: grpcProduceStream, stallSenders: true, receive: grpcFetch(false)},
	{listener: "grpc", name: "fetch-tail", receive: grpcFetch(false), live: true},
	{listener: "grpc", name: "fetch-decoded", send: produceCompressed, receive: grpcFetch(true)},
	{listener: "grpc", name: "read", send: produce, stallSenders: true, receive: grpcRead(false)},
	{listener: "grpc", name: "read-decoded", send: produceCompressed, receive: grpcRead(true)},
	{listener: "grpc", name: "key", create: createKeyedTopic, receive: grpcReadKey},
	{listener: "grpc", name: "receive", create: createQueue, receive: grpcReceive, competing: true},
	{listener: "grpc", name: "take", create: createQueue, receive: grpcTake, competing: true},
	{listener: "grpc", name: "browse", create: createQueue, receive: grpcBrowse},
}

func createTopicWith(ctx context.Context, a *actor, settings map[string]string) error {
	_, err := a.native.Admin().CreateTopic(ctx, client.TopicSpec{Name: a.destination, Partitions: 1, Settings: settings})
	return err
}

func createTopic(ctx context.Context, a *actor) error { return createTopicWith(ctx, a, nil) }

func createQueue(ctx context.Context, a *actor) error {
	return createTopicWith(ctx, a, map[string]string{"queue": "true"})
}

func createKeyedTopic(ctx context.Context, a *actor) error {
	return createTopicWith(ctx, a, map[string]string{"key.index": "true", "retention.ms": "-1"})
}

// grpcConn connects only once, and ends with its context.
type grpcConn struct {
	*grpc.ClientConn
	ctx   context.Context
	actor *actor
}

func grpcDial(ctx context.Context, a *actor, addr string) grpcConn {
	dial := sync.OnceValues(func() (net.Conn, error) { return a.dial(addr) })
	cc, err := grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(askedBytes)),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return dial() }))
	if err != nil {
		panic(err) // the options are constant
	}
	context.AfterFunc(ctx, func() { _ = cc.Close() })
	return grpcConn{cc, ctx, a}
}

// ask makes a call that returns messages. It reads a stream until an error.
func (c grpcConn) ask(method string, streaming bool, req, resp proto.Message) error {
	stream, err := c.NewStream(c.ctx, &grpc.StreamDesc{ClientStreams: streaming, ServerStreams: streaming}, method)
	if err != nil {
		return err
	}
	c.actor.asked()
	_ = stream.SendMsg(req) // RecvMsg returns the error
	for {
		if err := stream.RecvMsg(resp); err != nil {
			return err
		}
		data, err := proto.Marshal(resp)
		c.actor.got(data)
		if err != nil || !streaming {
			return err
		}
	}
}

// poll repeats a unary call until an error. next makes each request, when resp has the previous response.
func (c grpcConn) poll(method string, resp proto.Message, next func() proto.Message) (err error) {
	for err == nil {
		err = c.ask(method, false, next(), resp)
	}
	return err
}

func grpcProduceRequest(a *actor, bodies [][]byte, compression pb.Compression) *pb.ProduceRequest {
	records := &pb.Records{Compression: compression}
	for _, body := range bodies {
		records.Records = append(records.Records, &pb.Record{Key: []byte(recordKey), Value: body})
	}
	return &pb.ProduceRequest{Topic: a.destination, Payload: &pb.ProduceRequest_Records{Records: records}}
}

func grpcProduce(ctx context.Context, a *actor, req *pb.ProduceRequest) error {
	_, err := pb.NewLogClient(grpcDial(ctx, a, a.leader("grpc"))).Produce(ctx, req)
	return err
}

func produce(ctx context.Context, a *actor, bodies [][]byte) error {
	return grpcProduce(ctx, a, grpcProduceRequest(a, bodies, pb.Compression_COMPRESSION_NONE))
}

// produceCompressed writes batches that are much smaller than the responses with their records.
func produceCompressed(ctx context.Context, a *actor, bodies [][]byte) error {
	return grpcProduce(ctx, a, grpcProduceRequest(a, bodies, pb.Compression_COMPRESSION_SNAPPY))
}

func grpcProduceStream(ctx context.Context, a *actor, bodies [][]byte) error {
	stream, err := pb.NewLogClient(grpcDial(ctx, a, a.leader("grpc"))).ProduceStream(ctx)
	if err != nil {
		return err
	}
	_ = stream.Send(grpcProduceRequest(a, bodies, pb.Compression_COMPRESSION_NONE)) // Recv returns the error
	resp, err := stream.Recv()
	if resp.GetError() != nil {
		return errors.New(resp.ErrorMessage)
	}
	return err
}

func grpcFetch(decode bool) func(context.Context, *actor) error {
	return func(ctx context.Context, a *actor) error {
		req := &pb.FetchRequest{Add: []*pb.FetchPartition{{Topic: a.destination, MaxBytes: askedBytes}},
			CreditBytes: 1 << 40, Decode: decode}
		return grpcDial(ctx, a, a.leader("grpc")).ask(pb.Log_Fetch_FullMethodName, true, req, &pb.FetchResponse{})
	}
}

func grpcRead(decode bool) func(context.Context, *actor) error {
	return func(ctx context.Context, a *actor) error {
		var resp pb.ReadResponse
		return grpcDial(ctx, a, a.leader("grpc")).poll(pb.Log_Read_FullMethodName, &resp, func() proto.Message {
			return &pb.ReadRequest{Topic: a.destination, Offset: resp.GetData().GetNextOffset(), MaxBytes: askedBytes,
				MaxWaitMs: 60_000, Decode: decode}
		})
	}
}

func grpcReadKey(ctx context.Context, a *actor) error {
	var resp pb.ReadKeyResponse
	return grpcDial(ctx, a, a.addr("grpc")).poll(pb.Keys_ReadKey_FullMethodName, &resp, func() proto.Message {
		return &pb.ReadKeyRequest{Topic: a.destination, Key: []byte(recordKey), FromOffset: new(resp.NextOffset),
			MaxRecords: 10_000}
	})
}

func grpcReceive(ctx context.Context, a *actor) error {
	req := &pb.ReceiveMessagesRequest{Queue: &pb.QueueRef{Queue: a.destination}, LockMs: lockMs, Credit: 1 << 20}
	return grpcDial(ctx, a, a.addr("grpc")).ask(pb.Queues_Receive_FullMethodName, true, req, &pb.ReceiveMessagesResponse{})
}

func grpcTake(ctx context.Context, a *actor) error {
	var resp pb.ReceiveMessagesResponse
	return grpcDial(ctx, a, a.addr("grpc")).poll(pb.Queues_Take_FullMethodName, &resp, func() proto.Message {
		return &pb.TakeMessagesRequest{Queue: &pb.QueueRef{Queue: a.destination}, LockMs: lockMs, MaxMessages: 1000,
			WaitMs: 60_000}
	})
}

func grpcBrowse(ctx context.Context, a *actor) error {
	var resp pb.ReceiveMessagesResponse
	req := &pb.BrowseMessagesRequest{Queue: &pb.QueueRef{Queue: a.destination}, Partition: new(int32(0)),
		MaxMessages: 1000}
	return grpcDial(ctx, a, a.addr("grpc")).poll(pb.Queues_Browse_FullMethodName, &resp, func() proto.Message {
		req.FromOffset += int64(len(resp.Messages))
		return req
	})
}
