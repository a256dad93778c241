package route

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// leaderCheck is how often an unanswered attempt checks whether its leader was replaced.
const leaderCheck = 200 * time.Millisecond

// LeaderCall describes a request to the leader of a partition. All such requests follow one rule:
//
//  1. An attempt that failed because leadership is moving is repeated, until the caller's context ends.
//  2. A leader that is frozen or cut off never answers, so an attempt is cancelled once another broker leads.
//  3. An attempt that may have taken effect is repeated only if the request is idempotent. Other requests are not
//     cancelled either, because only the old leader's answer can still tell their outcome.
//
// The partition's deletion ends the call with CodeUnknownTopicOrPartition.
type LeaderCall struct {
	// Partition may be empty in Repeat, if an attempt goes to several leaders or to a fixed broker.
	Partition api.TopicPartition
	// ID, unless it is 0, keeps attempts from reaching a recreated topic of the same name.
	ID api.PartitionID
	// Idempotent says that executing the request twice does no harm.
	Idempotent bool
	// AttemptTimeout bounds each attempt. 0: only the caller's context does.
	AttemptTimeout time.Duration
	// AlsoRetry selects further errors to wait out, such as throttling. It may be nil.
	AlsoRetry func(error) bool
	// Lifetime stops the retries when it ends, as Config.Context does. It may be nil.
	Lifetime context.Context
}

// CallLeader makes attempts until one has a final outcome, and otherwise returns the last error. An earlier attempt
// may have taken effect even if the last one has not.
func CallLeader[T any](
	ctx context.Context, r *Router, c LeaderCall, ask func(context.Context, raft.ServerAddress) (T, error),
) (out T, err error) {
	err = r.Repeat(ctx, &c, func() (err error) {
		out, err = TryLeader(ctx, r, &c, ask)
		return err
	})
	return out, err
}

// AskLeader is CallLeader for an idempotent request that waits out all retriable errors. ask may be called more than
// once, also after a leader that did not answer.
func AskLeader[T any](
	ctx context.Context, r *Router, tp api.TopicPartition, ask func(context.Context, raft.ServerAddress) (T, error),
) (out T, err error) {
	return CallLeader(ctx, r, LeaderCall{Partition: tp, Idempotent: true, AlsoRetry: Retriable}, ask)
}

// Retriable reports whether an error has a retriable code.
func Retriable(err error) bool { return api.CodeOf(err).Retriable() }

// TryLeader makes one attempt of CallLeader. Its error has passed through CallError.
func TryLeader[T any](
	ctx context.Context, r *Router, c *LeaderCall, ask func(context.Context, raft.ServerAddress) (T, error),
) (out T, err error) {
	leader, err := r.leaderFor(c)
	if err != nil {
		return out, err
	}
	var cancel context.CancelFunc
	if c.Idempotent {
		ctx, cancel = r.Attempt(ctx, c.Partition, leader, c.AttemptTimeout)
	} else {
		ctx, cancel = withTimeout(ctx, c.AttemptTimeout)
	}
	defer cancel()
	out, err = ask(ctx, metadata.ServerAddress(leader))
	if err != nil {
		return out, r.CallError(err, new(c.Partition))
	}
	return out, nil
}

// Repeat is the loop of CallLeader, for callers that have work to do around each TryLeader.
func (r *Router) Repeat(ctx context.Context, c *LeaderCall, attempt func() error) error {
	for {
		moved := r.WatchLeaders()
		err := attempt()
		if err == nil || !r.mayRepeat(c, err) {
			return err
		}
		moved(ctx)
		if ctx.Err() != nil {
			return err
		}
	}
}

func (r *Router) mayRepeat(c *LeaderCall, err error) bool {
	switch {
	case r.Context.Err() != nil, c.Lifetime != nil && c.Lifetime.Err() != nil:
		return false
	case !c.Idempotent && !NotStored(err):
		return false
	case api.CodeOf(err) == api.CodeUnknownTopicOrPartition && r.deleted(c):
		return false
	}
	return anywhere.Transient(err) || c.AlsoRetry != nil && c.AlsoRetry(err)
}

// deleted reports whether this broker, too, lacks the partition. Otherwise the leader's metadata may lag.
func (r *Router) deleted(c *LeaderCall) bool {
	if c.Partition.Topic == "" {
		return false
	}
	_, err := r.leaderFor(c)
	return api.CodeOf(err) == api.CodeUnknownTopicOrPartition
}

func (r *Router) leaderFor(c *LeaderCall) (api.BrokerID, error) {
	if c.ID == 0 {
		return r.FindLeader(c.Partition)
	}
	leader, err := r.LeaderByID(c.Partition, c.ID)
	if err == nil && leader == api.NoBroker {
		err = UnknownPartition(c.Partition)
	}
	return leader, err
}

// FindLeader returns the leader of a partition, or else NoBroker with CodeUnknownTopicOrPartition or, during an
// election, CodeLeaderNotAvailable.
func (r *Router) FindLeader(tp api.TopicPartition) (api.BrokerID, error) {
	p := r.Metadata.Latest().Find(tp)
	if p == nil {
		return api.NoBroker, UnknownPartition(tp)
	}
	leader := r.Leader(p)
	if leader == api.NoBroker {
		return leader, r.LeaderElsewhere(tp, leader)
	}
	return leader, nil
}

// Attempt returns the context for one idempotent request to a leader. The context ends when another broker leads the
// partition, and after timeout unless that is 0. It is for pipelines, which have several attempts in flight.
func (r *Router) Attempt(
	ctx context.Context, tp api.TopicPartition, leader api.BrokerID, timeout time.Duration,
) (context.Context, context.CancelFunc) {
	return untilReplaced(ctx, timeout, func() bool {
		now, err := r.FindLeader(tp)
		return err == nil && now != leader
	})
}

// untilReplaced returns a context that ends when replaced returns true. Only an attempt that takes longer than
// leaderCheck costs a goroutine, which ends with the context.
func untilReplaced(
	ctx context.Context, timeout time.Duration, replaced func() bool,
) (context.Context, context.CancelFunc) {
	attempt, cancel := withTimeout(ctx, timeout)
	timer := time.AfterFunc(leaderCheck, func() {
		defer cancel()
		for attempt.Err() == nil && !replaced() {
			wake.Pause(attempt, leaderCheck)
		}
	})
	return attempt, func() {
		timer.Stop()
		cancel()
	}
}

func withTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, timeout)
}
