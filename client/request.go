package client

import (
	"context"
	crand "crypto/rand"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// The headers of a request. Its reply is a record in the partition ReplyPartition (a decimal number) of the topic
// ReplyTo, with the same CorrelationID, so that workers in any language, and Kafka's clients, can reply, too.
const (
	ReplyTo        = "flotilla-reply-to"
	ReplyPartition = "flotilla-reply-partition"
	CorrelationID  = "flotilla-correlation-id"
)

// Requester sends requests to queues, and receives what their workers reply. Any number of goroutines may use it, and
// any number of requesters may share a topic for replies.
//
// A request is kept and given to workers as every message is. The reply reaches the requester that asked, and is of no
// use to anybody once that is gone.
type Requester struct {
	client   *Client
	replies  *Consumer
	to       TopicPartition // which replies reads
	name     string         // tells the correlation IDs of this requester from those of others
	stop     context.CancelFunc
	received chan struct{} // closed when nothing receives replies any more

	mu      sync.Mutex
	last    uint64
	waiting map[string]chan *Record // by correlation ID
	err     error
}

// NewRequester begins to receive replies from a topic. If there is no such topic, it creates one that keeps replies for
// ten minutes, and does not wait for disks.
func (c *Client) NewRequester(ctx context.Context, replies string) (*Requester, error) {
	// The brokers' default may be compaction, which would refuse replies: they have no keys.
	spec := TopicSpec{Name: replies,
		Settings: map[string]string{"flush": "os", "retention.ms": "600000", "cleanup.policy": "delete"}}
	topic, err := c.Admin().DescribeTopic(ctx, replies)
	if errors.Is(err, CodeUnknownTopicOrPartition) {
		if topic, err = c.Admin().CreateTopic(ctx, spec); errors.Is(err, CodeTopicAlreadyExists) {
			topic, err = c.Admin().DescribeTopic(ctx, replies)
		}
	}
	if err != nil {
		return nil, err
	}
	tp := TopicPartition{Topic: replies, Partition: rand.Int32N(int32(len(topic.Partitions)))}
	r := &Requester{client: c, to: tp, name: crand.Text(), received: make(chan struct{}),
		waiting: map[string]chan *Record{}}
	end := c.Admin().ListOffsets(ctx, map[TopicPartition]Position{tp: Latest()})[tp]
	if end.Err != nil {
		return nil, end.Err
	}
	if r.replies, err = c.NewConsumer(WithReset(Latest())); err != nil {
		return nil, err
	}
	start := Assignment{Topic: tp.Topic, Partition: tp.Partition, Start: AtOffset(end.Offset)}
	if err := r.replies.Assign(start); err != nil {
		return nil, errors.Join(err, r.replies.Close())
	}
	polling, stop := context.WithCancel(context.Background())
	r.stop = stop
	go r.receive(polling)
	return r, nil
}

// Request sends a message to a queue and waits for the reply, until ctx ends. The message expires then, so that nobody
// works on it for nothing. The queue may be busy: give ctx an end that allows for that.
func (r *Requester) Request(ctx context.Context, queue string, m *Record) (*Record, error) {
	reply := make(chan *Record, 1)
	r.mu.Lock()
	r.last++
	id, err := fmt.Sprint(r.name, "-", r.last), r.err
	r.waiting[id] = reply
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.waiting, id)
	}()
	if err != nil {
		return nil, err
	}
	request := *m
	request.Headers = append(append([]Header(nil), m.Headers...), Header{Key: ReplyTo, Value: []byte(r.to.Topic)},
		Header{Key: ReplyPartition, Value: fmt.Append(nil, r.to.Partition)}, Header{Key: CorrelationID, Value: []byte(id)})
	if end, ok := ctx.Deadline(); ok {
		request.Headers = append(request.Headers, Expires(end))
	}
	if err := r.client.Queue(queue).Send(ctx, &request); err != nil {
		return nil, err
	}
	select {
	case answer := <-reply:
		return answer, nil
	case <-r.received:
		r.mu.Lock()
		defer r.mu.Unlock()
		return nil, r.err
	case <-ctx.Done():
		return nil, fmt.Errorf("no worker of queue %s has replied: %w", queue, ctx.Err())
	}
}

// receive hands out replies until the requester is closed.
func (r *Requester) receive(ctx context.Context) {
	defer close(r.received)
	for {
		records, err := r.replies.Poll(ctx)
		r.mu.Lock()
		for _, x := range records {
			id, _ := headerOf(x, CorrelationID)
			if reply := r.waiting[id]; reply != nil {
				reply <- x
				delete(r.waiting, id)
			}
		}
		if ctx.Err() != nil || errors.Is(err, ErrClosed) {
			r.err = ErrClosed
			r.mu.Unlock()
			return
		}
		r.mu.Unlock()
		if err != nil { // such as a topic that was deleted; requests end with their contexts
			r.client.cfg.logger.Warn("replies cannot be received; will retry", "partition", r.to, "error", err)
			select {
			case <-time.After(r.client.cfg.backoffMax):
			case <-ctx.Done():
			}
		}
	}
}

// Close ends all requests that wait for a reply, with ErrClosed.
func (r *Requester) Close() error {
	r.stop()
	<-r.received
	return r.replies.Close()
}

// Reply answers a message that came from a Requester. The handler returns nil after that, and the message is accepted.
// If a message is worked on twice, the first reply counts. The sender names the topic, and the reply is written with
// this client's permissions: where senders are not trusted, let workers write only to topics for replies.
func (m *Message) Reply(ctx context.Context, value []byte, headers ...Header) error {
	to, ok := headerOf(&m.Record, ReplyTo)
	id, _ := headerOf(&m.Record, CorrelationID)
	if !ok || m.queue == nil {
		return fmt.Errorf("%s/%d, offset %d: no reply is expected: there is no header %s", m.Topic, m.Partition,
			m.Offset, ReplyTo)
	}
	number, _ := headerOf(&m.Record, ReplyPartition)
	partition, err := strconv.ParseInt(number, 10, 32)
	if err != nil {
		return fmt.Errorf("%s/%d, offset %d: the header %s is not a partition: %w", m.Topic, m.Partition, m.Offset,
			ReplyPartition, err)
	}
	c := m.queue.client
	p, err := c.own(&c.replies, WithPartitioner(Manual()))
	if err != nil {
		return err
	}
	return p.Produce(ctx, &Record{Topic: to, Partition: int32(partition), Value: value,
		Headers: append([]Header{{Key: CorrelationID, Value: []byte(id)}}, headers...)})
}

// headerOf is the value of the last header of that name.
func headerOf(r *Record, name string) (string, bool) {
	value, ok := (&record.Record{Headers: r.Headers}).Header(name)
	return string(value), ok
}
