package records

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/linger"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// roundBatches is how many batches are in flight together. A partition remembers the offsets of a producer's last 5.
	roundBatches = 4
	// roundBytes bounds a round of several batches.
	roundBytes = 4 << 20
	// relayIdleTime is how long the goroutine of a relay waits for another submission. Senders that wait for each outcome
	// empty the queue after every round, and a new goroutine would have to grow its stack again.
	relayIdleTime = 100 * time.Millisecond
)

// errWithdrawn says that a round was not sent, because the caller of one of its submissions has returned.
var errWithdrawn = errors.New("a submission was withdrawn")

// relay is this broker's producer for one partition. It follows the in-doubt rule of package idempotent, so a retry
// neither duplicates nor reorders. An attempt carries a whole round, so the round's batches are in doubt together.
type relay struct {
	log     *Log
	tp      api.TopicPartition
	topicID [16]byte
	gate    *linger.Gate
	news    chan struct{} // wakes the goroutine in run

	// outboxes.mu guards these two. The rest belongs to the goroutine in run.
	waiting []*submission
	running bool

	queue    []*submission
	producer idempotent.Producer // its sequence number is that of the first batch without an outcome
}

// topic returns nil if the topic was deleted.
func (r *relay) topic() *metadata.Topic {
	if t := r.log.route.Metadata.Latest().Topic(r.tp.Topic); t != nil && t.ID == r.topicID {
		return t
	}
	return nil
}

func (r *relay) run() {
	idle := time.NewTimer(relayIdleTime)
	defer idle.Stop()
	for {
		for r.log.outboxes.take(r) {
			r.linger()
			r.store(r.nextRound())
		}
		idle.Reset(relayIdleTime)
		select {
		case <-r.news:
			continue
		case <-idle.C:
		case <-r.log.ctx.Done():
		}
		if r.log.outboxes.retire(r) {
			return
		}
	}
}

// linger gives a short queue time to grow.
func (r *relay) linger() {
	size := 0
	for i := 0; i < len(r.queue) && size < mergedBytes; i++ {
		size += r.queue[i].size
	}
	r.gate.Wait(size)
	r.log.outboxes.take(r)
}

// nextRound makes batches of the first submissions in the queue.
func (r *relay) nextRound() (round []*relayBatch) {
	var last *relayBatch
	limit, now := r.mergeLimit(), time.Now()
	for total := 0; len(r.queue) > 0; r.queue[0], r.queue = nil, r.queue[1:] {
		s := r.queue[0]
		if s.ctx.Err() != nil || now.After(s.deadline) {
			s.done(api.AppendResult{}, errNotSent())
			continue
		}
		if s.invalid != nil {
			s.done(api.AppendResult{}, s.invalid)
			continue
		}
		total += s.size
		if last == nil || s.alone || last.parts[0].alone || last.size+s.size > limit ||
			s.ShardEpoch != last.parts[0].ShardEpoch {
			if len(round) == roundBatches || last != nil && total > roundBytes {
				break
			}
			last = &relayBatch{}
			round = append(round, last)
		}
		last.parts = append(last.parts, s)
		last.size, last.count = last.size+s.size, last.count+s.count
	}
	return round
}

// mergeLimit bounds a merged batch, so that the topic does not refuse it for its size.
func (r *relay) mergeLimit() int {
	t, router := r.topic(), r.log.route
	if t == nil {
		return mergedBytes
	}
	return min(mergedBytes, router.Metadata.Latest().TopicConfig(t, router.ID).MaxMessageBytes)
}

// store gives each batch of a round an outcome, or returns it to the queue.
func (r *relay) store(round []*relayBatch) {
	for began := time.Now(); len(round) > 0; {
		moved := r.log.route.WatchLeaders()
		stored, err := r.attempt(round)
		if len(stored) == 1 {
			r.gate.Stored(len(round[0].parts))
		}
		for _, res := range stored {
			r.producer.Advance(round[0].count)
			round[0].succeed(res)
			round = round[1:]
		}
		if len(round) == 0 {
			return
		}
		head, code := round[0], api.CodeOf(err)
		outOfStep := idempotent.OutOfStep(err)
		retry := outOfStep || anywhere.Transient(err) || code == api.CodeUnknownTopicOrPartition && r.topic() != nil
		switch {
		case errors.Is(err, errWithdrawn):
			r.requeue(round) // nextRound drops the submission
			return
		case errors.Is(err, partition.ErrSealed): // an earlier attempt would have been answered as a duplicate
			head.inDoubt = false
			head.fail(&api.Error{Code: code, Message: err.Error(), TP: &r.tp, Cause: shard.ErrClosed})
			r.requeue(round[1:])
			return
		case !retry && !bool(head.inDoubt):
			r.reject(round, err)
			return
		case !retry || !awaited(round) || time.Now().After(deadlineOf(round)) || !moved(r.log.ctx):
			r.giveUp(round, err)
			return
		case time.Since(began) > r.log.route.AppendTimeout && r.delaysOverdue(round):
			if head.inDoubt {
				r.giveUp(round, err)
			} else {
				r.requeue(round)
				r.failOverdue()
			}
			return
		case outOfStep:
			r.producer.Resync(err, head.inDoubt)
		}
	}
}

func (r *relay) giveUp(round []*relayBatch, err error) {
	for _, b := range round {
		b.fail(err)
	}
	r.producer.Restart()
}

// delaysOverdue reports whether a submission in a round, or behind it, is overdue. A round that one caller's long
// deadline has extended beyond AppendTimeout must not keep other callers waiting.
func (r *relay) delaysOverdue(round []*relayBatch) bool {
	for _, b := range round {
		if slices.ContainsFunc(b.parts, (*submission).overdue) {
			return true
		}
	}
	return slices.ContainsFunc(r.queue, (*submission).overdue) || r.log.outboxes.anyOverdue(r)
}

// failOverdue removes the overdue submissions from the queue, also those that the next round would not reach.
func (r *relay) failOverdue() {
	r.log.outboxes.take(r)
	var kept []*submission
	for _, s := range r.queue {
		if s.overdue() {
			s.done(api.AppendResult{}, errNotSent())
		} else {
			kept = append(kept, s)
		}
	}
	r.queue = kept
}

func errNotSent() error {
	return api.Errorf(api.CodeLeaderNotAvailable,
		"the records were not sent, because earlier ones failed or the request ended")
}

// deadlineOf returns the latest deadline in a round. The batches of a round fail together, and a submission must not
// fail because an older one has run out of time.
func deadlineOf(round []*relayBatch) (latest time.Time) {
	for _, b := range round {
		for _, s := range b.parts {
			if s.deadline.After(latest) {
				latest = s.deadline
			}
		}
	}
	return latest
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
	unclaim(round)
	var again []*submission
	for _, b := range round {
		again = append(again, b.parts...)
	}
	r.queue = append(again, r.queue...)
	r.producer.Restart()
}

// attempt sends a round once. It returns the results of the stored batches, and the error of the next one.
func (r *relay) attempt(round []*relayBatch) ([]api.AppendResult, error) {
	router := r.log.route
	ctx, cancel := context.WithTimeout(r.log.ctx, min(time.Until(deadlineOf(round)), router.AppendTimeout))
	defer cancel()
	leader, err := router.FindLeader(r.tp)
	if err != nil {
		return nil, err
	}
	requests, err := r.requests(ctx, round)
	if err != nil {
		return nil, router.Error(err, &r.tp)
	}
	if !round[0].inDoubt {
		if claimed := claim(round); !claimed {
			return nil, errWithdrawn
		}
	}
	ctx, stop := router.Attempt(ctx, r.tp, leader, 0)
	defer stop()
	var stored []api.AppendResult
	if panicked := router.Contain(r.tp.Topic, func() { stored, err = r.send(ctx, leader, requests) }); panicked != nil {
		err = panicked
	}
	err = router.CallError(err, &r.tp)
	for _, b := range round {
		b.inDoubt.Note(err)
	}
	if !round[0].inDoubt {
		unclaim(round[len(stored):])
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
	if err := r.producer.Init(ctx, r.log); err != nil {
		return nil, err
	}
	id, sequence := r.producer.ID(), r.producer.Sequence()
	for _, b := range round {
		batch, err := b.encode()
		if err != nil {
			return nil, err
		}
		record.SetProducer(batch, id.ID, id.Epoch, sequence)
		b.inDoubt.Hint().Set(batch)
		sequence = record.AddSequence(sequence, int32(b.count))
		out = append(out,
			api.AppendRequest{TopicPartition: r.tp, TopicID: r.topicID[:], Batch: batch, Expected: b.parts[0].Expected,
				SkipValidation: true, ShardEpoch: b.parts[0].ShardEpoch})
	}
	return out, ctx.Err()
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
