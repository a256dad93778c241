package pubsub

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/grpcdoor"
	"github.com/flotilla-log/flotilla/broker/internal/panics"
)

// streamWait is how long a stream waits for messages before it looks again whether its subscription is as it was.
const streamWait = 10 * time.Second

// pullStream is one StreamingPull. One goroutine sends messages, and another one reads what the client says.
type pullStream struct {
	s      *subscriber
	b      api.Broker
	stream pb.Subscriber_StreamingPullServer
	name   string // the subscription, as the client has it
	window *window
	pings  bool // the client wants answers to empty requests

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
		window: newWindow(first.GetMaxOutstandingMessages(), first.GetMaxOutstandingBytes()),
		pings:  first.GetProtocolVersion() >= 1,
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
	panics.Cleanup(func() { err = p.send(ctx) }, func() { s.held.close(p.window) })
	if unheard := s.held.close(p.window); len(unheard) > 0 {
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

// send sends messages for as long as the client has room for them.
func (p *pullStream) send(ctx context.Context) error {
	for ctx.Err() == nil {
		src, err := findSource(ctx, p.b, p.name)
		if err != nil {
			return err
		}
		if src.pushed {
			return errPushed
		}
		most, bytes, next := p.s.held.room(p.window, time.Now())
		if most == 0 {
			p.awaitRoom(ctx, next)
			continue
		}
		if !frontend.Pause(ctx, p.b.Throttled(api.UsesFetch)) {
			break
		}
		p.mu.Lock()
		lock := p.lock
		p.mu.Unlock()
		got, err := p.b.ReceiveMessages(ctx, api.ReceiveRequest{QueueRef: src.QueueRef, Max: most, MaxBytes: bytes,
			Wait: streamWait, Lock: lock, Subscribed: true})
		if err != nil {
			return err
		}
		if len(got) == 0 {
			continue
		}
		resp := &pb.StreamingPullResponse{
			ReceivedMessages:       src.toReceived(got),
			SubscriptionProperties: src.properties(),
		}
		if ok, err := p.s.count(ctx, p.b, &src, resp, got); err != nil {
			return err
		} else if !ok {
			continue
		}
		p.s.held.add(p.window, src.Subscription, got)
		if err := p.answer(resp); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (p *pullStream) awaitRoom(ctx context.Context, next time.Time) {
	timer := time.NewTimer(time.Until(next))
	defer timer.Stop()
	select {
	case <-p.window.freed:
	case <-timer.C:
	case <-ctx.Done():
	}
}

// giveBack lets others have messages that may not have arrived. But the client may also be at work on them, and have
// extended their deadlines at another broker. So the delivery counts. And the messages wait for their deadlines where a
// second delivery does harm: it would break exactly-once delivery or the order, or bring a dead letter nearer.
func (p *pullStream) giveBack(tokens []api.MessageToken) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(p.stream.Context()), deadlineMin*time.Second)
	defer cancel()
	defer context.AfterFunc(p.s.running, cancel)()
	src, err := findSource(ctx, p.b, p.name)
	if err != nil || src.exactlyOnce || src.ordered || src.attempts {
		return
	}
	list := make([]api.Settlement, len(tokens))
	for i, t := range tokens {
		list[i] = api.Settlement{Token: t, Verb: api.SettleRelease, Strict: true}
	}
	_, _ = p.b.SettleMessages(ctx, src.QueueRef, list) // else their locks end by themselves
}
