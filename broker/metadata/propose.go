package metadata

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/partition/shim"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const (
	// maxCommandBytes bounds an encoded command.
	maxCommandBytes = 16 << 20
	// proposeTimeout bounds a proposal whose caller set no deadline.
	proposeTimeout = 30 * time.Second
	// attemptTimeout bounds one attempt to propose, of as many as the context allows.
	attemptTimeout = 5 * time.Second
	// retryEvery is the pause between attempts while there is no leader.
	retryEvery = 50 * time.Millisecond
)

// errNotProposed wraps errors of attempts that certainly changed nothing.
var errNotProposed = errors.New("not proposed")

// Propose applies a command once, and returns when this broker's State contains it. It passes the command to the
// leader, and tries again until ctx ends. That is harmless, as the state machine recognises a request that it has
// applied. Without a deadline in ctx, Propose gives up after proposeTimeout.
//
// Errors: the command's own *api.Error, ErrNoLeader, ErrOutcomeUnknown, ErrClosed.
func (n *Node) Propose(ctx context.Context, c Command) (Result, error) {
	if err := c.check(n.Latest()); err != nil {
		if errors.Is(err, catalog.ErrShare) {
			n.catalogFull.Log("error", err)
		}
		noteRefusal(n.cfg.Refusals, err)
		return Result{}, err
	}
	c, err := n.sealCommand(c)
	if err != nil {
		return Result{}, err
	}
	data, err := encodeCommand(randomName(), c)
	if err != nil {
		return Result{}, err
	}
	if len(data) > maxCommandBytes {
		return Result{}, api.Errorf(api.CodeInvalidRequest, "the change is too large: %d bytes of at most %d", len(data),
			maxCommandBytes)
	}
	if _, bounded := ctx.Deadline(); !bounded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, proposeTimeout)
		defer cancel()
	}
	o, err := n.proposeUntil(ctx, data)
	if err != nil {
		return Result{}, fmt.Errorf("%s: %w", c.kind(), err)
	}
	if err := n.waitApplied(ctx, o.Result.Index); err != nil {
		return o.Result, fmt.Errorf("%s: committed, but not yet applied on this broker: %w", c.kind(), err)
	}
	noteRefusal(n.cfg.Refusals, o.err())
	return o.Result, o.err()
}

func (n *Node) proposeUntil(ctx context.Context, data []byte) (outcome, error) {
	verdict, last := ErrNoLeader, error(nil)
	before, marked := n.fsm.index.Load(), false
	for {
		o, err := n.attempt(ctx, data)
		if o.Failed && o.Message == errLateRetry.Error() {
			return outcome{}, fmt.Errorf("%w: %s", ErrOutcomeUnknown, o.Message)
		}
		if err == nil {
			return o, nil
		}
		if n.ctx.Err() != nil {
			return outcome{}, ErrClosed
		}
		if last = err; !errors.Is(err, errNotProposed) {
			verdict = ErrOutcomeUnknown
			if !marked && n.Latest().Level >= feature.FanOut {
				if data, err = asRetry(data, before); err != nil {
					return outcome{}, err
				}
				marked = true
			}
		}
		select {
		case <-ctx.Done():
			return outcome{}, fmt.Errorf("%w: %w (last attempt: %w)", verdict, ctx.Err(), last)
		case <-n.ctx.Done():
			return outcome{}, ErrClosed
		case <-time.After(retryEvery):
		}
	}
}

// attempt proposes once, here or at the leader. An error that does not wrap errNotProposed leaves the outcome open.
func (n *Node) attempt(ctx context.Context, data []byte) (outcome, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	if n.IsLeader() {
		return n.applyHere(ctx, data)
	}
	addr, _ := n.raft.LeaderWithID()
	if addr == "" || addr == ServerAddress(n.cfg.Identity.Broker()) {
		return outcome{}, fmt.Errorf("%w: no leader is known", errNotProposed)
	}
	ctx, stop := n.untilReplaced(ctx, addr)
	defer stop()
	reply, err := methodPropose.ask(ctx, n.cfg.Transport, addr, data)
	if err != nil {
		return outcome{}, err
	}
	if reply.NotProposed != "" {
		return outcome{}, fmt.Errorf("%w: %s", errNotProposed, reply.NotProposed)
	}
	return reply.Outcome, nil
}

// applyHere proposes as the leader.
func (n *Node) applyHere(ctx context.Context, data []byte) (outcome, error) {
	timeout := attemptTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = max(time.Until(deadline), time.Millisecond)
	}
	f := n.raft.Apply(data, timeout)
	err := waitFuture(ctx, f)
	switch {
	case err == nil:
		o, ok := f.Response().(outcome)
		if !ok {
			return outcome{}, fmt.Errorf("%w: %v", ErrMalformed, f.Response())
		}
		return o, nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress),
		errors.Is(err, raft.ErrEnqueueTimeout):
		return outcome{}, fmt.Errorf("%w: %w", errNotProposed, err)
	default:
		return outcome{}, err
	}
}

// waitFuture waits for a Raft future or the context. A future that is given up must not be used again.
func waitFuture(ctx context.Context, f raft.Future) error {
	givenUp := make(chan struct{})
	defer close(givenUp)
	shim.EndWith(f, givenUp)
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// waitApplied waits until this node's state machine has applied the command at index.
func (n *Node) waitApplied(ctx context.Context, index uint64) error {
	for {
		ch := n.fsm.applied.Wait()
		if n.fsm.index.Load() >= index {
			return nil
		}
		select {
		case <-ch:
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ErrOutcomeUnknown, ctx.Err())
		case <-n.ctx.Done():
			return ErrClosed
		}
	}
}

// untilReplaced returns a context that ends when another broker than leader leads the group. A call to a leader that
// has lost its power would otherwise wait for its timeout, long after the election.
func (n *Node) untilReplaced(ctx context.Context, leader raft.ServerAddress) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		for {
			changed := n.Changed()
			if now, _ := n.raft.LeaderWithID(); now != "" && now != leader {
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, cancel
}
