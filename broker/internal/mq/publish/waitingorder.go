package publish

// A dead letter that a full queue has refused is sent again. The letters behind it may travel in later batches, when
// the queue has room again. They get the same refusal without being sent, so that they do not overtake it.

// waitsWith returns the collector of an entry that is sent again if its queue is full, or nil.
func (e entry) waitsWith() *collector {
	c, moved := e.receipt.publisher.(*collector)
	if !moved || e.receipt.due || !c.letters[e.receipt.sequence].waits {
		return nil
	}
	return c
}

// noteRefusal remembers that the queue was full for these entries.
func (p *producer) noteRefusal(entries []entry, refusal error) {
	for _, e := range entries {
		if c := e.waitsWith(); c != nil {
			c.refusals.Store(p.o, refusal)
		}
	}
}

// keepOrder fails the entries that follow a refused dead letter, and returns the others.
func (p *producer) keepOrder(entries []entry) []entry {
	kept := entries[:0]
	for _, e := range entries {
		var refusal any
		if c := e.waitsWith(); c != nil {
			refusal, _ = c.refusals.Load(p.o)
		}
		if refusal == nil {
			kept = append(kept, e)
		} else {
			p.s.finish(p.o, []entry{e}, refusal.(error))
		}
	}
	clear(entries[len(kept):])
	return kept
}
