package publish

import (
	"bytes"
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/linger"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/record"
)

// appendRequest is a batch for one partition of a queue.
type appendRequest struct {
	api.TopicPartition
	id    mq.QueueID // of the topic
	batch []byte
	sizes []int // for Config.Admit; nil: the length limit does not apply

	priorities bool // see awaitPriorities
}

// methodAppend returns the indexes of the messages that are beyond the length limit. If any is, nothing is stored.
var methodAppend = calls.Method[appendRequest, []int]{
	Number: peercall.MessagingAppend, Response: calls.ListOf(calls.Int[int]),
	Request: func(f *calls.Fields, r *appendRequest) {
		calls.String(f, &r.Topic)
		idFields(f, &r.id)
		calls.Bytes(f, &r.batch)
		calls.List(f, &r.sizes, calls.Int)
		calls.Int(f, &r.Partition) // other than 0 from feature.TopicQueues on
		calls.Bool(f, &r.priorities)
	},
}

func idFields(f *calls.Fields, id *mq.QueueID) {
	b := id[:]
	calls.Bytes(f, &b)
	copy(id[:], b)
}

// attempt is one try to store a batch.
type attempt struct {
	sent bool

	done    chan struct{} // the fields below are set when it is closed
	refused []int
	err     error
}

func (a *attempt) stored() bool {
	return a.err == nil && len(a.refused) == 0 || a.err != nil && api.CodeOf(a.err) == api.CodeDuplicateSequence
}

// start sends a batch to its leader. Batches may overtake each other on the way to another broker, which costs a retry.
// alone says that no other batch is in flight.
func (p *producer) start(b *batch, sequence int32, alone bool) *attempt {
	s, router := p.s, p.s.cfg.Route
	leader, release, err := p.awaitLeader(b)
	ctx, cancel := router.Attempt(s.ctx, p.o.topicPartition(), leader, attemptTimeout)
	a := &attempt{done: make(chan struct{})}
	end := func(refused []int, err error) {
		a.refused, a.err = refused, router.CallError(err, nil)
		cancel()
		release()
		close(a.done)
	}
	var req appendRequest
	if err == nil {
		req, err = p.request(ctx, b, sequence)
	}
	a.sent = err == nil
	if err != nil {
		end(nil, err)
	} else {
		s.sendBatch(ctx, leader, req, alone, end)
	}
	return a
}

// sendBatch passes the outcome of an append to end. If the batch is small and alone in flight, sendBatch waits for the
// outcome itself. Publishers that wait for each outcome cause only such batches, which then cost no goroutine.
func (s *Service) sendBatch(
	ctx context.Context, leader api.BrokerID, req appendRequest, alone bool, end func(refused []int, _ error),
) {
	switch {
	case alone && linger.Small(record.CountOf(req.batch), len(req.batch)):
		end(s.appendAt(ctx, leader, req))
	case leader == s.cfg.Route.ID && req.sizes == nil:
		wait := s.appendHere(ctx, req)
		s.wg.Go(func() { end(nil, wait()) })
	default:
		running := make(chan struct{})
		s.wg.Go(func() {
			close(running)
			end(s.appendAt(ctx, leader, req))
		})
		<-running
	}
}

func (p *producer) leader() (api.BrokerID, error) {
	t, tp := p.s.topicOf(p.o.address), p.o.topicPartition()
	if t == nil || int(tp.Partition) >= len(t.Partitions) {
		return api.NoBroker, route.UnknownPartition(tp)
	}
	leader := p.s.cfg.Route.Leader(t.Partitions[tp.Partition])
	if leader == api.NoBroker {
		return leader, p.s.cfg.Route.LeaderElsewhere(tp, leader)
	}
	return leader, nil
}

// request encodes a batch. Each attempt needs its own bytes, because the log keeps and changes them.
func (p *producer) request(ctx context.Context, b *batch, sequence int32) (req appendRequest, err error) {
	if err := ctx.Err(); err != nil {
		return req, err
	}
	if err := p.numbers.Init(ctx, p.s.cfg.Log); err != nil {
		return req, err
	}
	req = appendRequest{TopicPartition: p.o.topicPartition(), id: p.o.id, priorities: p.s.knowsPriorities(p.o.address)}
	// A batch that may be stored already must not be refused, so a failover can take a queue beyond its limit.
	if b.limited() && !bool(b.inDoubt) {
		now := p.s.cfg.Now().UnixMilli()
		req.sizes = make([]int, len(b.entries))
		for i, e := range b.entries {
			if req.sizes[i] = len(e.message.Body); e.due(now) > now || e.receipt.due {
				req.sizes[i] = -1
			}
		}
	}
	id := p.numbers.ID()
	panicked := p.s.cfg.Route.Contain(p.o.topic, func() {
		req.batch, err = encode(b.entries, p.s.cfg.Now().UnixMilli(), p.s.cfg.Route.Metadata.Level(),
			record.BuilderOptions{ProducerID: id.ID, ProducerEpoch: id.Epoch, BaseSequence: sequence})
	})
	if panicked != nil {
		return req, api.Errorf(api.CodeInvalidRecord, "encoding a message: %w", panicked)
	}
	if err == nil {
		b.inDoubt.Hint().Set(req.batch)
	}
	return req, err
}

// appendAt sends a batch to a leader, which may be this broker, and returns what methodAppend returns.
func (s *Service) appendAt(ctx context.Context, leader api.BrokerID, req appendRequest) (refused []int, _ error) {
	if leader == s.cfg.Route.ID && req.sizes == nil {
		return nil, s.appendHere(ctx, req)()
	}
	return methodAppend.Call(ctx, s.cfg.Route.Peers, metadata.ServerAddress(leader), req)
}

func (s *Service) onAppend(ctx context.Context, req appendRequest) ([]int, error) {
	if err := s.awaitPriorities(ctx, req); err != nil {
		return nil, err
	}
	req.batch = bytes.Clone(req.batch)
	store := func() error { return s.appendHere(ctx, req)() }
	if req.sizes == nil {
		return nil, store()
	}
	return s.cfg.Admit(ctx, req.TopicPartition, req.id, req.sizes, store)
}

// appendHere gives a batch its place in the log, and returns a function that waits for the outcome.
func (s *Service) appendHere(ctx context.Context, req appendRequest) (wait func() error) {
	outcome := make(chan error, 1)
	s.cfg.Log.AppendAsync(ctx,
		api.AppendRequest{TopicPartition: req.TopicPartition, TopicID: req.id[:], Batch: req.batch, SkipValidation: true},
		func(_ api.AppendResult, err error) { outcome <- err })
	return func() error {
		select {
		case err := <-outcome:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
