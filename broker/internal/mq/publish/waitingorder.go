package publish

import "github.com/flotilla-log/flotilla/broker/internal/mq"

// A dead letter that a full queue has refused is sent again. The letters behind it may be smaller, or travel in later
// batches, when the queue has room again. They get the same refusal, so that they do not overtake it.

// waitsWith returns the collector of an entry that is sent again if its queue is full, or nil.
func (e entry) waitsWith() *collector {
	c, moved := e.receipt.publisher.(*collector)
	if !moved || e.receipt.due || !c.letters[e.receipt.sequence].waits {
		return nil
	}
	return c
}

// noteRefusal remembers that a queue was full for an entry. Nothing waits for one that exceeds the limit by itself.
func (p *producer) noteRefusal(e entry, q *mq.Queue, refusal error) {
	unfit := q.Settings.MaxBytes >= 0 && int64(len(e.message.Body)) > q.Settings.MaxBytes
	if c := e.waitsWith(); c != nil && !unfit && q.Settings.Overflow != mq.RejectPublishDeadLetter {
		c.refusals.Store(p.o, refusal)
	}
}

// earlierRefusal returns the refusal of a dead letter that an entry must not overtake, or nil.
func (p *producer) earlierRefusal(e entry) error {
	c := e.waitsWith()
	if c == nil {
		return nil
	}
	stored, _ := c.refusals.Load(p.o)
	refusal, _ := stored.(error)
	return refusal
}

// keepOrder fails the entries that follow a refused dead letter, and returns the others.
func (p *producer) keepOrder(entries []entry) []entry {
	kept := entries[:0]
	for _, e := range entries {
		if refusal := p.earlierRefusal(e); refusal != nil {
			p.s.finish(p.o, []entry{e}, refusal)
		} else {
			kept = append(kept, e)
		}
	}
	clear(entries[len(kept):])
	return kept
}
