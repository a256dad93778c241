package grpcapi

import (
	"context"
	"errors"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/server/delivery"
	"github.com/flotilla-log/flotilla/broker/internal/server/grpcdoor"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/proto/record"
)

type queuesService struct {
	pb.UnimplementedQueuesServer
	stopping context.Context
	unsent   *grpcdoor.Unsent
}

const (
	// receiveWait is how long a stream waits for messages before it looks whether its client is still there.
	receiveWait = 30 * time.Second
	// firstReceive bounds the first messages of a stream, so that its worker begins while the others are being taken.
	firstReceive = 16
)

func fromQueueRef(q *pb.QueueRef) api.QueueRef {
	return api.QueueRef{Queue: q.GetQueue(), Subscription: q.GetSubscription()}
}

func fromMs(ms int64) time.Duration {
	const most = int64(365 * 24 * time.Hour / time.Millisecond) // more is refused anyway, and does not overflow
	return time.Duration(min(max(ms, -1), most)) * time.Millisecond
}

func (s *queuesService) Send(ctx context.Context, req *pb.SendMessagesRequest) (*pb.SendMessagesResponse, error) {
	messages := make([]api.Message, len(req.GetMessages()))
	for i, m := range req.GetMessages() {
		r := fromRecord(m, time.Time{})
		messages[i] = api.Message{Key: r.Key, Value: r.Value, Headers: r.Headers}
	}
	sent, err := brokerOf(ctx).SendMessages(ctx, req.GetQueue(), messages)
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.SendMessagesResponse{Messages: make([]*pb.SentMessage, len(sent))}
	for i, m := range sent {
		resp.Messages[i] = &pb.SentMessage{Partition: m.Partition, Offset: int64(m.Offset)}
		if m.Err != nil {
			e := asError(m.Err)
			resp.Messages[i].Error, resp.Messages[i].ErrorMessage = toDetail(e), clip(e.Message)
		}
	}
	return resp, nil
}

func (s *queuesService) Take(ctx context.Context, req *pb.TakeMessagesRequest) (*pb.ReceiveMessagesResponse, error) {
	ctx, cancel := joinStop(ctx, s.stopping)
	defer cancel()
	resp, err := consumerOf(ctx, s.unsent, toMessages, &api.ReceiveRequest{
		QueueRef: fromQueueRef(req.GetQueue()), Max: int(req.GetMaxMessages()), Lock: fromMs(req.GetLockMs()),
		Wait: min(fromMs(req.GetWaitMs()), maxFetchWait),
	}).Pull(ctx)
	return resp, toStatus(s.orStopping(err))
}

// consumerOf receives for the caller, with the current value of req.
func consumerOf[R any](
	ctx context.Context, unsent *grpcdoor.Unsent, encode func([]api.Delivery) R, req *api.ReceiveRequest,
) delivery.Consumer[R] {
	return delivery.Consumer[R]{
		Broker: brokerOf(ctx), Memory: grpcdoor.Responses[R]{Unsent: unsent},
		Request: func() (api.ReceiveRequest, error) { return *req, nil }, Encode: encode,
	}
}

// orStopping says that the broker stops, if that is why a call has ended.
func (s *queuesService) orStopping(err error) error {
	if err != nil && s.stopping.Err() != nil {
		return errShuttingDown
	}
	return err
}

type receiveServer = grpc.BidiStreamingServer[pb.ReceiveMessagesRequest, pb.ReceiveMessagesResponse]

var errReceiverClosed = errors.New("the client has closed its side of the stream")

// Receive takes messages on the handler's goroutine. Another one reads the client's requests, and interrupts the wait
// for messages when the client wants no more.
func (s *queuesService) Receive(stream receiveServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	if first.GetQueue().GetQueue() == "" {
		return toStatus(invalid("the first request must name the queue"))
	}
	ctx, cancel := joinStop(stream.Context(), s.stopping)
	defer cancel()
	ctx, drain := context.WithCancelCause(ctx)
	defer drain(nil)
	credit := delivery.NewGrants()
	credit.Grant(int(first.GetCredit()))
	go func() {
		for {
			req, err := stream.Recv()
			if err != nil {
				drain(errReceiverClosed)
				return
			}
			credit.Grant(int(req.GetCredit()))
		}
	}()
	req := api.ReceiveRequest{QueueRef: fromQueueRef(first.GetQueue()), Lock: fromMs(first.GetLockMs()), Wait: receiveWait,
		Max: firstReceive, OneOfKey: true}
	err = consumerOf(ctx, s.unsent, encodeMessages, &req).Push(ctx, credit, func(resp *grpcdoor.Encoded) error {
		req.Max = api.MaxReceive
		return stream.SendMsg(resp)
	})
	if errors.Is(context.Cause(ctx), errReceiverClosed) {
		return nil
	}
	return toStatus(s.orStopping(err))
}

func toMessages(list []api.Delivery) *pb.ReceiveMessagesResponse {
	resp := &pb.ReceiveMessagesResponse{Messages: make([]*pb.Message, len(list))}
	messages := make([]pb.Message, len(list))
	for i := range list {
		d := &list[i]
		resp.Messages[i] = &messages[i]
		messages[i] = pb.Message{
			Token: d.Token, Partition: d.Partition, Record: toRecord(d.Record), Deliveries: int32(d.Count), Locked: d.Locked,
			FirstDeliveryMs: unixMs(d.First), LockedUntilMs: unixMs(d.Until),
			Worker: d.Worker,
		}
	}
	return resp
}

func unixMs(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

func (s *queuesService) Settle(ctx context.Context, req *pb.SettleMessagesRequest) (*pb.SettleMessagesResponse, error) {
	list := make([]api.Settlement, len(req.GetSettlements()))
	for i, m := range req.GetSettlements() {
		list[i] = fromSettlement(m)
	}
	outcomes, err := brokerOf(ctx).SettleMessages(ctx, fromQueueRef(req.GetQueue()), list)
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.SettleMessagesResponse{Outcomes: make([]*pb.SettleOutcome, len(outcomes))}
	success := &pb.SettleOutcome{}
	for i, err := range outcomes {
		resp.Outcomes[i] = success
		if err != nil {
			e := asError(err)
			resp.Outcomes[i] = &pb.SettleOutcome{Error: toDetail(e), ErrorMessage: clip(e.Message)}
		}
	}
	return resp, nil
}

// fromSettlement leaves it to the broker to refuse what makes no sense.
func fromSettlement(m *pb.Settlement) api.Settlement {
	out := api.Settlement{Token: m.GetToken(), Strict: m.GetStrict()}
	switch v := m.GetVerb().(type) {
	case *pb.Settlement_Accept_:
		out.Verb = api.SettleAccept
	case *pb.Settlement_Release_:
		out.Verb, out.Delay = api.SettleRelease, -1
		if v.Release.DelayMs != nil {
			out.Delay = fromMs(max(v.Release.GetDelayMs(), 0))
		}
		if v.Release.GetUnseen() {
			out.Verb = api.SettleReturn
		}
	case *pb.Settlement_Reject_:
		out.Verb, out.Reason = api.SettleReject, clip(v.Reject.GetReason())
	case *pb.Settlement_Extend_:
		out.Verb, out.Lock = api.SettleExtend, fromMs(v.Extend.GetLockMs())
	}
	return out
}

func (s *queuesService) Count(ctx context.Context, req *pb.CountMessagesRequest) (*pb.CountMessagesResponse, error) {
	c, err := brokerOf(ctx).CountMessages(ctx, fromQueueRef(req.GetQueue()))
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.CountMessagesResponse{Ready: c.Ready, Locked: c.Locked, Waiting: c.Waiting + c.Later, Dead: c.Dead,
		OldestMs: unixMs(c.Oldest)}, nil
}

func (s *queuesService) Browse(
	ctx context.Context, req *pb.BrowseMessagesRequest,
) (*pb.ReceiveMessagesResponse, error) {
	browse := api.BrowseRequest{
		QueueRef: fromQueueRef(req.GetQueue()), Partition: -1, From: record.Offset(req.GetFromOffset()),
		Max: int(req.GetMaxMessages()),
	}
	if req.Partition != nil {
		browse.Partition = req.GetPartition()
	}
	messages, err := brokerOf(ctx).BrowseMessages(ctx, browse)
	if err != nil {
		return nil, toStatus(err)
	}
	return toMessages(messages), nil
}

func (s *queuesService) Purge(ctx context.Context, req *pb.PurgeQueueRequest) (*pb.PurgeQueueResponse, error) {
	if err := ops.Purge(ctx, brokerOf(ctx), fromQueueRef(req.GetQueue()), req.GetPurgeId()); err != nil {
		return nil, toStatus(err)
	}
	return &pb.PurgeQueueResponse{}, nil
}

func (s *queuesService) ListSubscribers(
	ctx context.Context, req *pb.ListSubscribersRequest,
) (*pb.ListSubscribersResponse, error) {
	names, err := brokerOf(ctx).ListSubscribers(ctx, req.GetQueue())
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.ListSubscribersResponse{Subscriptions: names}, nil
}

func (s *queuesService) DropSubscription(
	ctx context.Context, req *pb.DropSubscriptionRequest,
) (*pb.DropSubscriptionResponse, error) {
	if err := brokerOf(ctx).DropSubscription(ctx, fromQueueRef(req.GetQueue())); err != nil {
		return nil, toStatus(err)
	}
	return &pb.DropSubscriptionResponse{}, nil
}

func (s *queuesService) AlterSubscription(
	ctx context.Context, req *pb.AlterSubscriptionRequest,
) (*pb.AlterSubscriptionResponse, error) {
	if req.GetSubscription() == "" {
		return nil, toStatus(invalid("a subscription name is required; to configure the queue itself, alter its topic"))
	}
	err := brokerOf(ctx).AlterGroup(ctx, api.AlterGroupRequest{Group: req.GetSubscription(), Set: req.GetSet(),
		Unset: req.GetUnset()})
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.AlterSubscriptionResponse{}
	if req.GetBeginIn() == "" {
		return resp, nil
	}
	err = beginSubscription(ctx, api.QueueRef{Queue: req.GetBeginIn(), Subscription: req.GetSubscription()})
	if err != nil {
		resp.NotBegun = strings.ToValidUTF8(err.Error(), "\uFFFD")
	}
	return resp, nil
}

// beginSubscription refuses a topic that is no queue. There the name may be that of a share group, whose start
// share.auto.offset.reset decides.
func beginSubscription(ctx context.Context, ref api.QueueRef) error {
	b := brokerOf(ctx)
	if _, err := b.DescribeQueue(ctx, ref.Queue); err != nil {
		return err
	}
	return b.SeekQueue(ctx, ref, api.QueuePosition{Kind: api.PositionEarliest, Begin: true})
}
