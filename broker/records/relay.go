package records

import (
	"bytes"
	"context"
	"errors"
	"math"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/linger"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// roundBatches is how many batches are in flight together. A partition remembers the offsets of a producer's last 5.
	roundBatches = 4
	// roundBytes bounds a round of several batches.
	roundBytes = 4 << 20
	// leaderCheck is how often an unanswered round checks whether its leader was replaced.
	leaderCheck = 200 * time.Millisecond
)

// relay is this broker's idempotent producer for one partition. A partition stores a batch only once, and only directly
// after its predecessor, so a retry neither duplicates nor reorders.
type relay struct {
	log     *Log
	tp      api.TopicPartition
	topicID [16]byte
	gate    *linger.Gate

	// outboxes.mu guards these two. The rest belongs to the goroutine in run.
	waiting []*submission
	running bool

	queue    []*submission
	producer api.ProducerID // zero: none yet
	sequence int32
}

// topic returns nil if the topic was deleted.
func (r *relay) topic() *metadata.Topic {
	if t := r.log.route.Metadata.Latest().Topic(r.tp.Topic); t != nil && t.ID == r.topicID {
		return t
	}
	return nil
}

func (r *relay) run() {
	for r.log.outboxes.take(r) {
		r.linger()
		r.store(r.nextRound())
	}
}

// linger gives a short queue time to grow.
func (r *relay) linger() {
	size := 0
	for i := 0; i < len(r.queue) && size < mergedBytes; i++ {
		size += len(r.queue[i].Batch)
	}
	r.gate.Wait(size)
	r.log.outboxes.take(r)
}

// nextRound makes batches of the first submissions in the queue.
func (r *relay) nextRound() (round []*relayBatch) {
	var last *relayBatch
	for total := 0; len(r.queue) > 0; r.queue[0], r.queue = nil, r.queue[1:] {
		s := r.queue[0]
		if s.ctx.Err() != nil || time.Now().After(s.deadline) {
			s.done(api.AppendResult{}, api.Errorf(api.CodeLeaderNotAvailable,
				"the records were not sent, because earlier ones failed or the request ended"))
			continue
		}
		if s.invalid != nil {
			s.done(api.AppendResult{}, s.invalid)
			continue
		}
		total += len(s.Batch)
		if last == nil || s.alone || last.parts[0].alone || last.size+len(s.Batch) > mergedBytes ||
			s.ShardEpoch != last.parts[0].ShardEpoch {
			if len(round) == roundBatches || last != nil && total > roundBytes {
				break
			}
			last = &relayBatch{}
			round = append(round, last)
		}
		last.parts = append(last.parts, s)
		last.size, last.count = last.size+len(s.Batch), last.count+record.CountOf(s.Batch)
	}
	return round
}

// store gives each batch of a round an outcome, or returns it to the queue.
func (r *relay) store(round []*relayBatch) {
	for len(round) > 0 {
		moved := r.log.route.WatchLeaders()
		stored, err := r.attempt(round)
		if len(stored) == 1 {
			r.gate.Stored(len(round[0].parts))
		}
		for _, res := range stored {
			r.sequence = record.AddSequence(r.sequence, int32(round[0].count))
			round[0].succeed(res)
			round = round[1:]
		}
		if len(round) == 0 {
			return
		}
		head, code := round[0], api.CodeOf(err)
		// The partition has forgotten the producer, a client has used its ID, or a deposed leader has answered.
		outOfStep := code == api.CodeOutOfOrderSequence || code == api.CodeProducerFenced ||
			code == api.CodeDuplicateSequence
		retry := outOfStep || anywhere.Transient(err) || code == api.CodeUnknownTopicOrPartition && r.topic() != nil
		switch {
		case errors.Is(err, partition.ErrSealed): // an earlier attempt would have been answered as a duplicate
			head.doubtful = false
			head.fail(&api.Error{Code: code, Message: err.Error(), TP: &r.tp, Cause: shard.ErrClosed})
			r.requeue(round[1:])
			return
		case !retry && !head.doubtful:
			r.reject(round, err)
			return
		case !retry || time.Now().After(head.parts[0].deadline) || !moved(r.log.ctx):
			for _, b := range round {
				b.fail(err)
			}
			r.restart()
			return
		case outOfStep && !head.doubtful: // a new sequence would duplicate a doubtful batch
			if r.restart(); code == api.CodeProducerFenced {
				r.producer = api.ProducerID{}
			}
		}
	}
}

// reject follows the refusal of a round's first batch, without which the others cannot be stored either. The parts of a
// merged batch are tried one by one, so that no caller fails for another's records.
func (r *relay) reject(round []*relayBatch, err error) {
	for _, s := range round[0].parts {
		s.alone = true
	}
	if len(round[0].parts) == 1 {
		round[0].fail(err)
		round = round[1:]
	}
	r.requeue(round)
}

// requeue returns batches that were not stored to the front of the queue.
func (r *relay) requeue(round []*relayBatch) {
	var again []*submission
	for _, b := range round {
		again = append(again, b.parts...)
	}
	r.queue = append(again, r.queue...)
	r.restart()
}

// restart begins a new sequence. Once its first batch is stored, the partition refuses late attempts of the old one.
func (r *relay) restart() {
	if r.sequence, r.producer.Epoch = 0, r.producer.Epoch+1; r.producer.Epoch == math.MaxInt16 {
		r.producer = api.ProducerID{}
	}
}

// attempt sends a round once. It returns the results of the stored batches, and the error of the next one.
func (r *relay) attempt(round []*relayBatch) ([]api.AppendResult, error) {
	router := r.log.route
	ctx, cancel := context.WithDeadline(r.log.ctx, round[0].parts[0].deadline)
	defer cancel()
	leader, err := r.log.leaderOf(r.tp)
	if err != nil {
		return nil, err
	}
	requests, err := r.requests(ctx, round)
	if err != nil {
		return nil, router.Error(err, &r.tp)
	}
	r.log.outboxes.wg.Go(func() { // a leader that is cut off never answers
		for wake.Pause(ctx, leaderCheck) {
			if now, err := r.log.leaderOf(r.tp); err == nil && now != leader {
				cancel()
			}
		}
	})
	var stored []api.AppendResult
	if panicked := router.Contain(r.tp.Topic, func() { stored, err = r.send(ctx, leader, requests) }); panicked != nil {
		err = panicked
	}
	if err = router.CallError(err, &r.tp); err != nil && !route.NotStored(err) {
		for _, b := range round {
			b.doubtful = true
		}
	}
	return stored, err
}

func (r *relay) send(ctx context.Context, to api.BrokerID, round []api.AppendRequest) ([]api.AppendResult, error) {
	if to == r.log.route.ID {
		return r.log.appendRound(ctx, round)
	}
	reply, err := methodRound.Call(ctx, r.log.route.Peers, metadata.ServerAddress(to), round)
	if reply.Err != nil {
		if reply.Sealed {
			reply.Err.Cause = partition.ErrSealed
		}
		err = reply.Err
	}
	return reply.Stored, err
}

func (r *relay) requests(ctx context.Context, round []*relayBatch) (out []api.AppendRequest, err error) {
	if r.producer.ID == 0 {
		if r.producer, err = r.log.InitProducer(ctx); err != nil {
			return nil, err
		}
	}
	sequence := r.sequence
	for _, b := range round {
		batch, err := b.encode()
		if err != nil {
			return nil, err
		}
		record.SetProducer(batch, r.producer.ID, r.producer.Epoch, sequence)
		sequence = record.AddSequence(sequence, int32(b.count))
		out = append(out,
			api.AppendRequest{TopicPartition: r.tp, TopicID: r.topicID[:], Batch: batch, Expected: b.parts[0].Expected,
				SkipValidation: true, ShardEpoch: b.parts[0].ShardEpoch})
	}
	return out, ctx.Err()
}

// leaderOf returns an error during an election.
func (l *Log) leaderOf(tp api.TopicPartition) (api.BrokerID, error) {
	p := l.route.Metadata.Latest().Find(tp)
	if p == nil {
		return api.NoBroker, route.UnknownPartition(tp)
	}
	leader := l.route.Leader(p)
	if leader == api.NoBroker {
		return leader, l.route.LeaderElsewhere(tp, leader)
	}
	return leader, nil
}

func (l *Log) onRound(ctx context.Context, round []api.AppendRequest) (reply roundReply, err error) {
	for i := range round {
		round[i].Batch = bytes.Clone(round[i].Batch) // the log keeps it, and it is part of a larger message
	}
	reply.Stored, err = l.appendRound(ctx, round)
	errors.As(l.route.Error(err, nil), &reply.Err)
	reply.Sealed = errors.Is(err, partition.ErrSealed)
	return reply, nil
}

// appendRound proposes batches together, and returns their results up to the first error.
func (l *Log) appendRound(ctx context.Context, round []api.AppendRequest) (stored []api.AppendResult, err error) {
	results, ended := make([]api.AppendResult, len(round)), make([]chan error, len(round))
	for i, req := range round {
		ended[i] = make(chan error, 1)
		l.AppendAsync(ctx, req, func(res api.AppendResult, err error) {
			results[i] = res
			ended[i] <- err
		})
	}
	for i := range round {
		select {
		case err = <-ended[i]:
		case <-ctx.Done():
			err = ctx.Err()
		}
		if err != nil {
			break
		}
		stored = append(stored, results[i])
	}
	if keyless, ok := errors.AsType[*record.KeylessError](err); ok { // only this form reaches other brokers
		err = api.Errorf(api.CodeInvalidRecord, "%w", &record.RejectedError{
			Records: []record.Rejection{{Index: keyless.First, Reason: "a record of a compacted topic needs a key"}}})
	}
	return stored, err
}
