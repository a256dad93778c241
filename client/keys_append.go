package client

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"
	"unicode/utf8"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// Append stores records under a key, all or none, if the key's latest record has the offset last. NoOffset requires
// that the key has no record. The keys of the records must be nil or equal to key. Append returns the new last offset.
//
// If the condition does not hold, the error is CodeKeyConflict, and Error.LastOffset is the actual offset. The client's
// retries neither store the records twice nor conflict with themselves. After an error that is not ErrOutcomeUnknown,
// this call has stored nothing.
func (k *Keys) Append(ctx context.Context, key []byte, last int64, records ...*Record) (int64, error) {
	return k.AppendWithID(ctx, "", key, last, records...)
}

// AppendWithID is an Append that any client can repeat, as after ErrOutcomeUnknown or a crash. The same arguments give
// the first result again, as long as the records are in the log. The ID has up to 128 bytes, must be unique among the
// key's appends, and is stored in the header flotilla-append-id of the last record.
func (k *Keys) AppendWithID(
	ctx context.Context, id string, key []byte, last int64, records ...*Record,
) (_ int64, err error) {
	end := k.client.cfg.tracing.send(ctx, k.topic, records...)
	defer func() { end(err) }()
	req := &pb.AppendKeyRequest{Topic: k.topic, Key: key, Partition: k.partition, ExpectedLastOffset: &last,
		AppendId: id, Records: &pb.Records{}}
	text := utf8.ValidString(id)
	for _, r := range records {
		if r.Timestamp.IsZero() {
			r.Timestamp = time.Now()
		}
		out := &pb.Record{TimestampMs: r.Timestamp.UnixMilli(), Key: r.Key, Value: r.Value}
		for _, h := range r.Headers {
			text = text && utf8.ValidString(h.Key)
			out.Headers = append(out.Headers, &pb.RecordHeader{Key: h.Key, Value: h.Value})
		}
		req.Records.Records = append(req.Records.Records, out)
	}
	if !text {
		return NoOffset, &Error{Op: "AppendKey", Code: CodeInvalidRecord, Partition: -1,
			Message: "the append ID and the names of headers must be UTF-8"}
	}
	resp, err := k.append(ctx, req)
	if err != nil {
		return NoOffset, err
	}
	for i, r := range records {
		r.Topic, r.Partition, r.Offset = k.topic, resp.Partition, resp.LastOffset-int64(len(records)-1-i)
	}
	return resp.LastOffset, nil
}

func (k *Keys) append(ctx context.Context, req *pb.AppendKeyRequest) (resp *pb.AppendKeyResponse, err error) {
	const op = "AppendKey"
	ctx, cancel := k.client.bounded(ctx)
	defer cancel()
	tp, err := k.locate(ctx, req.Key)
	if err != nil {
		return nil, err
	}
	pool := k.client.keyProducersOf(tp)
	producer, err := pool.take(ctx, k.client)
	if err != nil {
		return nil, err
	}
	defer func() { pool.release(producer, err) }()
	req.ProducerId, req.ProducerEpoch = producer.id, producer.epoch
	maybe := false
	err = k.call(ctx, op, tp, func(limited context.Context, keys pb.KeysClient, leaderOnly bool) (err error) {
		req.LeaderOnly = leaderOnly
		resp, err = keys.AppendKey(limited, req)
		maybe = maybe || err != nil && outcomeUnknown(toError(ctx, op, err))
		return err
	})
	// A leader recognizes a stored append before it checks the condition, so a conflict proves that no attempt is stored
	// so far. If the key has moved beyond the expected offset, no delayed attempt can be stored either.
	if e, ok := errors.AsType[*Error](err); ok && maybe && e.Code == CodeKeyConflict {
		if e.LastOffset > req.GetExpectedLastOffset() {
			return nil, err
		}
		return nil, fmt.Errorf("%s: %w, after which %s", op, ErrOutcomeUnknown, e.Message)
	}
	return resp, unsure(maybe && err != nil, err)
}

// keyAppendsMax bounds a client's appends by key in flight to one partition. More wait.
const keyAppendsMax = 256

// keyProducers lends out the producer IDs for one partition. An ID has one append in flight, so a conflict delays no
// other key. Each append has a new epoch, so nothing depends on the outcome of the previous one.
type keyProducers struct {
	lent chan struct{}
	mu   sync.Mutex
	idle []keyProducer
}

type keyProducer struct {
	id    int64
	epoch int32
}

func (c *Client) keyProducersOf(tp TopicPartition) *keyProducers {
	p, ok := c.keyProducers.Load(tp)
	if !ok {
		p, _ = c.keyProducers.LoadOrStore(tp, &keyProducers{lent: make(chan struct{}, keyAppendsMax)})
	}
	return p.(*keyProducers)
}

func (p *keyProducers) take(ctx context.Context, c *Client) (producer keyProducer, err error) {
	select {
	case p.lent <- struct{}{}:
	case <-ctx.Done():
		return producer, fmt.Errorf("waiting for earlier appends: %w", context.Cause(ctx))
	}
	if producer = p.pop(); producer.id == 0 {
		if producer.id, err = c.initProducer(ctx); err != nil {
			<-p.lent
		}
	}
	return producer, err
}

func (p *keyProducers) pop() (producer keyProducer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := len(p.idle); n > 0 {
		producer, p.idle = p.idle[n-1], p.idle[:n-1]
	}
	return producer
}

func (p *keyProducers) release(producer keyProducer, outcome error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if producer.epoch++; producer.epoch < math.MaxInt16 && !errors.Is(outcome, CodeProducerFenced) {
		p.idle = append(p.idle, producer)
	}
	<-p.lent
}
