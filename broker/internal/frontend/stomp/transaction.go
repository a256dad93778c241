package stomp

import (
	"cmp"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// transaction lasts from BEGIN to COMMIT or ABORT. Its NACKs take effect after the commit.
type transaction struct {
	*jms.Tx
	enlisted []*unacked
}

// transactionOf returns nil if a frame names no transaction.
func (c *conn) transactionOf(f *frame) (*transaction, error) {
	id := f.headers["transaction"]
	t := c.transactions[id]
	if t == nil && id != "" {
		return nil, invalidf("there is no transaction %q", id)
	}
	return t, nil
}

func (c *conn) begin(f *frame) error {
	id := f.headers["transaction"]
	if id == "" || c.transactions[id] != nil {
		return invalidf("BEGIN needs the header transaction, with an ID that is not in use")
	}
	tx, err := c.Begin()
	if err == nil {
		c.transactions[id] = &transaction{Tx: tx}
	}
	return err
}

// enlist adds deliveries of one subscription. The caller holds conn.mu.
func (t *transaction) enlist(verb mq.Verb, all []*unacked) {
	for _, u := range all {
		if u.verb = verb; verb == mq.Ack {
			t.Ack(u.Delivery)
		}
	}
	t.enlisted = append(t.enlisted, all...)
	all[0].subscription.extend(len(all))
}

// extend keeps the deliveries in transactions from counting against the prefetch limit.
func (s *subscription) extend(by int) {
	if s.enlisted += by; s.Prefetch > 0 && !s.closed {
		s.SetPrefetch(s.Prefetch + s.enlisted)
	}
}

// end handles COMMIT and ABORT. After ABORT the client still holds its messages, and may acknowledge them again.
func (c *conn) end(f *frame) error {
	t, err := c.transactionOf(f)
	if t == nil {
		return cmp.Or(err, invalidf("%s needs the header transaction", f.command))
	}
	delete(c.transactions, f.headers["transaction"])
	c.restorePrefetch(t)
	commit := f.command == "COMMIT"
	if !commit {
		t.Rollback()
	} else if err := t.Commit(); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, u := range t.enlisted {
		if commit {
			c.settle(u.verb, u)
		} else if u.verb = 0; u.subscription.closed {
			c.settle(mq.Requeue, u)
		}
	}
	return nil
}

// restorePrefetch precedes a commit, which would otherwise make room for too many messages.
func (c *conn) restorePrefetch(t *transaction) {
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := map[*subscription]int{}
	for _, u := range t.enlisted {
		counts[u.subscription]++
	}
	for s, n := range counts {
		s.extend(-n)
	}
}
