package amqp10

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// transactionIDMax is the specification's limit, in bytes.
const transactionIDMax = 32

var (
	errUnknownTransaction = unknownTransaction.errorf("the transaction is not open on this connection")
	errLinkEnded          = illegalState.errorf("a link was detached before its message had arrived")
)

// transaction is an open local transaction. It belongs to the reader.
type transaction struct {
	*jms.Tx
	controller *producer
	retired    []*outgoing // the deliveries whose outcome depends on the commit
	refused    error       // why a message was rejected; belongs to the writer until the discharge
}

func coordinatorTarget(desired codec.Value) (codec.Value, error) {
	if desired.Has("amqp:distributed-transactions") && !desired.Has("amqp:local-transactions") {
		return nil, jms.ErrXA
	}
	return codec.Coordinator.With([]codec.Symbol{
		"amqp:local-transactions", "amqp:multi-txns-per-ssn", "amqp:multi-ssns-per-txn",
	}), nil
}

// splitState returns the transaction of a delivery state, if it has one, and its outcome.
func splitState(state codec.Value) (id string, outcome codec.Value, err error) {
	d, f := state.Composite()
	if d != codec.TransactionalState {
		return "", state, f.Err
	}
	if b := f.Binary(); len(b) > 0 && len(b) <= transactionIDMax {
		return string(b), f.Next(), nil
	}
	return "", nil, fmt.Errorf("a transaction ID must have 1 to %d bytes", transactionIDMax)
}

// control carries out a message to the coordinator.
func (p *producer) control(in *incoming) error {
	if in.settled {
		return p.fail(p, illegalState.errorf("a message to the coordinator must not be settled"))
	}
	s, err := splitSections(in.payload)
	var outcome codec.Value
	switch d, f := s.value(codec.AMQPValue).Composite(); {
	case err != nil:
	case d == codec.Declare && f.Present():
		err = jms.ErrXA
	case d == codec.Declare:
		outcome, err = p.declare()
	case d == codec.Discharge:
		err = p.discharge(&f)
	default:
		err = decodeError.errorf("the coordinator accepts only declare and discharge")
	}
	if cause := context.Cause(p.model.Context()); cause != nil && err != nil {
		return cause // the outcome of a commit may be unknown, and a rejection would mean a rollback
	}
	p.answer(in, outcome, err)
	return nil
}

func (p *producer) declare() (codec.Value, error) {
	tx, err := p.model.Begin()
	if err != nil {
		return nil, err
	}
	p.declared++
	id := binary.BigEndian.AppendUint64(nil, p.declared)
	p.transactions[string(id)] = &transaction{Tx: tx, controller: p}
	return codec.Declared.With(id), nil
}

func (c *conn) discharge(f *codec.Fields) (err error) {
	id, fail := string(f.Required().Binary()), f.Bool()
	if err := c.awaitCallbacks(); err != nil { // clients commit without waiting for the outcomes of their sends
		return err
	}
	t := c.transactions[id]
	switch {
	case f.Err != nil:
		return malformed("discharge", f.Err)
	case t == nil:
		return errUnknownTransaction
	case fail:
		t.Rollback()
	case t.refused != nil:
		t.Rollback()
		err = rolledBack.errorf("the transaction was rolled back, because a message was rejected: %v", t.refused)
	default:
		err = t.Commit()
	}
	c.conclude(id, !fail && err == nil)
	return err
}

// failTransaction prevents the commit of a transaction, if it is open.
func (c *conn) failTransaction(id string, cause error) {
	if t := c.transactions[id]; t != nil {
		t.Fail(cause)
	}
}

// rollBackAll ends the transactions that this link has declared.
func (p *producer) rollBackAll() {
	for id, t := range p.transactions {
		if t.controller == p {
			t.Rollback()
			p.conclude(id, false)
		}
	}
}

// conclude forgets a transaction and updates its deliveries. After a rollback, the client keeps those that it has not
// settled, and the others are requeued.
func (c *conn) conclude(id string, committed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var outcomes settlements
	for _, o := range c.transactions[id].retired {
		s := o.consumer.session
		switch kept := s.unsettled[o.id] == o; {
		case committed:
			if o.provisional != mq.Ack {
				outcomes.add(o.provisional, o)
			}
			if kept {
				delete(s.unsettled, o.id)
				s.send(codec.Disposition, roleSender, o.id, nil, true, outcomeOf[o.provisional])
			}
		case !kept:
			outcomes.add(mq.Requeue, o)
		}
		o.provisional = 0
	}
	delete(c.transactions, id)
	outcomes.apply(c.model)
}
