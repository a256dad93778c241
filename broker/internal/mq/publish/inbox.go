package publish

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// source names the messages of one tenant from one other broker.
type source struct {
	broker api.BrokerID
	tenant tenancy.Key
}

// inbox remembers the last request of a source, so that a retry or a late attempt enqueues nothing.
type inbox struct {
	turn           chan struct{} // a lock, which is held while the directory catches up and while selectors run
	stream, serial uint64
	done           int // how many messages of that request have an outcome
	failures       []failure
}

// inboxes holds an inbox for each source. An inbox stays at least as long as its tenant.
type inboxes struct {
	deleted func(tenancy.Key) bool

	mu       sync.Mutex
	bySource map[source]*inbox
	sweepAt  int // the number of inboxes at which those of deleted tenants are removed
}

func newInboxes(deleted func(tenancy.Key) bool) *inboxes {
	return &inboxes{deleted: deleted, bySource: map[source]*inbox{}, sweepAt: sweepMin}
}

func (all *inboxes) of(from source) *inbox {
	all.mu.Lock()
	defer all.mu.Unlock()
	if in := all.bySource[from]; in != nil {
		return in
	}
	if len(all.bySource) >= all.sweepAt {
		maps.DeleteFunc(all.bySource, func(s source, _ *inbox) bool { return all.deleted(s.tenant) })
		all.sweepAt = 2*len(all.bySource) + sweepMin
	}
	in := &inbox{turn: make(chan struct{}, 1)}
	all.bySource[from] = in
	return in
}

// tenantDeleted also returns true for a tenant that this broker does not know yet, which has no volatile queue here.
func (s *Service) tenantDeleted(k tenancy.Key) bool {
	return k != tenancy.Default && s.cfg.Route.Metadata.Latest().Tenant(k) == nil
}

// onEnqueue returns the failures in the order of the messages. A broker of feature level 9 mixes tenants in one
// request, so each tenant's part passes through its own inbox.
func (s *Service) onEnqueue(ctx context.Context, req enqueueRequest) ([]failure, error) {
	parts := map[tenancy.Key][]int{}
	for i, r := range req.messages {
		k := tenancy.Of(r.queue.VHost)
		parts[k] = append(parts[k], i)
	}
	var failures []failure
	for _, k := range slices.Sorted(maps.Keys(parts)) {
		failed, err := s.enqueueOnce(ctx, s.inboxes.of(source{req.from, k}), req, parts[k])
		if err != nil {
			return nil, err
		}
		failures = append(failures, failed...)
	}
	slices.SortFunc(failures, func(a, b failure) int { return cmp.Compare(a.index, b.index) })
	return failures, nil
}

// enqueueOnce enqueues the messages at some indexes of a request, unless the inbox has seen a later request. It stops
// waiting for the directory when ctx ends, and a retry continues with the first message that has no outcome. The caller
// must not change the result.
func (s *Service) enqueueOnce(ctx context.Context, in *inbox, req enqueueRequest, indexes []int) ([]failure, error) {
	select {
	case in.turn <- struct{}{}:
		defer func() { <-in.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if req.stream != in.stream || req.serial > in.serial {
		in.stream, in.serial, in.done, in.failures = req.stream, req.serial, 0, nil
	}
	if req.serial < in.serial {
		return in.failures, nil
	}
	// A lookup does not inherit the deadline. It could fail just before ctx ends, and that would become the outcome.
	lookup, cancel := context.WithCancel(s.ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, cancel)
	defer stop()
	for ; in.done < len(indexes); in.done++ {
		i := indexes[in.done]
		r := req.messages[i]
		q, err := s.cfg.Directory.Queue(lookup, r.queue)
		if err != nil && ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if err == nil {
			err = s.enqueueRelayed(q, r)
		}
		if err = unlessDeleted(err); err != nil {
			in.failures = append(in.failures, failure{i, int(mq.RefusalOf(err)), err.Error()})
		}
	}
	return in.failures, nil
}

func (s *Service) enqueueRelayed(q *mq.Queue, r relayed) error {
	m, _, err := mq.ParseMessage(slices.Clone(r.message)) // a queued body must not keep the whole request in memory
	if err != nil {
		return err
	}
	m.BCC = r.bcc
	return s.enqueueIn(q, r.id, mq.Arrival{Message: m, Delay: r.delay})
}

// enqueue adds a message to a volatile queue of this broker.
func (s *Service) enqueue(name mq.Name, id mq.QueueID, a mq.Arrival) error {
	q, err := s.cfg.Directory.Queue(s.ctx, name)
	if err == nil {
		err = s.enqueueIn(q, id, a)
	}
	return unlessDeleted(err)
}

// enqueueIn adds a message to q, unless q has taken the name of the queue that the message is for.
func (s *Service) enqueueIn(q *mq.Queue, id mq.QueueID, a mq.Arrival) error {
	if id != q.ID && id != (mq.QueueID{}) {
		return nil
	}
	return s.cfg.Homes.Enqueue(q, []mq.Arrival{a})[0]
}

// unlessDeleted treats a message for a deleted queue as if it had arrived just before the deletion.
func unlessDeleted(err error) error {
	if err != nil && mq.RefusalOf(err) == mq.NotFound {
		return nil
	}
	return err
}
