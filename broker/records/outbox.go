package records

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/linger"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/record"
)

// mergedBytes bounds a batch that is merged from several.
const mergedBytes = 128 << 10

// validatedBytes bounds a submission that validate decompresses.
const validatedBytes = 64 << 20

// submission is one call of anywhere.Append or AppendOnce.
type submission struct {
	api.AppendRequest
	ctx      context.Context
	deadline time.Time // after AppendTimeout, or that of ctx if it is later
	done     func(api.AppendResult, error)
	alone    bool         // it must not be merged
	invalid  error        // the outcome of schema validation, which the relay reports in order
	state    atomic.Int32 // unsent, sent or withdrawn
}

// overdue reports whether a caller still waits for an outcome although its deadline has passed.
func (s *submission) overdue() bool {
	return s.state.Load() != withdrawn && time.Now().After(s.deadline)
}

// outboxes holds the submissions that wait for their partition's relay.
type outboxes struct {
	mu      sync.Mutex
	relays  map[api.PartitionID]*relay // a relay stays as long as its partition, so that it needs one producer ID
	sweepAt int                        // the number of relays at which those of deleted partitions are removed
	closed  bool
	wg      sync.WaitGroup
}

var errClosed = api.Errorf(api.CodeShuttingDown, "the broker is shutting down")

// submit hands a submission to its partition's relay. It does not call s.done if it returns an error.
func (l *Log) submit(s *submission, validate bool) (*relay, error) {
	req := &s.AppendRequest
	tp, state := req.TopicPartition, l.route.Metadata.Latest()
	t, p := state.Topic(tp.Topic), state.Find(tp)
	if p == nil || len(req.TopicID) > 0 && !bytes.Equal(req.TopicID, t.ID[:]) {
		return nil, route.UnknownPartition(tp)
	}
	h, err := record.Validate(req.Batch)
	if err == nil && h.Attributes == 0 && len(req.Batch) < mergedBytes {
		err = record.ValidateRecords(req.Batch, mergedBytes) // so that merging cannot fail
	}
	if err != nil {
		return nil, l.route.Error(err, &tp)
	}
	if h.Idempotent() {
		return nil, api.Errorf(api.CodeInvalidRequest, "a forwarded batch cannot have a producer ID")
	}
	if validate {
		s.invalid = l.validate(s.ctx, *req)
	}
	s.deadline = time.Now().Add(l.route.AppendTimeout)
	if own, ok := s.ctx.Deadline(); ok && own.After(s.deadline) {
		s.deadline = own
	}
	s.alone = req.Expected != nil || h.Attributes != 0
	o, id := &l.outboxes, api.PartitionID(p.Group)
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		return nil, errClosed
	}
	r := o.relays[id]
	if r == nil {
		if len(o.relays) >= o.sweepAt {
			maps.DeleteFunc(o.relays, func(_ api.PartitionID, r *relay) bool { return r.topic() == nil })
			o.sweepAt = 2*len(o.relays) + 64
		}
		r = &relay{log: l, tp: tp, topicID: t.ID, gate: linger.New()}
		o.relays[id] = r
	}
	r.waiting = append(r.waiting, s)
	r.gate.Arrived()
	if !r.running {
		r.running = true
		o.wg.Go(r.run)
	}
	return r, nil
}

// validate checks a submission's schemas on its caller's goroutine, so that it cannot delay those of other callers.
func (l *Log) validate(ctx context.Context, req api.AppendRequest) (err error) {
	if l.cfg.Check == nil || ctx.Err() != nil { // the relay drops a submission whose context has ended
		return nil
	}
	check := l.cfg.Check(req.Topic)
	for again := check != nil; again && err == nil; {
		if _, err = record.InspectEach(req.Batch, validatedBytes, false, check); err == nil {
			again, err = check.Finish(ctx)
		}
	}
	return l.route.Error(err, &req.TopicPartition)
}

// take moves waiting submissions to the relay's queue. If it returns false, the relay's goroutine must end.
func (o *outboxes) take(r *relay) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	r.queue, r.waiting = append(r.queue, r.waiting...), nil
	if r.running = len(r.queue) > 0; !r.running {
		r.queue = nil
	}
	return r.running
}

// anyOverdue reports whether a submission that the relay has not taken yet is overdue.
func (o *outboxes) anyOverdue(r *relay) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.ContainsFunc(r.waiting, (*submission).overdue)
}

func (o *outboxes) close() {
	defer o.wg.Wait()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
}

// relayBatch is a run of submissions that is stored as one batch.
type relayBatch struct {
	parts       []*submission
	size, count int
	inDoubt     idempotent.Doubt
}

// encode returns new bytes for each attempt, because the log keeps and changes them.
func (b *relayBatch) encode() ([]byte, error) {
	if len(b.parts) == 1 {
		return bytes.Clone(b.parts[0].Batch), nil
	}
	merged := record.NewBuilder(record.BuilderOptions{})
	merged.Use(make([]byte, 0, b.size+2*b.count))
	for _, s := range b.parts {
		if err := record.Walk(s.Batch, mergedBytes, func(r *record.Record) error { return merged.Append(*r) }); err != nil {
			return nil, err
		}
	}
	return merged.Take()
}

func (b *relayBatch) succeed(res api.AppendResult) {
	for _, s := range b.parts {
		count := record.CountOf(s.Batch)
		s.done(res, nil)
		res.BaseOffset += record.Offset(count)
	}
}

func errInDoubt(cause error) error {
	return api.Errorf(api.CodeRequestTimedOut, "the records may or may not be stored: %w", cause)
}

// fail reports an error for which anywhere.OutcomeUnknown is true only if the batch is in doubt.
func (b *relayBatch) fail(err error) {
	if b.inDoubt {
		err = errInDoubt(err)
	} else if anywhere.OutcomeUnknown(err) {
		err = api.Errorf(api.CodeLeaderNotAvailable, "the records were not stored: %w", err)
	}
	for _, s := range b.parts {
		s.done(api.AppendResult{}, err)
	}
}
