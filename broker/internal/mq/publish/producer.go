package publish

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// window bounds the batches in flight to one queue.
	window = 4
	// pipelineBytes is the size from which a batch does not wait for those in flight, unless a small one is in
	// flight alone.
	pipelineBytes = 128 << 10
)

// producer appends the entries of an outbox to their queue, and follows the in-doubt rule of package idempotent.
// So a retry neither duplicates nor reorders.
type producer struct {
	s *Service
	o *outbox

	numbers idempotent.Producer // its sequence number is that of batches[0], or of the next batch
	batches []*batch            // without an outcome, in order
}

// batch is a run of entries that is stored as a whole.
type batch struct {
	entries []entry
	inDoubt idempotent.Doubt
	attempt *attempt // nil: none is in flight
}

// limited says that the batch's queue rejects messages at its length limit.
func (b *batch) limited() bool {
	set := &b.entries[len(b.entries)-1].Queue.Settings
	return set.Overflow != mq.DropHead && (set.MaxLength >= 0 || set.MaxBytes >= 0)
}

func (p *producer) drain() {
	for p.fill(); len(p.batches) > 0; p.fill() {
		head := p.batches[0].attempt
		select {
		case <-p.o.news:
		case <-head.done:
			if head.stored() {
				p.advance()
			} else {
				p.repair()
			}
			p.notePassed()
		}
	}
}

// fill starts new batches. One that the leader may refuse travels alone.
func (p *producer) fill() {
	for len(p.batches) < window && !slices.ContainsFunc(p.batches, (*batch).limited) && !p.headEnded() {
		if len(p.batches) == 0 && !p.linger() {
			return
		}
		entries := p.s.take(p.o, min(len(p.batches), 1)*pipelineBytes, batchBytes)
		if entries == nil {
			return
		}
		entries = p.keepOrder(entries)
		if len(entries) == 0 {
			p.notePassed()
			continue
		}
		sequence := p.numbers.Sequence()
		for _, b := range p.batches {
			sequence = record.AddSequence(sequence, int32(len(b.entries)))
		}
		b := &batch{entries: entries}
		b.attempt = p.start(b, sequence, len(p.batches) == 0)
		p.batches = append(p.batches, b)
	}
}

// headEnded says that the attempt of the first batch has an outcome, which is dealt with before anything more is sent.
func (p *producer) headEnded() bool {
	if len(p.batches) == 0 {
		return false
	}
	select {
	case <-p.batches[0].attempt.done:
		return true
	default:
		return false
	}
}

// linger reports whether entries are waiting, and gives a small batch of them time to grow.
func (p *producer) linger() bool {
	entries, bytes := p.s.waiting(p.o)
	if entries > 0 {
		p.o.gate.Wait(bytes)
	}
	return entries > 0
}

// advance confirms the first batch.
func (p *producer) advance() {
	p.o.gate.Stored(len(p.batches[0].entries))
	p.numbers.Advance(len(p.batches[0].entries))
	p.pop(nil)
}

func (p *producer) pop(err error) {
	p.s.finish(p.o, p.batches[0].entries, err)
	p.batches = slices.Delete(p.batches, 0, 1)
}

// repair follows a failure. It waits for the attempts in flight, and then brings one batch after the other to an end.
func (p *producer) repair() {
	defer p.s.setAlarm(p.o, "")
	for _, b := range p.batches {
		p.await(b)
	}
	p.withdrawOrphans()
	for since := time.Now(); len(p.batches) > 0; {
		b, moved := p.batches[0], p.s.cfg.Route.WatchLeaders()
		b.attempt = p.start(b, p.numbers.Sequence(), true)
		a := p.await(b)
		switch code := api.CodeOf(a.err); {
		case a.stored():
			p.advance()
			since = time.Now()
		case a.err == nil:
			p.refuse(b, a.refused)
		case p.s.ctx.Err() != nil:
			p.abort(errClosed)
		case code == api.CodeUnknownTopicOrPartition && p.deleted():
			p.abort(nil) // as if the messages had arrived just before the deletion
		case code == api.CodeStorageFull:
			p.s.setAlarm(p.o, lowOnDisk)
			moved(p.s.ctx)
			p.withdrawOrphans()
			since = time.Now()
		case time.Since(since) > patience:
			p.s.cfg.Route.Logger.Warn("could not store published messages", "topic", p.o.topic, "error", a.err)
			p.abort(a.err)
		case code == api.CodeOutOfOrderSequence, code == api.CodeProducerFenced && !bool(p.inDoubt()):
			p.numbers.Resync(a.err, p.inDoubt())
			moved(p.s.ctx)
		case code == api.CodeProducerFenced: // another writer has used this ID
			p.numbers.DropID()
			p.abort(a.err)
		case code.Retriable() || code == api.CodeInternal:
			moved(p.s.ctx)
			p.withdrawOrphans()
		default:
			p.isolate(b, a.err)
		}
	}
}

// await waits for the attempt of a batch. A stored batch is in doubt, too: behind a failed one it is sent again.
func (p *producer) await(b *batch) *attempt {
	a := b.attempt
	<-a.done
	b.attempt = nil
	if a.stored() {
		b.inDoubt = true
	} else if a.sent {
		b.inDoubt.Note(a.err)
	}
	return a
}

// inDoubt reports whether any batch is in doubt.
func (p *producer) inDoubt() idempotent.Doubt {
	for _, b := range p.batches {
		if b.inDoubt {
			return true
		}
	}
	return false
}

// abort gives all entries of the outbox the same outcome.
func (p *producer) abort(err error) {
	waiting := p.s.take(p.o, 0, math.MaxInt)
	for len(p.batches) > 0 {
		p.pop(err)
	}
	p.s.finish(p.o, waiting, err)
	p.numbers.Restart()
}

// isolate splits a first batch that the topic does not accept, until the message at fault fails alone.
func (p *producer) isolate(b *batch, err error) {
	if b.inDoubt { // its parts could be stored twice
		p.abort(err)
		return
	}
	if half := len(b.entries) / 2; half == 0 {
		p.pop(err)
	} else {
		p.batches = slices.Replace(p.batches, 0, 1, &batch{entries: b.entries[:half]}, &batch{entries: b.entries[half:]})
	}
	p.renumber()
}

// renumber follows a change of the first batch, which was not stored. Neither were those behind it, but a late attempt
// of one must not fit into the new numbering.
func (p *producer) renumber() {
	if p.inDoubt() {
		p.numbers.Restart()
	}
}

// refuse fails the entries of the first batch that are beyond the queue's length limit. The indexes ascend.
func (p *producer) refuse(b *batch, indexes []int) {
	q := b.entries[len(b.entries)-1].Queue
	full := mq.Refuse(mq.Full, "queue '%s' in vhost '%s' is at its length limit", q.Name.Name, q.Name.VHost)
	var kept, refused []entry
	for i, e := range b.entries {
		_, beyond := slices.BinarySearch(indexes, i)
		if beyond {
			p.noteRefusal(e, q, full)
		}
		if beyond || p.earlierRefusal(e) != nil {
			refused = append(refused, e)
		} else {
			kept = append(kept, e)
		}
	}
	clear(b.entries)
	if b.entries = kept; len(kept) == 0 {
		p.pop(nil)
	}
	p.renumber()
	if q.Settings.Overflow == mq.RejectPublishDeadLetter {
		p.s.overflow(p.o, q, refused, full)
	} else {
		p.s.finish(p.o, refused, full)
	}
}

// deleted says that the queue is certainly gone.
func (p *producer) deleted() bool {
	ctx, cancel := context.WithTimeout(p.s.ctx, attemptTimeout)
	defer cancel()
	_, err := p.s.cfg.Route.UpToDate(ctx)
	return err == nil && p.s.topicOf(p.o.address) == nil
}

// topicOf returns nil if this broker's metadata lacks the queue.
func (s *Service) topicOf(a address) *metadata.Topic {
	if t := s.cfg.Route.Metadata.Latest().Topic(a.topic); t != nil && mq.QueueID(t.ID) == a.id {
		return t
	}
	return nil
}
