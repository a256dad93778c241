// Package commit implements mq.Committing.
//
// A transaction that fits one log entry, a batch for one queue or the acknowledgements of one queue, commits in one
// phase. Any other is a transaction of package txn: the queues store transactional batches and prepared
// acknowledgements, the coordinator decides, and its markers resolve both. The client's broker keeps nothing that has
// to survive it.
package commit

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/publish"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// patience bounds a commit with all its retries.
const patience = time.Minute

// Coordinators reaches the coordinators of transactions.
type Coordinators interface {
	ReservedID(n int) string
	InitTransactions(context.Context, api.InitTransactionsRequest) (api.ProducerID, error)
	EndTransaction(context.Context, api.EndTransactionRequest) (api.ProducerID, error)
	Enlist(context.Context, api.TransactionRef, *replicas.Replica) (number uint64, err error)
}

// Config is what a Service needs. All of it is required.
type Config struct {
	Route        *route.Router
	Publisher    *publish.Service
	Log          publish.Log
	Coordinators Coordinators
	// CoordinatorOf returns the partition that coordinates a transactional ID.
	CoordinatorOf func(ctx context.Context, id string) (api.TopicPartition, error)
	Now           func() time.Time
}

// Service commits transactions on its callers' goroutines.
type Service struct {
	cfg   Config
	route *route.Router
	pool  *pool
}

// New returns a Service. Other brokers get answers from Serve on.
func New(cfg Config) *Service {
	return &Service{cfg: cfg, route: cfg.Route, pool: newPool(cfg.Coordinators.ReservedID)}
}

// holder is the mq.Settler of package dispatch.
type holder interface {
	BeginCommit([]mq.Token) (q *mq.Queue, held bool)
	EndCommit(tokens []mq.Token, committed bool)
}

// CommitMessages implements mq.Committing.
func (s *Service) CommitMessages(ctx context.Context, c mq.Commit) (none struct{}, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	defer context.AfterFunc(s.route.Context, cancel)()
	p, err := newPlan(c)
	if err != nil {
		return none, err
	}
	committed := false
	for _, a := range c.Acks {
		h, ok := a.Settler.(holder)
		if !ok {
			return none, mq.Refuse(mq.PreconditionFailed, "only consumed messages can be acknowledged in a transaction")
		}
		q, held := h.BeginCommit(a.Tokens)
		defer func() { h.EndCommit(a.Tokens, committed) }()
		if !held {
			return none, errStale(q)
		}
		p.acknowledge(q, a.Tokens)
	}
	if err := s.store(ctx, p); err != nil {
		return none, err
	}
	committed = true
	s.cfg.Publisher.SendCommitted(ctx, p.volatile)
	return none, nil
}

// store commits the parts for durable queues.
func (s *Service) store(ctx context.Context, p *plan) error {
	if level, err := s.route.Level(feature.JMS, api.CodeCoordinatorNotAvailable); err != nil {
		return err
	} else if level < feature.JMS {
		return api.Errorf(api.CodePolicyViolation,
			"transactions on queues need feature level %d and the cluster has %d: upgrade all brokers first",
			feature.JMS, level)
	}
	for _, part := range p.sends {
		if err := s.awaitEarlier(ctx, part.queue); err != nil {
			return err
		}
	}
	// An attempt is as good as idempotent, because it hides the code of every error after which it may have committed.
	rule := route.LeaderCall{Idempotent: true, AlsoRetry: passing}
	return s.route.Repeat(ctx, &rule, func() error { return s.attempt(ctx, p) })
}

// attempt tries to commit. After any error but one of errUnknown, it has certainly failed.
func (s *Service) attempt(ctx context.Context, p *plan) (err error) {
	if err := s.fit(ctx, p); err != nil {
		return err
	}
	switch {
	case len(p.sends)+len(p.acks) == 0:
		return nil
	case len(p.sends) == 0 && len(p.acks) == 1:
		return s.commitAcks(ctx, only(p.acks))
	}
	producer, err := s.pool.take(ctx)
	if err != nil {
		return s.route.Error(err, nil)
	}
	defer func() { s.pool.put(producer, passing(err)) }()
	if len(p.acks) == 0 && len(p.sends) == 1 && len(only(p.sends).batches) == 1 {
		return s.commitBatch(ctx, producer, only(p.sends))
	}
	return s.commitAll(ctx, producer, p)
}

// passing reports whether a new attempt may not meet an error again.
func passing(err error) bool {
	if err == nil || mq.RefusalOf(err) != 0 {
		return false
	}
	switch api.CodeOf(err) {
	case api.CodeProducerFenced, api.CodeUnknownProducer, api.CodeOutOfOrderSequence, api.CodeTransactionAbortable:
		return true
	default:
		return worthWaiting(err)
	}
}

func errStale(q *mq.Queue) error {
	return mq.Refuse(mq.PreconditionFailed,
		"messages of queue '%s' were requeued or removed before the transaction was committed", q.Name.Name)
}

// errUnknown hides the code of its cause, which would invite a retry.
func errUnknown(cause error) error { return fmt.Errorf("%w: %v", mq.ErrOutcomeUnknown, cause) }
