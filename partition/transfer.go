package partition

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition/shim"
	"github.com/flotilla-log/flotilla/partition/transport"
)

const (
	// transferReady is how long a transfer of leadership waits, at most, until the successor has everything.
	transferReady = 2 * time.Second
	// transferMax bounds the transfer itself. hashicorp/raft refuses proposals while it waits for the successor to be
	// elected, for an election timeout, which is long here.
	transferMax = 3 * time.Second
	// nominationMax is how long a failed leader waits for one voter to stand for election before it asks the next one.
	// Only after that it tells the others that it does not lead any more, so that no second voter stands.
	nominationMax = 250 * time.Millisecond
)

// sendAgain makes raft send to all followers again, by proposing a barrier. Nobody waits for it.
func (r *Replica) sendAgain() {
	if r.raft.State() == raft.Leader {
		r.raft.Barrier(time.Second)
	}
}

// transfer starts a transfer of leadership; proposals wait until undo is called. They do not wait while the successor
// catches up with the entries that are already there.
func (r *Replica) transfer(
	ctx context.Context, to *raft.Server, reason transport.Reason,
) (f raft.Future, undo func(), err error) {
	present := r.raft.LastIndex()
	if _, err := r.successor(ctx, to, present); err != nil {
		return nil, nil, err
	}
	after := func() {}
	if r.cfg.BeforeTransfer != nil {
		after = r.cfg.BeforeTransfer(ctx)
	}
	if !r.seq.pause() {
		after()
		return nil, nil, ErrBusy
	}
	undo = func() {
		r.seq.resume()
		after()
	}
	if !r.seq.waitDrained(ctx.Done()) {
		undo()
		return nil, nil, fmt.Errorf("appends in flight: %w", ctx.Err())
	}
	to, err = r.successor(ctx, to, math.MaxUint64)
	if err != nil {
		undo()
		return nil, nil, err
	}
	_, term := r.Leader()
	r.lastTransfer.Store(&startedTransfer{at: time.Now(), term: term, reason: reason})
	return &transferFuture{Future: r.raft.LeadershipTransferToServer(to.ID, to.Address), r: r,
		term: term}, undo, nil
}

// TransferStarted returns when this replica last asked a successor to take over its leadership, or the zero time.
func (r *Replica) TransferStarted() time.Time {
	if t := r.lastTransfer.Load(); t != nil {
		return t.at
	}
	return time.Time{}
}

// successor waits until the given voter, or any voter, has all entries up to an index. With all of them, the transfer
// itself takes no longer than an election. A voter that lacks entries would not be elected.
func (r *Replica) successor(ctx context.Context, to *raft.Server, upTo uint64) (*raft.Server, error) {
	ctx, cancel := context.WithTimeout(ctx, transferReady)
	defer cancel()
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for {
		s, any := r.ready(to, upTo)
		if s != nil {
			return s, nil
		}
		if !any {
			return nil, errors.New("there is no other voter that could be reached")
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, fmt.Errorf("no successor has all records yet: %w", ErrBusy)
		}
	}
}

// ready returns the given voter, or any, if it has all entries up to an index and its broker is heard. any is false if
// that will not come.
func (r *Replica) ready(to *raft.Server, upTo uint64) (s *raft.Server, any bool) {
	_, term := r.Leader()
	last := min(r.raft.LastIndex(), upTo)
	for _, s := range r.raft.GetConfiguration().Configuration().Servers {
		if s.Suffrage != raft.Voter || s.ID == r.cfg.LocalID || to != nil && s.ID != to.ID || r.group.Gone(s.Address) {
			continue
		}
		if f, ok := r.group.Follower(s.ID, term); ok && f.Match >= last {
			return &s, true
		}
		any = true
	}
	return nil, any
}

// nominate has another voter stand for election. It is for a leader that has failed while its broker goes on: otherwise
// the others would notice with the next round of claims only. The voter with the most entries is asked first, since a
// voter that lacks an entry of a quorum is not elected. If the wrong one was asked, its campaign has at least told the
// others that there is no leader. asked counts calls that were not answered in time; they end with the group.
func (r *Replica) nominate(asked *sync.WaitGroup) {
	req := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax,
		ID: []byte(r.cfg.LocalID), Addr: []byte(r.cfg.LocalAddr)}}
	for _, s := range r.nominees() {
		done := make(chan error, 1)
		asked.Go(func() { done <- r.group.TimeoutNow(s.ID, s.Address, req, &raft.TimeoutNowResponse{}) })
		select {
		case err := <-done:
			if err == nil {
				return
			}
		case <-time.After(nominationMax):
		}
	}
}

// nominees are the voters that could be reached, the one that acknowledged the most entries first.
func (r *Replica) nominees() []raft.Server {
	term := r.raft.CurrentTerm()
	match := func(s raft.Server) uint64 { f, _ := r.group.Follower(s.ID, term); return f.Match }
	servers := slices.DeleteFunc(slices.Clone(r.raft.GetConfiguration().Configuration().Servers),
		func(s raft.Server) bool {
			return s.ID == r.cfg.LocalID || s.Suffrage != raft.Voter || r.group.Gone(s.Address)
		})
	slices.SortStableFunc(servers, func(a, b raft.Server) int { return cmp.Compare(match(b), match(a)) })
	return servers
}

// transferFuture ends a transfer that takes too long, by giving up leadership: raft has no other way to end one, and
// refuses proposals meanwhile. Whoever is elected then goes on.
type transferFuture struct {
	raft.Future
	r    *Replica
	term uint64
}

// Error implements raft.Future. A raft that is shut down never answers a transfer that it has not begun.
func (f *transferFuture) Error() error {
	shim.EndWith(f.Future, f.r.halted)
	done := make(chan error, 1)
	go func() { done <- f.Future.Error() }()
	timer := time.NewTimer(transferMax)
	defer timer.Stop()
	for {
		select {
		case err := <-done:
			return err
		case <-f.r.halted:
			return raft.ErrRaftShutdown
		case <-timer.C:
			f.r.group.StepDown(f.term)
		}
	}
}
