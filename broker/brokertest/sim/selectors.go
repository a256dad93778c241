package sim

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// selectiveQueue has priorities and message groups. Its consumers use selectors, credit and drains.
const selectiveQueue = "consumers-selective"

// classes is the number of each publisher's groups, and of the consumers. Each consumer's selector excludes one class.
const classes = 3

func (p posting) class() int { return p.number % classes }

func (p posting) group() posting { return posting{p.publisher, p.class()} }

func (p posting) classify(m *mq.Message) {
	m.JMS = &mq.JMS{Group: fmt.Sprint(p.group())}
	m.Priority = uint8(p.number % (classes + 1)) // it varies within a group, and must not reorder it
	m.Headers = mq.Table{"class": int32(p.class())}
}

// linkCredit counts the deliveries of a consumer of selectiveQueue.
type linkCredit struct{ allowed, delivered atomic.Int64 }

func (c *connection) selects(info *mq.ConsumerInfo) {
	c.credit = new(linkCredit)
	info.Pull, info.Selector = true, fmt.Sprint("class <> ", c.excluded)
}

// pull grants credit. Sometimes it drains first, after which nothing may arrive without new credit.
func (c *connection) pull(from mq.Consumer) {
	if c.rng.IntN(8) == 0 {
		done := make(chan struct{})
		from.Drain(func() {
			c.credit.allowed.Store(c.credit.delivered.Load())
			close(done)
		})
		select {
		case <-done:
			c.r.checked("drains", 1)
		case <-c.ctx.Done():
			return
		}
	}
	total := c.credit.delivered.Load() + consumerPrefetch/2
	c.credit.allowed.Store(total)
	from.Allow(total)
}

func (c *connection) checkSelected(got *receipt) {
	if got.class() == c.excluded {
		c.r.problem("the selector of consumer %d excludes %v", c.id, got.posting)
	}
	if c.credit.delivered.Add(1) > c.credit.allowed.Load() {
		c.r.problem("consumer %d got %v without credit", c.id, got.posting)
	}
}

// checkGroups requires of each group what a single active consumer guarantees for a queue.
func (l *ledger) checkGroups() error {
	groups := map[posting][]*receipt{}
	for _, r := range l.receipts {
		groups[r.group()] = append(groups[r.group()], r)
	}
	for _, receipts := range groups {
		one := &ledger{single: true, receipts: receipts}
		if err := errors.Join(one.checkOrder(), one.checkOverlap()); err != nil {
			return err
		}
	}
	return nil
}
