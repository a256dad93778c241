package queues

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/queue"
)

// leaderTerm says in which Raft term a broker leads a partition.
type leaderTerm struct {
	Partition api.PartitionID
	Term      uint64
}

// attempt is the request as a partition sees it; false: the request was not made for that partition. Older brokers name
// no terms.
func (r adminRequest) attempt(p api.PartitionID) (queue.Attempt, bool) {
	i := slices.IndexFunc(r.Terms, func(t leaderTerm) bool { return t.Partition == p })
	if i < 0 {
		return queue.Attempt{Call: r.ID}, len(r.Terms) == 0
	}
	return queue.Attempt{Call: r.ID, Term: r.Terms[i].Term}, true
}

// changeAll has all leaders of a queue purge, seek or drop. When it has succeeded, none of its attempts can have an
// effect any more (queue.Attempt). CodeRequestTimedOut: it may have been carried out in some partitions, or may yet be.
func (q *Queues) changeAll(ctx context.Context, req adminRequest) error {
	_, err := q.changeEach(ctx, req)
	return err
}

// changeEach is like changeAll, and returns the replies of the leaders.
func (q *Queues) changeEach(ctx context.Context, req adminRequest) ([]adminReply, error) {
	t, err := q.findQueue(ctx, req.Browse.QueueRef)
	if err != nil {
		return nil, err
	}
	req.ID = rand.Uint64() | 1
	var named namedTerms
	replies, err := q.askEach(ctx, t.Name, func(ctx context.Context, leader raft.ServerAddress) (adminReply, error) {
		leads, err := methodAdmin.Call(ctx, q.route.Peers, leader,
			adminRequest{Op: opList, Browse: req.Browse, OnlyNamed: true})
		if err != nil {
			return adminReply{}, err
		}
		attempt := req
		attempt.Terms = named.raise(leads.Terms)
		return methodAdmin.Call(ctx, q.route.Peers, leader, attempt)
	})
	if named.newest != nil {
		err = partlyChanged(t.Name, err)
	}
	return replies, err
}

// partlyChanged turns a retriable error into CodeRequestTimedOut, which tells the client that the outcome is unknown.
func partlyChanged(name string, err error) error {
	if err == nil {
		return nil
	}
	if code := api.CodeOf(err); code.Retriable() && code != api.CodeUnknownTopicOrPartition {
		return api.Errorf(api.CodeRequestTimedOut, "queue %q may have been changed, fully or in part: %w", name, err)
	}
	return err
}

// namedTerms are the terms that the attempts of one call were made for. They never go back. Else a deposed leader could
// report the call as done while an attempt is still on its way to the new one.
type namedTerms struct {
	mu     sync.Mutex
	newest map[api.PartitionID]uint64 // nil: no attempt was made
}

// raise notes the terms that a leader has reported, and replaces each by the newest one of its partition.
func (n *namedTerms) raise(terms []leaderTerm) []leaderTerm {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.newest == nil {
		n.newest = map[api.PartitionID]uint64{}
	}
	for i, t := range terms {
		terms[i].Term = max(t.Term, n.newest[t.Partition])
		n.newest[t.Partition] = terms[i].Term
	}
	return terms
}
