package dispatch

import "github.com/flotilla-log/flotilla/broker/internal/mq"

// BeginCommit returns the queue of deliveries that a transaction acknowledges, and whether the consumer holds them all,
// as far as this broker knows. EndCommit must follow in either case.
func (c *consumer) BeginCommit(tokens []mq.Token) (q *mq.Queue, held bool) {
	c.p.mu.Lock()
	defer c.p.mu.Unlock()
	c.committing += len(tokens)
	c.excused += len(tokens)
	for _, t := range tokens { // a durable queue checks its own locks
		if since, ok := c.held[t]; !ok || c.p.queue.Topic == "" && since.Before(c.revokedAt) {
			return c.p.queue, false
		}
	}
	return c.p.queue, true
}

// EndCommit follows BeginCommit. After a commit it settles the tokens, which gives the consumer its credit back.
func (c *consumer) EndCommit(tokens []mq.Token, committed bool) {
	if committed {
		c.Settle(mq.Ack, tokens...)
	}
	c.p.mu.Lock()
	defer c.p.mu.Unlock()
	c.committing -= len(tokens)
}
