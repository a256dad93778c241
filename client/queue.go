package client

import (
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Queue gives messages to workers, one by one, each to one worker at a time. It is a topic with the setting queue=true:
// CreateTopic makes one, and producers and consumers can use it like any other.
//
// Work is the way to deal with messages. Receive is for programs that want to do it by hand.
type Queue struct {
	client *Client
	ref    *pb.QueueRef
}

// Queue returns a queue. It is not looked up before it is used.
func (c *Client) Queue(name string) *Queue { return c.Subscription(name, "") }

// Subscription returns one of several subscriptions to a queue. Each gets all messages, from the oldest that is kept.
// It is there from its first use on, and messages are kept until it has settled them: see Drop.
func (c *Client) Subscription(queue, name string) *Queue {
	return &Queue{client: c, ref: &pb.QueueRef{Queue: queue, Subscription: name}}
}

// candidates are the brokers to ask. Any will do, but all others would have to ask the one that leads the queue, if one
// leads all of it.
func (q *Queue) candidates() []string {
	c := q.client
	addrs := c.candidates()
	if leader, ok := c.meta.leaderOfAll(q.ref.Queue); ok && !c.pool.doubted(leader) {
		if i := slices.Index(addrs, leader); i > 0 {
			addrs[0], addrs[i] = addrs[i], addrs[0]
		}
	}
	return addrs
}

// Message is a message that this program has received, or that Browse shows. A message that is kept after its
// handler has returned also keeps up to 8 KiB of its neighbours in memory.
type Message struct {
	Record
	// Deliveries is how often the message was given out, this time included.
	Deliveries    int
	FirstDelivery time.Time
	// LockedUntil is when others may get the message, by the broker's clock.
	LockedUntil time.Time
	// Locked says that some worker has it, and Worker who that is, for Browse; empty: that is not known.
	Locked bool
	Worker string

	queue *Queue
	token []byte
}

// Send stores messages, each once, and returns when they are on the disks of a quorum, or with the error of the first
// that failed. It sets their Topic, Partition and Offset. Messages with the same key go to the same partition. A
// Producer does the same, for programs that send much and do not want to wait.
func (q *Queue) Send(ctx context.Context, messages ...*Record) error {
	p, err := q.client.own(&q.client.messages)
	if err != nil {
		return err
	}
	for _, m := range messages {
		m.Topic = q.ref.Queue
	}
	return p.Produce(ctx, messages...)
}

// Due makes a header for messages that workers are to get later. Those who read the queue's topic see them at once.
func Due(at time.Time) Header { return Header(record.Due(at)) }

// Expires makes a header for messages that nobody needs from then on. They go to the queue's dead-letter topic.
func Expires(at time.Time) Header { return Header(record.Expires(at)) }

// Priority makes a header for messages that go before others, or after them: 0 to 31, and 4 is that of messages without
// the header. It counts in queues with the setting queue.priorities=true.
func Priority(n int) Header { return Header(record.Priority(n)) }

// Receive takes up to so many messages (1 to 1000). It waits for the first one until ctx ends, or, with a context
// without an end, for ever. For the time of the lock nobody else gets them (0: as the queue's setting queue.lock.ms
// says).
func (q *Queue) Receive(ctx context.Context, most int, lock time.Duration) ([]*Message, error) {
	for {
		messages, err := q.take(ctx, most, lock, min(takeWait, q.client.cfg.requestTimeout/6))
		if err != nil || len(messages) > 0 {
			return messages, err
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
}

// takeWait is how long a broker waits for messages in one call, at most. It is less than callOne gives a broker.
const takeWait = 5 * time.Second

func (q *Queue) take(ctx context.Context, most int, lock, wait time.Duration) ([]*Message, error) {
	req := &pb.TakeMessagesRequest{Queue: q.ref, MaxMessages: int32(most), LockMs: lock.Milliseconds(),
		WaitMs: wait.Milliseconds()}
	// so that the broker ends the wait, and not the caller while messages are on their way
	if deadline, ok := ctx.Deadline(); ok {
		req.WaitMs = max(min(req.WaitMs, time.Until(deadline).Milliseconds()-100), 0)
	}
	var resp *pb.ReceiveMessagesResponse
	err := q.client.callOneOf(ctx, "Receive", q.candidates, func(ctx context.Context, cn *conn) (err error) {
		resp, err = cn.queues.Take(ctx, req)
		return err
	})
	return q.messagesFrom(resp), err
}

func (q *Queue) messagesFrom(resp *pb.ReceiveMessagesResponse) []*Message {
	out := make([]*Message, len(resp.GetMessages()))
	for i, m := range resp.GetMessages() {
		r := m.GetRecord()
		out[i] = &Message{
			Record: Record{
				Topic: q.ref.Queue, Partition: m.GetPartition(), Offset: r.GetOffset(), Timestamp: timeFrom(r.GetTimestampMs()),
				Key: r.GetKey(), Value: r.GetValue(),
			},
			Deliveries: int(m.GetDeliveries()), FirstDelivery: timeFrom(m.GetFirstDeliveryMs()),
			LockedUntil: timeFrom(m.GetLockedUntilMs()),
			Locked:      m.GetLocked(), Worker: m.GetWorker(), queue: q, token: m.GetToken(),
		}
		for _, h := range r.GetHeaders() {
			out[i].Headers = append(out[i].Headers, Header{Key: h.GetKey(), Value: h.Value})
		}
	}
	return out
}

// Accept says that the work is done: nobody gets the message again. CodeLockLost says that somebody else has it.
func (m *Message) Accept(ctx context.Context) error { return m.say(ctx, accept()) }

// Release lets others have the message after a delay.
func (m *Message) Release(ctx context.Context, delay time.Duration) error {
	return m.say(ctx, release(delay))
}

// Return gives back a message on which no work was begun. The delivery does not count towards the queue's limit.
func (m *Message) Return(ctx context.Context) error { return m.say(ctx, unseen()) }

// Retry is Release with a delay that grows with each delivery, as the queue's backoff settings say.
func (m *Message) Retry(ctx context.Context) error { return m.say(ctx, release(-1)) }

// Reject says that nobody can do it: the message goes to the queue's dead-letter topic, with the reason.
func (m *Message) Reject(ctx context.Context, reason string) error { return m.say(ctx, reject(reason)) }

// Extend keeps the message for so long from now on.
func (m *Message) Extend(ctx context.Context, lock time.Duration) error {
	return m.say(ctx, extend(lock))
}

func (m *Message) say(ctx context.Context, s *pb.Settlement) error {
	if m.queue == nil || len(m.token) == 0 {
		return &Error{Op: "Settle", Code: CodeInvalidRequest, Message: "the message was not received from a queue",
			Partition: -1}
	}
	s.Token = m.token
	return m.queue.client.settler.do(ctx, m.queue, s)
}

// accepted is shared by all settlements that accept.
var accepted = &pb.Settlement_Accept_{Accept: &pb.Settlement_Accept{}}

func accept() *pb.Settlement { return &pb.Settlement{Verb: accepted} }

// release without a delay below 0 waits as the queue's settings say.
func release(delay time.Duration) *pb.Settlement {
	r := &pb.Settlement_Release{}
	if delay >= 0 {
		ms := delay.Milliseconds()
		r.DelayMs = &ms
	}
	return &pb.Settlement{Verb: &pb.Settlement_Release_{Release: r}}
}

func unseen() *pb.Settlement {
	return &pb.Settlement{Verb: &pb.Settlement_Release_{Release: &pb.Settlement_Release{Unseen: true}}}
}

func reject(reason string) *pb.Settlement {
	reason = strings.ToValidUTF8(reason, "\uFFFD") // else the call cannot be sent
	return &pb.Settlement{Verb: &pb.Settlement_Reject_{Reject: &pb.Settlement_Reject{Reason: reason}}}
}

func extend(lock time.Duration) *pb.Settlement {
	return &pb.Settlement{Verb: &pb.Settlement_Extend_{Extend: &pb.Settlement_Extend{LockMs: lock.Milliseconds()}}}
}

// QueueCounts say how much there is in a queue.
type QueueCounts struct {
	Ready   int64 `json:"ready"`   // could be received now
	Locked  int64 `json:"locked"`  // workers have them
	Waiting int64 `json:"waiting"` // released, for another try, or not due yet
	Dead    int64 `json:"dead"`    // given out too often, and on their way to the dead-letter topic
	// Oldest is the timestamp of the oldest message that is not settled; zero: there is none.
	Oldest time.Time `json:"oldest,omitzero"`
}

// Count counts messages. It is cheap enough to be asked every few seconds.
func (q *Queue) Count(ctx context.Context) (QueueCounts, error) {
	var r *pb.CountMessagesResponse
	err := q.client.callAny(ctx, "Count", func(ctx context.Context, cn *conn) (err error) {
		r, err = cn.queues.Count(ctx, &pb.CountMessagesRequest{Queue: q.ref})
		return err
	})
	out := QueueCounts{Ready: r.GetReady(), Locked: r.GetLocked(), Waiting: r.GetWaiting(), Dead: r.GetDead()}
	if r.GetOldestMs() != 0 {
		out.Oldest = time.UnixMilli(r.GetOldestMs())
	}
	return out, err
}

// Browse shows up to so many messages of each partition that are not settled, without taking them.
func (q *Queue) Browse(ctx context.Context, most int) ([]*Message, error) {
	var resp *pb.ReceiveMessagesResponse
	err := q.client.callAny(ctx, "Browse", func(ctx context.Context, cn *conn) (err error) {
		resp, err = cn.queues.Browse(ctx, &pb.BrowseMessagesRequest{Queue: q.ref, MaxMessages: int32(most)})
		return err
	})
	return q.messagesFrom(resp), err
}

// Alter changes the settings that begin with "queue.", such as queue.filter. A subscription goes by its topic's where
// it has none of its own. Its own are the same in all queues that it is a subscription of.
func (q *Queue) Alter(ctx context.Context, set map[string]string, unset ...string) error {
	if q.ref.Subscription == "" {
		_, err := q.client.Admin().AlterTopic(ctx, q.ref.Queue, set, unset)
		return err
	}
	return q.client.callAny(ctx, "AlterSubscription", func(ctx context.Context, cn *conn) error {
		_, err := cn.queues.AlterSubscription(ctx, &pb.AlterSubscriptionRequest{Subscription: q.ref.Subscription, Set: set,
			Unset: unset})
		return err
	})
}

// Subscribe is Alter for a subscription, and also makes it begin with the queue's oldest message unless it has begun
// already. From then on it is listed and retains messages. If it cannot begin now, for example because the caller may
// not read the queue, notBegun says why, and it begins with its first receive.
func (q *Queue) Subscribe(ctx context.Context, set map[string]string, unset ...string) (notBegun string, err error) {
	req := &pb.AlterSubscriptionRequest{Subscription: q.ref.Subscription, Set: set, Unset: unset, BeginIn: q.ref.Queue}
	err = q.client.callAny(ctx, "AlterSubscription", func(ctx context.Context, cn *conn) error {
		resp, err := cn.queues.AlterSubscription(ctx, req)
		notBegun = resp.GetNotBegun()
		return err
	})
	return notBegun, err
}

// SubscriptionQueueSpec describes a subscription that is a queue.
type SubscriptionQueueSpec struct {
	// Latest makes a new subscription begin at the end of its topic, instead of with the oldest record.
	Latest bool
	// Set and Unset change the settings, as in Alter.
	Set   map[string]string
	Unset []string
}

// CreateAsQueue makes the name of a subscription a queue for AMQP, STOMP, JMS and SQS. Its topic need not be a queue,
// and may have any number of partitions. If that queue exists, only its settings change. Drop removes it.
// CodeTopicAlreadyExists: a topic, or a queue on another topic, has the name.
func (q *Queue) CreateAsQueue(ctx context.Context, spec SubscriptionQueueSpec) error {
	req := &pb.CreateSubscriptionQueueRequest{Queue: q.ref, Latest: spec.Latest, Set: spec.Set, Unset: spec.Unset}
	return q.client.callAny(ctx, "CreateSubscriptionQueue", func(ctx context.Context, cn *conn) error {
		_, err := pb.NewQueueManagementClient(cn.cc).CreateSubscriptionQueue(ctx, req)
		return err
	})
}

// Subscriptions names the subscriptions that have begun in the queue or are in its subscriptions.only, in order. It
// keeps what any of them has not settled, so one that nobody uses any more has to go.
func (q *Queue) Subscriptions(ctx context.Context) ([]string, error) {
	var r *pb.ListSubscribersResponse
	err := q.client.callAny(ctx, "ListSubscribers", func(ctx context.Context, cn *conn) (err error) {
		r, err = cn.queues.ListSubscribers(ctx, &pb.ListSubscribersRequest{Queue: q.ref.Queue})
		return err
	})
	return r.GetSubscriptions(), err
}

// Drop removes a subscription, if it is there. The queue itself is deleted with its topic. Drop does not
// repeat an attempt that got no answer: ErrOutcomeUnknown.
func (q *Queue) Drop(ctx context.Context) error {
	return q.client.callOnce(ctx, "DropSubscription", func(ctx context.Context, cn *conn, once grpc.CallOption) error {
		_, err := cn.queues.DropSubscription(ctx, &pb.DropSubscriptionRequest{Queue: q.ref}, once)
		return err
	})
}

// The headers of dead letters begin so. DeadLetterQueue says where a message comes from, and DeadLetterReason why it is
// dead.
const (
	deadLetterHeaders = "flotilla-dead-"
	DeadLetterQueue   = deadLetterHeaders + "queue"
	DeadLetterReason  = deadLetterHeaders + "reason"
)

// giveBack lets others have messages that nobody has looked at. Those that are settled stay so.
func (q *Queue) giveBack(messages []*Message) error {
	ctx, cancel := context.WithTimeout(context.Background(), q.client.cfg.requestTimeout)
	defer cancel()
	list := make([]*pb.Settlement, len(messages))
	for i, m := range messages {
		list[i] = unseen()
		list[i].Token = m.token
	}
	_, err := q.say(ctx, list)
	return err
}

// say settles messages. The errors are in the order of the list.
func (q *Queue) say(ctx context.Context, list []*pb.Settlement) ([]error, error) {
	var resp *pb.SettleMessagesResponse
	err := q.client.callOneOf(ctx, "Settle", q.candidates, func(ctx context.Context, cn *conn) (err error) {
		req := &pb.SettleMessagesRequest{Queue: q.ref, Settlements: list}
		resp, err = cn.queues.Settle(ctx, req, q.codecOptions()...)
		return err
	})
	if err != nil {
		return nil, err
	}
	out := make([]error, len(list))
	for i, o := range resp.GetOutcomes() {
		if d := o.GetError(); d != nil && i < len(out) {
			out[i] = fromDetail("Settle", d, o.GetErrorMessage(), nil)
		}
	}
	return out, nil
}
