package jms

import (
	"cmp"
	"context"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// sending is the mq.Publisher of one message.
type sending struct {
	conn    *Conn
	epoch   *epoch
	done    func(error)
	fanout  bool // it goes to subscriptions
	awaited bool
	receipt string
}

// Send starts to store a message, or adds it to tx unless that is nil. done gets the outcome. A failure prevents the
// commit of tx, unless it is Abandoned. Without tx and done, it aborts the connection. Each queue stores messages in
// the order of the calls.
//
// Each part of a composite destination gets a copy, and so does each repetition of a scheduled message.
func (c *Conn) Send(m *Message, tx *Tx, done func(error)) {
	now := c.server.now().UnixMilli()
	plan, err := c.scheduleOf(m, now)
	if err == nil && plan.job == "" && !m.Destination.composite() {
		c.send(m, nil, tx, done)
		return
	}
	parts, invalid := m.Destination.parts()
	if err = cmp.Or(err, invalid); err != nil {
		c.send(m, err, tx, done)
		return
	}
	done = afterAll(len(parts)*int(plan.repeat+1), done)
	for n := range plan.repeat + 1 {
		one := plan.copyOf(*m, n, now)
		if tx != nil && (len(parts) > 1 || plan.repeat > 0) { // the other copies must not be committed alone
			one.Tolerates = nil
		}
		if one.ID == "" {
			one.ID = c.newID()
		}
		if m.Destination.composite() {
			one.OriginalDestination = m.Destination
		}
		for _, part := range parts {
			one.Destination = part
			c.send(&one, nil, tx, done)
		}
	}
}

// afterAll returns a callback that passes the first error of n outcomes to done, which may be nil.
func afterAll(n int, done func(error)) func(error) {
	if done == nil {
		return nil
	}
	var first error
	return func(err error) {
		first, n = cmp.Or(first, err), n-1
		if n == 0 {
			done(first)
		}
	}
}

// send is Send for one copy. It only reports err, unless that is nil.
func (c *Conn) send(m *Message, err error, tx *Tx, done func(error)) {
	var stored *mq.Message
	if err == nil {
		stored, err = c.admit(m)
	}
	if tx != nil {
		if err == nil {
			err = tx.add(m, stored)
		}
		if err != nil && !Abandoned(err) && !m.tolerates(err) {
			tx.Fail(err)
		}
		if done != nil {
			c.locked(func() { c.post(callback{done: done, err: err}) })
		}
		return
	}
	s, queues := &sending{conn: c, done: done, awaited: m.Awaited, receipt: m.Receipt}, 0
	c.locked(func() {
		s.epoch = c.epoch
		s.epoch.unstored++
	})
	if err == nil {
		s.fanout = stored.Exchange != ""
		queues, err = c.publish(m.Destination, m.Options, mq.Publish{Message: stored, Publisher: s})
	}
	if err != nil && done == nil && m.tolerates(err) {
		s.finish(nil)
	} else if err != nil || queues == 0 {
		s.finish(err)
	}
}

func (m *Message) tolerates(refusal error) bool { return m.Tolerates != nil && m.Tolerates(refusal) }

// admit applies the quota and the limits, and fills in the fields that the broker sets.
func (c *Conn) admit(m *Message) (*mq.Message, error) {
	if c.broker == nil {
		return nil, errNotOpen
	}
	server.Pause(c.ctx, c.broker.Throttled(api.UsesProduce))
	if c.ctx.Err() != nil {
		return nil, context.Cause(c.ctx)
	}
	s, err := toStored(m)
	if err != nil {
		return nil, err
	}
	if len(s.Body) > c.server.MaxBody {
		return nil, Errorf(TooLarge, "the message has %d bytes, and the limit is %d", len(s.Body), c.server.MaxBody)
	}
	if m.ID == "" {
		s.MessageID = c.newID()
	}
	if s.UserID != "" && c.authenticated { // consumers trust it
		s.UserID = c.user
	}
	s.JMS.Origin = c.unique
	if s.Exchange != "" {
		s.JMS.Origin = c.origin
	}
	return s, nil
}

func (c *Conn) newID() string {
	c.serial++
	return messageID(c.unique, c.serial)
}

// messageID has the form that ActiveMQ's client can parse.
func messageID(source string, n uint64) string {
	return "ID:" + source + ":1:1:" + strconv.FormatUint(n, 10)
}

// publish creates the destination if no queue takes the message.
func (c *Conn) publish(to Destination, o QueueOptions, p mq.Publish) (queues int, err error) {
	p.VHost, p.Holder, p.Producer.Protocol = mq.DefaultVHost, &c.holder, c.protocol
	try := func() (err error) {
		queues, err = ops.Invoke(c.ctx, c.broker, mq.OpPublish, mq.Publishing.Publish, p)
		return err
	}
	if err := server.Retry(c.ctx, try); err != nil || queues > 0 {
		return queues, err
	}
	if err := c.prepare(to, o); err != nil || p.Message.Exchange != "" {
		return 0, err
	}
	if err = server.Retry(c.ctx, try); err == nil && queues == 0 {
		err = to.missing()
	}
	return queues, err
}

// Stored implements mq.Publisher. A subscription that has ended with its broker is no concern of the sender.
func (s *sending) Stored(_ uint64, err error) {
	if s.fanout && err != nil && mq.RefusalOf(err) == mq.NotFound {
		err = nil
	}
	s.finish(err)
}

func (s *sending) finish(err error) {
	c := s.conn
	if err != nil && s.receipt != "" {
		err = &ReceiptError{Receipt: s.receipt, Err: err}
	}
	if s.done == nil {
		c.abortOn(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.done != nil {
		c.post(callback{done: s.done, err: err})
	} else if s.epoch.lost == nil {
		s.epoch.lost = err
	}
	if s.epoch.unstored--; s.epoch.unstored == 0 {
		signal(c.stored)
	}
}

// Blocked implements mq.Publisher.
func (s *sending) Blocked(reason string) { s.conn.socket.ReportBlocked(reason) }

// FailsFast implements mq.FailFastPublisher.
func (s *sending) FailsFast() bool { return s.awaited }
