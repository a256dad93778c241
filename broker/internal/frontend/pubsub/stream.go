package pubsub

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server/delivery"
	"github.com/flotilla-log/flotilla/broker/internal/server/grpcdoor"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// streamWait is how long a stream waits for messages before it looks again whether its subscription is as it was.
const streamWait = 10 * time.Second

// ackKey names a message that was sent on a stream.
type ackKey struct {
	tenant              tenancy.Key
	subscription, ackID string
}

// held finds the stream of a message, because most clients acknowledge by separate calls.
type held = delivery.Index[ackKey]

func newHeld() *held { return delivery.NewIndex[ackKey]() }

// pullStream is one StreamingPull. One goroutine sends messages, and another one reads what the client says.
type pullStream struct {
	s      *subscriber
	b      api.Broker
	tenant tenancy.Key
	stream pb.Subscriber_StreamingPullServer
	name   string // the subscription, as the client has it
	src    source // as of the last receive; only the sending goroutine uses it
	pings  bool   // the client wants answers to empty requests

	sentLarge bool // only the sending goroutine uses it

	sending sync.Mutex // for stream.Send

	mu   sync.Mutex
	lock time.Duration // of messages that are sent from now on
}

func (s *subscriber) StreamingPull(stream pb.Subscriber_StreamingPullServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	p := &pullStream{
		s: s, b: grpcdoor.BrokerOf(stream.Context()), stream: stream, name: first.GetSubscription(),
		pings: first.GetProtocolVersion() >= 1, tenant: grpcdoor.TenantOf(stream.Context()),
	}
	if err := p.setLock(first.GetStreamAckDeadlineSeconds()); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	defer context.AfterFunc(s.running, func() { cancel(errStopping) })()
	// Reading ends when this function has returned, as the stream ends then.
	s.begun(func() {
		if err := s.recovery.Run(ctx, "StreamingPull requests", func() { cancel(p.read(ctx, first)) }); err != nil {
			cancel(err)
		}
	})
	window := delivery.NewWindow(delivery.WindowOptions[ackKey]{
		Key: func(d *api.Delivery) ackKey { return ackKey{p.tenant, p.src.Subscription, toAckID(d.Token)} }, Index: s.held,
		MaxMessages: int(first.GetMaxOutstandingMessages()), MaxBytes: int(first.GetMaxOutstandingBytes()), Leaders: p.b,
	})
	defer window.Close() // after a panic
	err = delivery.Consumer[*pb.StreamingPullResponse]{
		Broker: p.b, Memory: grpcdoor.Responses[*pb.StreamingPullResponse]{Unsent: s.unsent},
		Request: func() (api.ReceiveRequest, error) { return p.request(ctx) }, Encode: p.encode,
	}.Push(ctx, window, func(resp *pb.StreamingPullResponse) error {
		sent := resp.GetReceivedMessages()
		var alone string // the acknowledgement ID of a single message
		if len(sent) == 1 {
			alone = sent[0].GetAckId()
		}
		err := p.answer(resp)
		if err == nil && alone != "" {
			p.awaitLarge(ctx, window, alone)
		}
		return err
	})
	// A message whose deadline was extended has arrived, and the client can still acknowledge it.
	unheard := slices.DeleteFunc(window.Close(), func(m delivery.Unsettled) bool { return m.Renewed || isLarge(m) })
	if len(unheard) > 0 {
		s.begun(func() { _ = s.recovery.Run(ctx, "StreamingPull end", func() { p.giveBack(unheard) }) })
	}
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	if errors.Is(err, io.EOF) { // the client has said that it is done
		return nil
	}
	return toStatus(err)
}

func (p *pullStream) setLock(seconds int32) error {
	if seconds < deadlineMin || seconds > deadlineMax {
		return invalid("Invalid stream_ack_deadline_seconds: %d; it must be from %d to %d.", seconds, deadlineMin,
			deadlineMax)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lock = time.Duration(seconds) * time.Second
	return nil
}

// read does what the client says, until the stream ends.
func (p *pullStream) read(ctx context.Context, req *pb.StreamingPullRequest) error {
	for {
		if err := p.hear(ctx, req); err != nil {
			return err
		}
		var err error
		if req, err = p.stream.Recv(); err != nil {
			return err
		}
		if req.GetSubscription() != "" || req.GetMaxOutstandingMessages() != 0 || req.GetMaxOutstandingBytes() != 0 ||
			req.GetProtocolVersion() != 0 {
			return invalid("The subscription, the flow control settings and the protocol version can only be set by the " +
				"first request of a stream.")
		}
		if req.GetStreamAckDeadlineSeconds() != 0 {
			if err := p.setLock(req.GetStreamAckDeadlineSeconds()); err != nil {
				return err
			}
		}
		if p.pings && len(req.GetAckIds()) == 0 && len(req.GetModifyDeadlineAckIds()) == 0 {
			if err := p.answerPing(ctx); err != nil {
				return err
			}
		}
	}
}

// answerPing tells the subscription's properties. Google's Go client takes an answer without them to mean that
// exactly-once delivery and order are off.
func (p *pullStream) answerPing(ctx context.Context) error {
	src, err := findSource(ctx, p.b, p.name)
	if err != nil {
		return err
	}
	return p.answer(&pb.StreamingPullResponse{SubscriptionProperties: src.properties()})
}

// hear settles what a request names. Most clients do that by calls instead.
func (p *pullStream) hear(ctx context.Context, req *pb.StreamingPullRequest) error {
	ids, seconds := req.GetModifyDeadlineAckIds(), req.GetModifyDeadlineSeconds()
	if len(ids) != len(seconds) {
		return invalid("There are %d modify_deadline_ack_ids and %d modify_deadline_seconds.", len(ids), len(seconds))
	}
	if len(ids) == 0 && len(req.GetAckIds()) == 0 {
		return nil
	}
	src, err := findSource(ctx, p.b, p.name)
	if err != nil {
		return err
	}
	var acks, deadlines confirmation
	if len(req.GetAckIds()) > 0 {
		err = acks.add(req.GetAckIds(), p.s.settle(ctx, p.b, &src, req.GetAckIds(), accept))
	}
	by := map[int32][]string{}
	for i, id := range ids {
		by[seconds[i]] = append(by[seconds[i]], id)
	}
	for seconds, ids := range by {
		v, e := src.deadline(seconds)
		if e == nil {
			e = deadlines.add(ids, p.s.settle(ctx, p.b, &src, ids, v))
		}
		if err == nil { // one is enough to end the stream, and there may be as many as a request has numbers
			err = e
		}
	}
	if err != nil || !src.exactlyOnce {
		return err
	}
	return p.answer(&pb.StreamingPullResponse{
		SubscriptionProperties: src.properties(),
		AcknowledgeConfirmation: &pb.StreamingPullResponse_AcknowledgeConfirmation{
			AckIds: acks.done, InvalidAckIds: acks.lost, TemporaryFailedAckIds: acks.again,
		},
		ModifyAckDeadlineConfirmation: &pb.StreamingPullResponse_ModifyAckDeadlineConfirmation{
			AckIds: deadlines.done, InvalidAckIds: deadlines.lost, TemporaryFailedAckIds: deadlines.again,
		},
	})
}

// confirmation is what became of acknowledgement IDs. Clients are told where delivery is exactly once.
type confirmation struct{ done, lost, again []string }

// add sorts IDs by what settle has returned for them. It returns an error that is not about single IDs.
func (c *confirmation) add(ids []string, err error) error {
	failed := failedAcks(err)
	if err != nil && failed == nil {
		return err
	}
	for _, id := range ids {
		switch failed[id] {
		case ackLost:
			c.lost = append(c.lost, id)
		case ackAgain:
			c.again = append(c.again, id)
		default:
			c.done = append(c.done, id)
		}
	}
	return nil
}

func (src *source) properties() *pb.StreamingPullResponse_SubscriptionProperties {
	return &pb.StreamingPullResponse_SubscriptionProperties{
		ExactlyOnceDeliveryEnabled: src.exactlyOnce, MessageOrderingEnabled: src.ordered,
	}
}

func (p *pullStream) answer(resp *pb.StreamingPullResponse) error {
	p.sending.Lock()
	defer p.sending.Unlock()
	return p.stream.Send(resp)
}

// request looks the subscription up again, and returns the next receive.
func (p *pullStream) request(ctx context.Context) (req api.ReceiveRequest, err error) {
	if p.src, err = findSource(ctx, p.b, p.name); err != nil {
		return req, err
	}
	if p.src.pushed {
		return req, errPushed
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return api.ReceiveRequest{QueueRef: p.src.QueueRef, Max: api.MaxReceive, MaxBytes: pullBytes, Wait: streamWait,
		Lock: p.lock, Subscribed: true, Fit: true}, nil
}

func (p *pullStream) encode(got []api.Delivery) *pb.StreamingPullResponse {
	return &pb.StreamingPullResponse{ReceivedMessages: p.src.toReceived(got), SubscriptionProperties: p.src.properties()}
}

// giveBack lets others have messages that may not have arrived. But the client may also be at work on them, so the
// delivery counts. The messages wait for their deadlines where a second delivery does harm: it would break exactly-once
// delivery or the order, or bring a dead letter nearer.
func (p *pullStream) giveBack(messages []delivery.Unsettled) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(p.stream.Context()), deadlineMin*time.Second)
	defer cancel()
	defer context.AfterFunc(p.s.running, cancel)()
	src, err := findSource(ctx, p.b, p.name)
	if err != nil || src.exactlyOnce || src.ordered || src.attempts {
		return
	}
	delivery.Requeue(ctx, p.b, src.QueueRef, delivery.Unanswered(ctx, p.b, src.QueueRef, messages))
}
