// Package stream serves the queues that are streams: plain topics, which each consumer reads from an offset.
//
// A consumer lives at its client's broker, and no other broker keeps state for it. Its goroutine fetches committed
// records from the partitions' leaders through package anywhere, decodes some ahead, and delivers them within the
// client's credit. A leader change therefore only delays a fetch. Settling a message gives credit back, and changes
// nothing in the topic.
//
//	stream.go    the Service and its consumers
//	consumer.go  credit and delivery
//	cursor.go    positions, fetching and decoding
//	start.go     the first positions
//	memory.go    the budget
//	status.go    counts, and the consumers of all brokers
//	rates.go     message rates
package stream

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
)

// Log reads partitions at any broker.
type Log interface {
	api.Log
	api.Anywhere
}

// Accounts charges connections, as mq.Connection does.
type Accounts interface {
	Reserve(owner mq.Owner, bytes int) error
	Unreserve(owner mq.Owner, bytes int)
}

// Config is what a Service needs. All but MemoryLimit and Total is required.
type Config struct {
	Route    *route.Router
	Log      Log
	Accounts Accounts
	// Reachable reports whether another broker is worth asking.
	Reachable func(api.BrokerID) bool
	// MemoryLimit is the memory of the whole broker in bytes, or 0.
	MemoryLimit int64
	// Total is what the pools draw on. It may be nil.
	Total *pool.Total
}

// Service reads streams for the clients of one broker. Close stops the consumers' goroutines and waits for them.
// Service.mu is never held together with the lock of a consumer.
type Service struct {
	cfg    Config
	route  *route.Router
	memory *memory
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu sync.Mutex
	// owned has the consumers that run, or whose deliveries are not written yet.
	owned  map[mq.Owner]map[*consumer]struct{}
	meters map[mq.QueueID]*streamMeter // by the ID of the topic
}

// New returns a Service. Other brokers get answers from Serve on.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg, route: cfg.Route, memory: newMemory(cfg.MemoryLimit, cfg.Total),
		owned: map[mq.Owner]map[*consumer]struct{}{}, meters: map[mq.QueueID]*streamMeter{}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Close ends all consumers.
func (s *Service) Close() {
	defer s.wg.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cancel()
}

// Consume starts a consumer of a stream. It has its positions when Consume returns.
func (s *Service) Consume(ctx context.Context, q *mq.Queue, req mq.Consume) (mq.Consumer, error) {
	if err := check(q, req); err != nil {
		return nil, err
	}
	ctx, cancel := s.route.Deadline(ctx)
	defer cancel()
	cursor, err := s.openCursor(ctx, q, req)
	if err != nil {
		return nil, err
	}
	c := newConsumer(s, cursor, req)
	if err := s.cfg.Accounts.Reserve(c.owner, c.reserved); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return nil, api.Errorf(api.CodeShuttingDown, "the broker is shutting down")
	}
	if s.owned[c.owner] == nil {
		s.owned[c.owner] = map[*consumer]struct{}{}
	}
	s.owned[c.owner][c] = struct{}{}
	c.meter = s.meterOf(q)
	c.ctx, c.stop = context.WithCancelCause(s.ctx)
	s.wg.Go(c.run)
	return c, nil
}

// check refuses a consumer that expects an ordinary queue.
func check(q *mq.Queue, req mq.Consume) error {
	managed := req.Managed != nil // then the ACLs of another destination were checked
	switch {
	case req.NoAck && req.Stream != nil && req.Stream.NoPrefetch:
		return Unsupported(q, mq.PreconditionFailed, "a consumer without a prefetch count")
	case req.NoAck:
		return Unsupported(q, mq.NotImplemented, "automatic acknowledgement")
	case req.Stream == nil || managed:
		return Unsupported(q, mq.PreconditionFailed, "a consumer of queues")
	case req.Prefetch == 0 && !req.Pull:
		return Unsupported(q, mq.PreconditionFailed, "a consumer without a prefetch count")
	case req.Priority != 0:
		return Unsupported(q, mq.PreconditionFailed, "a consumer priority")
	}
	return nil
}

// Unsupported refuses something that only ordinary queues can do.
func Unsupported(q *mq.Queue, r mq.Refusal, what string) error {
	return mq.Refuse(r, "%s is not supported by stream '%s': %s", what, q.Name.Name, mq.AsQueueHint(q.Topic))
}

// Release ends the consumers of a closed connection.
func (s *Service) Release(owner mq.Owner) {
	for _, c := range s.ownedBy(owner) {
		c.release()
	}
}

// Consumes reports whether a connection has a consumer.
func (s *Service) Consumes(owner mq.Owner) bool { return len(s.ownedBy(owner)) > 0 }

func (s *Service) ownedBy(owner mq.Owner) []*consumer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.owned[owner]))
}

// forget frees the account of a consumer that has ended. It may be called more than once.
func (s *Service) forget(c *consumer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.owned[c.owner][c]; !known {
		return
	}
	s.cfg.Accounts.Unreserve(c.owner, c.reserved)
	delete(s.owned[c.owner], c)
	if len(s.owned[c.owner]) == 0 {
		delete(s.owned, c.owner)
	}
}

// consumers returns those that run.
func (s *Service) consumers() (list []*consumer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, ofOwner := range s.owned {
		for c := range ofOwner {
			if c.ctx.Err() == nil {
				list = append(list, c)
			}
		}
	}
	return list
}

// Watch cancels the consumers of deleted topics, and tells others of new partitions, until ctx ends.
func (s *Service) Watch(ctx context.Context) {
	for {
		changed := s.route.Metadata.Changed()
		for _, c := range s.consumers() {
			c.checkTopic()
		}
		s.dropMeters()
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// topicOf returns the topic of a stream, or nil if it is deleted or not known here yet.
func (s *Service) topicOf(q *mq.Queue) *metadata.Topic {
	if t := s.route.Metadata.Latest().Topic(q.Topic); t != nil && t.ID == q.TopicID {
		return t
	}
	return nil
}

func errNoStream(n mq.Name) error {
	return mq.Refuse(mq.NotFound, "no queue '%s' in vhost '%s'", n.Name, n.VHost)
}
