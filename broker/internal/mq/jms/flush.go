package jms

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/server/pushconn"
)

// settlersMax is the number of consumers, closed ones included, at which an epoch ends by itself.
const settlersMax = 1024

// epoch holds the sends and settlements between two flushes. Conn.mu guards it.
type epoch struct {
	unstored int
	lost     error // of the first send that failed without a callback
	revoked  error // see flushSettlements
	settlers map[*Consumer]struct{}
	report   func(error)
}

// ReceiptError is the failure of a request that the client waits for. The reader may have gone on to later requests
// when it aborts the connection, so it names the request for the protocol's last frame.
type ReceiptError struct {
	Receipt string
	Err     error
}

func (e *ReceiptError) Error() string { return e.Err.Error() }

func (e *ReceiptError) Unwrap() error { return e.Err }

// AfterFlush calls done when all earlier sends have an outcome and all earlier settlements are stored. The error
// concerns settlements, and sends without a callback. Only the reader may call it.
func (c *Conn) AfterFlush(done func(error)) {
	c.endEpoch(func(err error) { c.locked(func() { c.post(callback{done: done, err: err}) }) })
}

// Flush waits for what AfterFlush waits for.
func (c *Conn) Flush() error {
	select {
	case err := <-c.flushed():
		return err
	case <-c.ctx.Done():
		return context.Cause(c.ctx)
	}
}

// flushBriefly is the last flush. Each outcome that the client still learns saves it a duplicate.
func (c *Conn) flushBriefly() {
	defer c.stopFlushing()
	defer time.AfterFunc(pushconn.CloseTimeout, c.stopFlushing).Stop()
	<-c.flushed()
}

func (c *Conn) flushed() <-chan error {
	outcome := make(chan error, 1)
	c.endEpoch(func(err error) { outcome <- err })
	return outcome
}

// forgetSettlers bounds the memory of a connection that never flushes.
func (c *Conn) forgetSettlers() {
	var n int
	if c.locked(func() { n = len(c.epoch.settlers) }); n >= settlersMax {
		c.endEpoch(c.abortOn)
	}
}

func (c *Conn) abortOn(err error) {
	if err != nil {
		c.Abort(err)
	}
}

func (c *Conn) endEpoch(report func(error)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.epoch
	e.report, c.epoch = report, new(epoch)
	if c.epochs = append(c.epochs, e); len(c.epochs) == 1 {
		c.workers.Go(func() { c.flushFrom(e) })
	}
}

// flushFrom is the flusher. It runs while there are epochs to report.
func (c *Conn) flushFrom(first *epoch) {
	for group := []*epoch{first}; len(group) > 0; {
		outcomes := map[*Consumer]error{} // one flush of a consumer covers all epochs that had ended before it
		for _, e := range group {
			err := c.awaitSends(e)
			for k := range e.settlers {
				if _, flushed := outcomes[k]; !flushed {
					outcomes[k] = c.flushSettlements(k)
				}
				err = cmp.Or(err, outcomes[k])
			}
			e.report(cmp.Or(err, e.revoked))
		}
		c.locked(func() {
			c.epochs = slices.Clone(c.epochs[len(group):])
			group = c.epochs
		})
	}
}

// flushSettlements passes a loss of locks on to all epochs that have settlements of the consumer by then. The consumer
// reports it only once, although it may concern those, too.
func (c *Conn) flushSettlements(k *Consumer) error {
	err := complete(c.flushing, k.source.Flush)
	if mq.RefusalOf(err) != mq.PreconditionFailed {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range append(slices.Clone(c.epochs), c.epoch) {
		if _, settled := e.settlers[k]; settled {
			e.revoked = err
		}
	}
	return err
}

func (c *Conn) awaitSends(e *epoch) error {
	for unstored, lost := 0, error(nil); ; {
		if c.locked(func() { unstored, lost = e.unstored, e.lost }); unstored == 0 {
			c.lost = cmp.Or(c.lost, lost)
			return c.lost
		}
		select {
		case <-c.stored:
		case <-c.flushing.Done():
			return errClosed
		}
	}
}
