package commit

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
)

const (
	// baseTimeout is how long the transaction of a lost broker can hold back readers. Large transactions get more.
	baseTimeout                    = 5 * time.Second
	bytesPerSecond, partsPerSecond = 2 << 20, 50
	// abortWait bounds the request to abort. If it fails, the transaction times out.
	abortWait = time.Second
	// partsAtOnce bounds the requests of one transaction that are in flight, and workingBytes their batches.
	partsAtOnce, workingBytes = 32, 16 << 20
)

func (p *plan) timeout() time.Duration {
	extra := p.bytes/bytesPerSecond + (len(p.sends)+len(p.acks))/partsPerSecond
	return min(baseTimeout+time.Duration(extra)*time.Second, patience)
}

func (p *plan) concurrency() int {
	largest := batchBytes
	for _, part := range p.sends {
		for _, batch := range part.batches {
			largest = max(largest, len(batch[0].message.Body))
		}
	}
	return min(max(workingBytes/largest, 1), partsAtOnce)
}

// commitAll commits through a coordinator.
func (s *Service) commitAll(ctx context.Context, x *producer, p *plan) error {
	if err := s.begin(ctx, x, p.timeout()); err != nil {
		return err
	}
	if err := s.prepareAll(ctx, x, p); err != nil {
		s.abort(x)
		return err
	}
	switch err := s.end(ctx, x, true); {
	case err == nil:
		return nil
	case api.CodeOf(err) == api.CodeInvalidTransactionState:
		return api.Errorf(api.CodeRequestTimedOut, "the transaction timed out and was rolled back")
	default:
		s.abort(x) // has no effect after a commit
		return errUnknown(err)
	}
}

// begin makes sure that the producer is valid. That aborts what an earlier process has left open under its ID.
func (s *Service) begin(ctx context.Context, x *producer, timeout time.Duration) error {
	if x.timeout == timeout {
		return nil
	}
	x.timeout = 0
	tp, err := s.cfg.CoordinatorOf(ctx, x.ref.TransactionalID)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, baseTimeout)
	defer cancel()
	return s.ask(ctx, tp, func(ctx context.Context, to raft.ServerAddress) (err error) {
		req := api.InitTransactionsRequest{TransactionalID: x.ref.TransactionalID, Timeout: timeout}
		if x.ref.Producer, err = methodInit.Call(ctx, s.route.Peers, to, req); err == nil {
			x.timeout = timeout
		}
		return err
	})
}

// prepareAll stores all parts, and returns the first failure.
func (s *Service) prepareAll(ctx context.Context, x *producer, p *plan) error {
	ctx, cancel := context.WithTimeout(ctx, x.timeout)
	defer cancel()
	first := make(chan error, len(p.acks)+len(p.sends))
	note := func(_ bool, err error) error {
		if err != nil {
			first <- err
			cancel()
		}
		return err
	}
	var g panics.Group
	g.SetLimit(p.concurrency())
	for _, part := range p.acks {
		g.Go(func() error { return note(s.prepare(ctx, part, prepareRequest{ref: x.ref})) })
	}
	for _, part := range p.sends {
		g.Go(func() error { return note(s.append(ctx, part, x.ref)) })
	}
	if err := g.Wait(); len(first) == 0 {
		return err
	}
	return <-first
}

func (s *Service) abort(x *producer) {
	ctx, cancel := context.WithTimeout(s.route.Context, abortWait)
	defer cancel()
	_ = s.end(ctx, x, false)
}

// end returns nil if the transaction has the requested outcome.
func (s *Service) end(ctx context.Context, x *producer, commit bool) error {
	timeout := x.timeout
	x.timeout = 0
	tp, err := s.cfg.CoordinatorOf(ctx, x.ref.TransactionalID)
	if err != nil {
		return err
	}
	req := api.EndTransactionRequest{TransactionRef: x.ref, Commit: commit, NextEpoch: true}
	return s.ask(ctx, tp, func(ctx context.Context, to raft.ServerAddress) error {
		next, err := methodEnd.Call(ctx, s.route.Peers, to, req)
		if err == nil {
			x.ref.Producer, x.timeout = next, timeout
		} else if api.CodeOf(err) == api.CodeConcurrentTransactions {
			return nil // this repeats the decision, and its markers are still being written
		}
		return err
	})
}
