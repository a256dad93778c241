package pubsub

import (
	"context"
	"slices"
	"time"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server/delivery"
	"github.com/flotilla-log/flotilla/broker/internal/server/grpcdoor"
)

const (
	// pullWait is how long Pull waits for the first message.
	pullWait = 20 * time.Second
	// pullMargin is how long before the client's deadline an empty Pull returns, at most.
	pullMargin = time.Second
	// pullBytes bounds the messages of one response. A larger message travels alone.
	pullBytes = 1 << 20
	// settleAtOnce is how many acknowledgements go to the queue at a time.
	settleAtOnce = 10_000
)

// source is a subscription that gives out messages.
type source struct {
	api.QueueRef
	project     string // as the client names it
	lock        time.Duration
	exactlyOnce bool
	ordered     bool
	backs       bool // a message that failed waits before it comes again
	attempts    bool // clients are told how often a message was given out
	pushed      bool // this server sends the messages to an endpoint
}

// findSource finds a subscription for somebody who receives.
func findSource(ctx context.Context, b api.Broker, name string) (source, error) {
	r, d, err := find(ctx, b, name, kindSubscription)
	switch {
	case err != nil:
		return source{}, err
	case d.Settings[detachedNote] == api.SubscriptionDeleting:
		return source{}, notFound(r)
	case d.Settings[detachedNote] == yes:
		return source{}, status.Errorf(codes.FailedPrecondition, "Subscription %s is detached from its topic.", clip(r.name))
	case d.Topic == "":
		return source{}, status.Errorf(codes.FailedPrecondition, "The topic of subscription %s was deleted.", clip(r.name))
	}
	src := sourceOf(&d)
	src.project = r.project
	return src, nil
}

func sourceOf(d *api.SubscriptionDescription) source {
	return source{
		QueueRef: api.QueueRef{Queue: d.Topic, Subscription: d.Name},
		lock:     duration(d.Settings[lockSetting], deadlineDefault*time.Second),
		ordered:  d.Settings[orderSetting] == orderByKey, exactlyOnce: d.Settings[exactlyOnceNote] == yes,
		backs: d.Settings[backoffSetting] != "", attempts: d.Settings[deadSetting] != "", pushed: d.Settings[pushNote] != "",
	}
}

// errPushed is for those who want to pull from a push subscription.
var errPushed = status.Error(codes.FailedPrecondition, "This method is not supported for this subscription type.")

func (src *source) toReceived(list []api.Delivery) []*pb.ReceivedMessage {
	out := make([]*pb.ReceivedMessage, len(list))
	for i := range list {
		out[i] = fromDelivery(&list[i])
		addDeadLetterSource(out[i].Message, &list[i], src.project)
		if src.attempts {
			out[i].DeliveryAttempt = int32(list[i].Count)
		}
	}
	return out
}

func (s *subscriber) Pull(ctx context.Context, req *pb.PullRequest) (*pb.PullResponse, error) {
	b := grpcdoor.BrokerOf(ctx)
	src, err := findSource(ctx, b, req.GetSubscription())
	if err != nil {
		return nil, err
	}
	if src.pushed {
		return nil, errPushed
	}
	if req.GetMaxMessages() <= 0 {
		return nil, invalid("Invalid max_messages: %d; it must be positive.", req.GetMaxMessages())
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.running, cancel)()
	wait := pullWait
	if deadline, ok := ctx.Deadline(); ok {
		left := time.Until(deadline)
		wait = min(wait, left-min(left/2, pullMargin))
	}
	//lint:ignore SA1019 clients still send it
	if req.GetReturnImmediately() {
		wait = 0
	}
	until := time.Now().Add(wait)
	resp, err := delivery.Consumer[*pb.PullResponse]{
		Broker: b, Memory: grpcdoor.Responses[*pb.PullResponse]{Unsent: s.unsent},
		Request: func() (api.ReceiveRequest, error) {
			return api.ReceiveRequest{QueueRef: src.QueueRef, MaxBytes: pullBytes, Fit: true, Wait: max(time.Until(until), 0),
				Max: min(int(req.GetMaxMessages()), api.MaxReceive), Lock: src.lock, Subscribed: true}, nil
		},
		Encode: func(got []api.Delivery) *pb.PullResponse {
			return &pb.PullResponse{ReceivedMessages: src.toReceived(got)}
		},
	}.Pull(ctx)
	if s.running.Err() != nil && len(resp.GetReceivedMessages()) == 0 {
		return nil, errStopping
	}
	return resp, err
}

func (s *subscriber) Acknowledge(ctx context.Context, req *pb.AcknowledgeRequest) (*emptypb.Empty, error) {
	b := grpcdoor.BrokerOf(ctx)
	src, err := findSource(ctx, b, req.GetSubscription())
	if err != nil {
		return nil, err
	}
	return &emptypb.Empty{}, s.settle(ctx, b, &src, req.GetAckIds(), accept)
}

func (s *subscriber) ModifyAckDeadline(ctx context.Context, req *pb.ModifyAckDeadlineRequest) (*emptypb.Empty, error) {
	b := grpcdoor.BrokerOf(ctx)
	src, err := findSource(ctx, b, req.GetSubscription())
	if err != nil {
		return nil, err
	}
	verdict, err := src.deadline(req.GetAckDeadlineSeconds())
	if err != nil {
		return nil, err
	}
	return &emptypb.Empty{}, s.settle(ctx, b, &src, req.GetAckIds(), verdict)
}

var accept = api.Settlement{Verb: api.SettleAccept}

// deadline is what a new acknowledgement deadline means: more time, or with 0 seconds that somebody else may have the
// message.
func (src *source) deadline(seconds int32) (api.Settlement, error) {
	switch {
	case seconds < 0 || seconds > deadlineMax:
		return accept, invalid("Invalid ack deadline given: %d seconds; it must be from 0 to %d.", seconds, deadlineMax)
	case seconds > 0:
		return api.Settlement{Verb: api.SettleExtend, Lock: time.Duration(seconds) * time.Second}, nil
	case src.backs:
		return api.Settlement{Verb: api.SettleRelease, Delay: -1}, nil
	}
	return api.Settlement{Verb: api.SettleRelease}, nil
}

// settle says the same of several deliveries. Where delivery is exactly once, the error tells of each that failed. Else
// it does not matter whether somebody else has a message by now.
func (s *subscriber) settle(ctx context.Context, b api.Broker, src *source, ids []string, v api.Settlement) error {
	if len(ids) == 0 {
		return invalid("No ack ids specified.")
	}
	v.Strict, v.InTurn = src.exactlyOnce, src.ordered
	failed := map[string]string{}
	var worst error
	for part := range slices.Chunk(ids, settleAtOnce) {
		list := make([]api.Settlement, len(part))
		for i, id := range part {
			token, err := fromAckID(id)
			if err != nil {
				return err
			}
			list[i] = v
			list[i].Token = token
		}
		outcomes, err := b.SettleMessages(ctx, src.QueueRef, list)
		if err != nil {
			return err
		}
		tenant := grpcdoor.TenantOf(ctx)
		for i, err := range outcomes {
			switch {
			case api.CodeOf(err) == api.CodeLockLost && err != nil:
				failed[part[i]] = ackLost
				s.held.Settled(ackKey{tenant, src.Subscription, part[i]}, delivery.Lost)
				continue
			case err != nil:
				failed[part[i]], worst = ackAgain, err
				continue
			}
			s.held.Settled(ackKey{tenant, src.Subscription, part[i]}, v)
		}
	}
	if src.exactlyOnce && len(failed) > 0 {
		return ackFailures(failed)
	}
	return worst
}
