package client

import (
	"errors"
	"log/slog"
	"sync"
	"time"
)

const (
	// explainAfter is how long retries stay silent. An election usually ends sooner.
	explainAfter = 2 * time.Second
	// explainEvery is the least time between two explanations of one client.
	explainEvery = 10 * time.Second
)

// WithOnWait calls f with the error that keeps a consumer, a worker or a request waiting, once its retries have failed
// for 2 s, and then at most every 10 s. The retries go on. f must return quickly, and must not call the client.
//
// Default: the error is logged as a warning. A client without a logger warns slog.Default, and only of what may be a
// mistake in the program's settings: a topic or queue that does not exist, or brokers that it has never reached.
func WithOnWait(f func(error)) Option { return func(c *config) { c.onWait = f } }

// explainer paces the explanations of a client.
type explainer struct {
	mu   sync.Mutex
	last time.Time
}

// explainWait reports the error of an operation that has been retried since a time.
func (c *Client) explainWait(since time.Time, err error) {
	if err == nil || time.Since(since) < explainAfter {
		return
	}
	report := c.reporterOf(err)
	if report == nil {
		return
	}
	c.explainer.pace(func() { report(err) })
}

// pace calls report unless it has done so within explainEvery.
func (e *explainer) pace(report func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if time.Since(e.last) < explainEvery {
		return
	}
	e.last = time.Now()
	report()
}

// warnOfLoss reports an acknowledgement or a commit that has failed, and whose error no call returns. A client without
// a logger warns slog.Default of the refusals that a retry or the end of a rebalance will not cure.
func (c *Client) warnOfLoss(err error, message string, details ...any) {
	details = append(details, "error", err)
	if c.cfg.hasLogger {
		c.cfg.logger.Warn(message, details...)
		return
	}
	e, coded := errors.AsType[*Error](err)
	if !coded || e.Retriable || e.Code == CodeIllegalGeneration || e.Code == CodeUnknownMember {
		return
	}
	c.lossWarnings.pace(func() { slog.Warn("flotilla: "+message, details...) })
}

// reporterOf returns the function that reports the reason for a wait, or nil if the client keeps it to itself.
func (c *Client) reporterOf(reason error) func(error) {
	switch {
	case c.cfg.onWait != nil:
		return c.cfg.onWait
	case c.cfg.hasLogger:
		return func(err error) { c.cfg.logger.Warn("waiting; will retry", "error", err) }
	case c.mayBeMistake(reason):
		return func(err error) { slog.Warn("flotilla: waiting; will retry", "error", err) }
	}
	return nil
}

// mayBeMistake reports whether a wrong name or address would cause an error. The client retries all the same, because a
// topic that is created later and a broker that starts later cause it too.
func (c *Client) mayBeMistake(err error) bool {
	neverReached := errors.Is(err, CodeUnavailable) && !c.reached.Load()
	return neverReached || errors.Is(err, CodeUnknownTopicOrPartition)
}

// explainFetch is explainWait for a partition of a consumer. A broker may have waited for its object store before it
// reports a storage error, so that error is explained at once.
func (k *Consumer) explainFetch(fs *fetchState, err error) {
	since := fs.hunt.since
	if errors.Is(err, CodeStorageError) {
		since = time.Time{}
	}
	k.client.explainWait(since, err)
}

func noLeader(op string, tp TopicPartition) *Error {
	return &Error{Op: op, Code: CodeLeaderNotAvailable, Message: "no leader is known", Retriable: true, Topic: tp.Topic,
		Partition: tp.Partition}
}
