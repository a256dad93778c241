package metadata

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// Server is a member of the metadata group.
type Server struct {
	Broker   api.BrokerID
	ServerID raft.ServerID // see MemberID
	Voter    bool
}

// MemberID is the server ID in the metadata group, "<broker>-<incarnation>", of a broker. A broker whose data directory
// was lost is another member.
func MemberID(id api.BrokerID, incarnation string) raft.ServerID {
	return raft.ServerID(string(ServerAddress(id)) + "-" + incarnation)
}

// changeTimeout bounds the wait for earlier changes of the configuration.
const changeTimeout = 5 * time.Second

// caughtUpWithin is how many entries a member may lack and still count as caught up: the leader gets more all the time.
const caughtUpWithin = 64

// Servers is the group's latest configuration, by broker ID.
func (n *Node) Servers() []Server {
	var out []Server
	for _, s := range n.configuration().Servers {
		if id, ok := ParseServerAddress(s.Address); ok {
			out = append(out, Server{Broker: id, ServerID: s.ID, Voter: s.Suffrage == raft.Voter})
		}
	}
	slices.SortFunc(out, func(a, b Server) int { return int(a.Broker) - int(b.Broker) })
	return out
}

// AddServer adds a broker as nonvoter, or makes it a voter. Leader only: ErrNotLeader.
func (n *Node) AddServer(ctx context.Context, id api.BrokerID, incarnation string, voter bool) error {
	add := n.raft.AddNonvoter
	if voter {
		add = n.raft.AddVoter
	}
	return n.reconfigure(ctx, id,
		func() raft.IndexFuture { return add(MemberID(id, incarnation), ServerAddress(id), 0, changeTimeout) })
}

// DemoteServer takes a broker's vote. Leader only: ErrNotLeader.
func (n *Node) DemoteServer(ctx context.Context, s Server) error {
	return n.reconfigure(ctx, s.Broker,
		func() raft.IndexFuture { return n.raft.DemoteVoter(s.ServerID, 0, changeTimeout) })
}

// RemoveServer removes a member. Leader only: ErrNotLeader.
func (n *Node) RemoveServer(ctx context.Context, s Server) error {
	return n.reconfigure(ctx, s.Broker,
		func() raft.IndexFuture { return n.raft.RemoveServer(s.ServerID, 0, changeTimeout) })
}

// reconfigure changes the configuration. It has something else stored before. If the disk is full, the leader then
// loses its leadership over that entry, and not over a configuration that raft would take for stored
// (logStore.StoreLogs).
func (n *Node) reconfigure(ctx context.Context, id api.BrokerID, change func() raft.IndexFuture) error {
	err := waitFuture(ctx, n.raft.Barrier(changeTimeout))
	if err == nil {
		err = waitFuture(ctx, change())
	}
	if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipLost) {
		err = fmt.Errorf("%w: %w", ErrNotLeader, err)
	}
	if err != nil {
		return fmt.Errorf("metadata group: broker %d: %w", id, err)
	}
	return nil
}

// CaughtUp says whether the broker's node, in this incarnation, has nearly everything that is committed. Leader only.
func (n *Node) CaughtUp(ctx context.Context, id api.BrokerID, incarnation string) (bool, error) {
	target := n.raft.CommitIndex()
	if id == n.cfg.Identity.Broker() {
		return true, nil
	}
	p, err := n.progress(ctx, ServerAddress(id), false)
	if err != nil {
		return false, err
	}
	return p.ServerID == string(MemberID(id, incarnation)) && p.LastIndex+caughtUpWithin >= target &&
		(target < caughtUpWithin || p.LastIndex > 0), nil
}

// TransferLeadership hands leadership to another voter; a graceful stop calls it first. nil if this node does not lead,
// or is the only voter.
func (n *Node) TransferLeadership(ctx context.Context) error {
	if !n.IsLeader() || len(n.voters()) < 2 {
		return nil
	}
	transfer, err := n.awaitTransfer(ctx)
	if err == nil {
		err = waitFuture(ctx, transfer)
	}
	if err != nil && n.IsLeader() {
		return fmt.Errorf("metadata group: hand over leadership: %w", err)
	}
	return nil
}

var errNoSuccessor = errors.New("no other voter has all entries")

// A transfer waits up to successorWait for a voter that has all entries, and checks every successorPoll.
const (
	successorWait = time.Second
	successorPoll = 2 * time.Millisecond
)

// awaitTransfer repeats beginTransfer while a successor catches up. Entries are usually under way, because the
// partitions of this broker have just reported their new leaders.
func (n *Node) awaitTransfer(ctx context.Context) (raft.Future, error) {
	ctx, cancel := context.WithTimeout(ctx, successorWait)
	defer cancel()
	for {
		transfer, err := n.beginTransfer()
		if best, _ := n.successor(); err == nil || best.ID == "" || !n.IsLeader() {
			return transfer, err
		}
		select {
		case <-time.After(successorPoll):
		case <-ctx.Done():
			return nil, err
		}
	}
}

// successor returns the most advanced voter that is reachable and in service. Its ID is empty if there is none.
func (n *Node) successor() (best raft.Server, bestMatch uint64) {
	for _, s := range n.configuration().Servers {
		f, answered := n.group.Follower(s.ID, n.raft.CurrentTerm())
		fit := answered && !n.group.Gone(s.Address) && n.group.Standing(s.Address) == transport.InService
		if s.Suffrage == raft.Voter && fit && f.Match > bestMatch {
			best, bestMatch = s, f.Match
		}
	}
	return best, bestMatch
}

// beginTransfer prefers the most advanced voter that is reachable and in service. Raft would choose by the log alone,
// and refuses proposals while it waits for its choice.
//
// A transfer that has timed out can leave a request with raft's goroutine for that follower. A second transfer then
// blocks behind it, and raft refuses proposals even in later terms. Raft makes no such request for a follower that has
// all entries, so a further transfer in a term goes only to one of those.
func (n *Node) beginTransfer() (raft.Future, error) {
	best, bestMatch := n.successor()
	term := n.raft.CurrentTerm()
	previous := n.transferTerm.Swap(term)
	if previous == term && bestMatch < n.raft.LastIndex() {
		return nil, errNoSuccessor
	}
	if best.ID == "" {
		return n.raft.LeadershipTransfer(), nil
	}
	return n.raft.LeadershipTransferToServer(best.ID, best.Address), nil
}
