package openwire

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

var (
	errNoTransaction = jms.Errorf(jms.RolledBack, "the transaction is not open")
	errNotHeld       = jms.Errorf(jms.RolledBack, "the consumer does not hold a message that it has acknowledged")
	errInterrupted   = jms.Errorf(jms.RolledBack, "the transaction was interrupted by a failover")
)

// transaction is an open local transaction. It belongs to the reader, except for failure, which conn.mu guards.
type transaction struct {
	*jms.Tx
	replayed bool // it may have begun on an earlier connection
	sent     bool
	session  int64 // known after the first send or acknowledgement
	acks     map[*consumer][]*dispatch
	failure  error // prevents the commit
}

// transaction returns nil for a command outside any transaction.
func (c *conn) transaction(id codec.TransactionID) (*transaction, error) {
	switch {
	case id.Type == 0:
		return nil, nil
	case id.Type == codec.XATransaction:
		return nil, jms.ErrXA
	case c.transactions[id.Value] == nil:
		return nil, errNoTransaction
	}
	return c.transactions[id.Value], nil
}

func (c *conn) transact(info *codec.TransactionInfo) error {
	if info.Transaction.Type != codec.LocalTransaction {
		return jms.ErrXA
	}
	id := info.Transaction.Value
	t := c.transactions[id]
	switch info.Operation {
	case codec.Begin:
		if t != nil {
			return nil
		}
		tx, err := c.Begin()
		if err == nil {
			c.transactions[id] = &transaction{Tx: tx, replayed: c.replaying, acks: map[*consumer][]*dispatch{}}
		}
		return err
	case codec.Commit:
		if delete(c.transactions, id); t == nil {
			return errNoTransaction
		}
		return c.commit(t)
	case codec.Rollback:
		if delete(c.transactions, id); t != nil {
			t.Rollback()
			c.locked(t.releaseAcks)
		}
		return nil
	}
	return jms.ErrXA
}

// acknowledge needs conn.mu, as does releaseAcks.
func (t *transaction) acknowledge(k *consumer, dispatches []*dispatch, exact bool) {
	t.session = k.id.Session
	for _, e := range dispatches {
		if e.tx == nil {
			e.tx, t.acks[k] = t, append(t.acks[k], e)
		}
		exact = exact && e.tx == t
	}
	if !exact {
		t.failure = cmp.Or(t.failure, errNotHeld)
	}
}

// releaseAcks undoes the acknowledgements. An open consumer keeps its messages, because the client redelivers them.
func (t *transaction) releaseAcks() {
	for k, dispatches := range t.acks {
		for _, e := range dispatches {
			e.tx = nil
		}
		if k.closed {
			k.settle(mq.Requeue, dispatches)
		}
	}
}

func (c *conn) commit(t *transaction) error {
	acks, err := c.prepare(t)
	stale := errors.Is(err, errNotHeld)
	if err == nil {
		t.Ack(acks...)
		err = t.Commit()
		stale = err != nil && len(acks) > 0
	} else if t.Rollback(); jms.CodeOf(err) != jms.RolledBack {
		err = jms.Errorf(jms.RolledBack, "the transaction was rolled back: %v", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		for k, dispatches := range t.acks {
			k.forget(dispatches)
		}
		return nil
	}
	if t.releaseAcks(); stale && c.faultTolerant {
		// After an ordinary rollback the client would retry its stale messages until it calls them poison, together
		// with the valid ones. After a lost connection it reports the rollback too, and discards its copies.
		return jms.Errorf(jms.Unavailable, "%v", err)
	}
	return err
}

// prepare waits for the outcomes of a transaction's sends, and returns its acknowledgements if it may be committed.
func (c *conn) prepare(t *transaction) (acks []*jms.Delivery, err error) {
	reported := make(chan struct{})
	c.Post(func() { close(reported) })
	select {
	case <-reported:
	case <-c.Context().Done():
		return nil, context.Cause(c.Context())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if t.failure != nil || c.mayLackAcks(t) {
		return nil, cmp.Or(t.failure, errInterrupted)
	}
	for _, dispatches := range t.acks {
		if slices.ContainsFunc(dispatches, func(e *dispatch) bool { return e.settled }) {
			return nil, errNotHeld
		}
		acks = append(acks, deliveries(dispatches)...)
	}
	return acks, nil
}
