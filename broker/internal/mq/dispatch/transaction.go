package dispatch

import "github.com/flotilla-log/flotilla/broker/internal/mq"

// BeginCommit returns the queue of deliveries that a transaction acknowledges, and whether the consumer holds them all,
// as far as this broker knows. EndCommit must follow in either case.
func (c *consumer) BeginCommit(tokens []mq.Token) (q *mq.Queue, held bool) {
	if m := c.unlessMerged(func() { held = c.beginCommit(tokens) }); m != nil {
		held = m.beginCommit(tokens)
	}
	return c.p.queue, held
}

func (c *consumer) beginCommit(tokens []mq.Token) (held bool) {
	c.committing += len(tokens)
	c.excused += len(tokens)
	for _, t := range tokens { // a durable queue checks its own locks
		if since, ok := c.held[t]; !ok || c.p.queue.Topic == "" && since.Before(c.revokedAt) {
			return false
		}
	}
	return true
}

// EndCommit follows BeginCommit. After a commit it settles the tokens, which gives the consumer its credit back.
func (c *consumer) EndCommit(tokens []mq.Token, committed bool) {
	if committed {
		c.Settle(mq.Ack, tokens...)
	}
	if m := c.unlessMerged(func() { c.committing -= len(tokens) }); m != nil {
		m.endCommit(tokens)
	}
}
