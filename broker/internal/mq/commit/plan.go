package commit

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/publish"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// batchBytes bounds a batch of several messages.
const batchBytes = 512 << 10

// plan is a transaction, sorted by queue. Each partition of a queue counts as a queue of its own.
type plan struct {
	sends    map[mq.QueueID]*sends
	acks     map[mq.QueueID]*acks
	volatile []mq.Routed
	bytes    int // of all batches
}

// sends are the messages for one durable queue.
type sends struct {
	queue   *mq.Queue
	entries []entry
	batches [][]entry // the same entries
}

type entry struct {
	message *mq.Message
	to      mq.Destination
}

// acks are the acknowledgements for one durable queue.
type acks struct {
	queue      *mq.Queue
	deliveries []queue.Item
}

// newPlan checks the limits, and sorts the messages.
func newPlan(c mq.Commit) (*plan, error) {
	p, tokens := &plan{sends: map[mq.QueueID]*sends{}, acks: map[mq.QueueID]*acks{}}, 0
	for _, a := range c.Acks {
		tokens += len(a.Tokens)
	}
	for _, m := range c.Transaction.Messages() {
		var volatile []mq.Destination
		for _, to := range m.To {
			if to.Queue.Topic == "" {
				volatile = append(volatile, to)
				continue
			}
			part := p.sends[to.Queue.ID]
			if part == nil {
				part = new(sends)
				p.sends[to.Queue.ID] = part
			}
			part.queue, part.entries = to.Queue, append(part.entries, entry{m.Message, to})
		}
		if volatile != nil {
			p.volatile = append(p.volatile, mq.Routed{Message: m.Message, To: volatile})
		}
	}
	if tokens > mq.MaxTransactionMessages || len(p.sends) > mq.MaxTransactionQueues {
		return nil, mq.Refuse(mq.PreconditionFailed,
			"a transaction can acknowledge at most %d messages, and publish to at most %d durable queues",
			mq.MaxTransactionMessages, mq.MaxTransactionQueues)
	}
	return p, nil
}

func (p *plan) acknowledge(q *mq.Queue, tokens []mq.Token) {
	if q.Topic == "" {
		return
	}
	for _, t := range tokens {
		q = q.Part(t.Partition)
		part := p.acks[q.ID]
		if part == nil {
			part = &acks{queue: q}
			p.acks[q.ID] = part
		}
		part.deliveries = append(part.deliveries, queue.Item{Offset: record.Offset(t.Offset), Turn: t.Turn})
	}
}

// fit adapts a plan to the topics as they are now. Messages for a deleted queue are dropped, as if they had arrived
// just before the deletion.
func (s *Service) fit(ctx context.Context, p *plan) error {
	for _, part := range p.acks {
		if t, err := s.topicOf(ctx, part.queue); err != nil {
			return err
		} else if t == nil {
			return errStale(part.queue)
		}
	}
	p.bytes = 0
	for id, part := range p.sends {
		switch t, err := s.topicOf(ctx, part.queue); {
		case err != nil:
			return err
		case t == nil:
			delete(p.sends, id)
		default:
			limit := s.route.Metadata.Latest().TopicConfig(t, s.route.ID).MaxMessageBytes
			p.bytes += part.split(min(limit, batchBytes), s.cfg.Now().UnixMilli())
		}
	}
	return nil
}

// topicOf returns nil if the queue is certainly deleted.
func (s *Service) topicOf(ctx context.Context, q *mq.Queue) (*metadata.Topic, error) {
	in := func(state *metadata.State) *metadata.Topic {
		if t := state.Topic(q.Topic); t != nil && mq.QueueID(t.ID) == q.TopicID {
			return t
		}
		return nil
	}
	if t := in(s.route.Metadata.Latest()); t != nil {
		return t, nil
	}
	state, err := s.route.UpToDate(ctx)
	if err != nil {
		return nil, s.route.Error(err, nil)
	}
	return in(state), nil
}

// split divides the entries into batches of up to limit bytes, or of one entry, and returns their total size.
func (s *sends) split(limit int, now int64) (total int) {
	s.batches = nil
	first, bytes := 0, record.HeaderSize
	for i, e := range s.entries {
		size := record.RecordSizeMax(publish.Record(e.message, e.to, now, feature.MessageProperties)) // the larger form
		if i > first && bytes+size > limit {
			s.batches, first, bytes = append(s.batches, s.entries[first:i]), i, record.HeaderSize
		}
		bytes, total = bytes+size, total+size
	}
	s.batches = append(s.batches, s.entries[first:])
	return total
}

// sizes returns the argument of queue.Service.Admit, or nil if the queue refuses nothing.
func (s *sends) sizes() []int {
	if set := &s.queue.Settings; set.Overflow == mq.DropHead || set.MaxLength < 0 && set.MaxBytes < 0 {
		return nil
	}
	sizes := make([]int, len(s.entries))
	for i, e := range s.entries {
		if sizes[i] = len(e.message.Body); e.to.Delay > 0 {
			sizes[i] = -1
		}
	}
	return sizes
}

// only returns the part of a map with one.
func only[T any](parts map[mq.QueueID]*T) *T {
	for _, part := range parts {
		return part
	}
	return nil
}
