// Package publish implements mq.Publishing and mq.DeadLetters. It routes each message and copies it to its queues.
//
// Copies wait in an outbox: one for each partition of a durable queue, and one for each tenant's volatile queues on
// each other broker. A goroutine sends what has collected there, so batches grow with the load. A small batch
// for a durable queue waits up to 5 ms for the senders of the previous one: see producer.linger. The copies of a
// large fan-out are written a few at a time: see fanout.go.
package publish

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// MaxBody is the limit on the body of a message, in bytes.
const MaxBody = 16 << 20

// Log appends to the partitions that this broker leads.
type Log interface {
	InitProducer(context.Context) (api.ProducerID, error)
	AppendAsync(context.Context, api.AppendRequest, func(api.AppendResult, error))
}

// Config is what a Service needs. All of it is required, but for MemoryLimit, Validate, and Scheduler with
// Authority.
type Config struct {
	Route     *route.Router
	Directory mq.Directory
	Homes     mq.Homes
	Log       Log
	// Admit calls store if bodies of these sizes fit in a queue that this broker leads. Otherwise it returns the
	// indexes of those that do not fit.
	Admit       func(_ context.Context, _ api.TopicPartition, id mq.QueueID, sizes []int, store func() error) ([]int, error)
	AlterTopic  func(context.Context, api.AlterTopicRequest) (api.TopicDescription, error)
	Now         func() time.Time
	MemoryLimit int64 // of the broker; 0: none
	// Gone reports whether a queue that routing has returned is known not to exist. It may ask another broker.
	Gone func(context.Context, *mq.Queue) bool
	// Validate checks a message against the schema settings of a durable queue's topic.
	Validate func(ctx context.Context, to mq.Destination, m *mq.Message) error
	// Scheduler returns the mq.SchedulerQueue of a virtual host, and Authority the ACLs in force, or nil.
	Scheduler func(ctx context.Context, vhost string) (*mq.Queue, error)
	Authority func() ops.Authority
}

// Service publishes messages. Close stops its goroutines and waits for them.
type Service struct {
	cfg     Config
	ctx     context.Context
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	limit   int // of bytes
	full    *pool.Warning
	freed   wake.Notifier // bytes has fallen, or an outbox's alarm has changed
	inboxes *inboxes
	bridge  mq.Bridge // may be nil

	prioritiesAfter atomic.Int64 // Unix ns; see enablePriorities
	confinedAfter   atomic.Int64 // Unix ns; see warnOfConfinement
	confinedCopies  atomic.Int64 // withheld since the last warning

	releases sync.Map // the latest *collector of due messages, by the *time.Time of their first attempt

	stream uint64        // see enqueueRequest
	serial atomic.Uint64 // of the latest enqueueRequest
	turns  sync.Map      // chan struct{} by api.BrokerID; see awaitTurn

	windows sync.Map // *semaphore.Weighted by api.BrokerID; see awaitWindow

	mu       sync.Mutex // is never held during a call to a Publisher
	outboxes map[address]*outbox
	sweepAt  int       // the number of outboxes at which idle ones of deleted or volatile queues are removed
	bytes    int       // of all copies without an outcome
	shares   mq.Shares // of those copies that have a holder
	closed   bool
}

// New returns a Service. Other brokers get answers from Serve on.
func New(cfg Config) *Service {
	s := &Service{
		cfg: cfg, outboxes: map[address]*outbox{}, limit: int(cmp.Or(memlimit.For(cfg.MemoryLimit).Inflight, brokerBytes)),
		full:   pool.NewWarning(cfg.Route.Logger, poolName),
		stream: rand.Uint64(),
	}
	s.inboxes = newInboxes(s.tenantDeleted)
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Serve answers other brokers from now on.
func (s *Service) Serve() {
	methodAppend.Handle(s.cfg.Route.Peers, route.Coded(s.cfg.Route, s.onAppend))
	methodEnqueue.Handle(s.cfg.Route.Peers, route.Coded(s.cfg.Route, s.onEnqueue))
}

// Flush waits until all messages have an outcome, or until ctx ends.
func (s *Service) Flush(ctx context.Context) {
	for freed := s.freed.Wait(); s.pendingBytes() > 0; freed = s.freed.Wait() {
		select {
		case <-freed:
		case <-ctx.Done():
			return
		}
	}
}

// Close fails the messages that have no outcome yet.
func (s *Service) Close() {
	defer s.wg.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.cancel()
}

var errClosed = api.Errorf(api.CodeShuttingDown, "the broker is shutting down")

// Publish implements mq.Publishing.
func (s *Service) Publish(ctx context.Context, p mq.Publish) (int, error) {
	return s.publish(ctx, p, true)
}

func (s *Service) publish(ctx context.Context, p mq.Publish, mayCross bool) (int, error) {
	switch m := p.Message; {
	case len(m.Body) > MaxBody:
		return 0, mq.Refuse(mq.PreconditionFailed,
			"message size %d is larger than configured max size %d", len(m.Body), MaxBody)
	case m.Expiration != "" && !mq.ValidExpiration(m.Expiration):
		return 0, mq.Refuse(mq.PreconditionFailed, "invalid expiration '%s'", m.Expiration)
	case m.JMS != nil:
		if err := mq.RequireJMS(s.cfg.Route.Level); err != nil {
			return 0, err
		}
	}
	r := &receipt{publisher: p.Publisher, sequence: p.Sequence, holder: p.Holder}
	scheduler, err := s.scheduler(ctx, p)
	if err != nil {
		return 0, err
	}
	if scheduler != nil {
		p.Message, p.Queue = p.Message.Scheduled(p.Writer().Who), scheduler.Name.Name
	}
	to, via, err := s.route(ctx, &p, r.first[:0])
	if err == nil {
		err = p.CheckRouted(to, via)
	}
	if err != nil {
		return 0, err
	}
	restrictHolds(&p, to)
	if p.RouteOnly {
		*p.Route = mq.Route{To: slices.Clone(to), Via: via}
		return len(to), nil
	}
	if err := s.place(ctx, p.Message, to, senderOf(p.Holder)); err != nil {
		return 0, err
	}
	if mayCross {
		to = s.withCopy(to, p.VHost, p.Message, via, p.Writer())
	}
	if len(to) == 0 || p.Mandatory && isUnwantedCopy(ctx, to) {
		countPublished(via.Meter, &p, 0)
		return 0, nil
	}
	if err := s.enablePriorities(ctx, p.Message, to); err != nil {
		return 0, err
	}
	if p.Transaction != nil {
		countPublished(via.Meter, &p, len(to))
		countProducer(&p, to)
		return s.buffer(ctx, p, to, r)
	}
	if err := s.awaitRoom(ctx, to, p.Publisher, p.Holder); err != nil {
		return 0, err
	}
	countPublished(via.Meter, &p, len(to))
	if p.Confirm {
		r.confirms = via.Meter
	}
	m := fromClient(p.Message)
	if valid := s.validate(ctx, m, to, r); len(valid) > 0 {
		countProducer(&p, valid)
		s.send(m, valid, r)
	} else {
		r.done(nil)
	}
	return len(to), nil
}

// countProducer lists the publisher among the producers of the queues that have a topic.
func countProducer(p *mq.Publish, to []mq.Destination) {
	for _, d := range to {
		if d.Queue.Topic != "" {
			p.Producer.Wrote(d.Queue.Topic, p.Message.Exchange, len(p.Message.Body))
		}
	}
}

// validate returns the queues whose schemas accept a message, and notes a refusal in r. It runs on the publisher's
// goroutine, so a bad message never enters or delays a batch of other publishers. Dead letters are not validated.
func (s *Service) validate(ctx context.Context, m *mq.Message, to []mq.Destination, r *receipt) []mq.Destination {
	return slices.DeleteFunc(to, func(d mq.Destination) bool {
		err := s.checkSchema(ctx, m, d)
		if err == nil && d.Hold != nil {
			err = s.checkHeldSize(ctx, m, d)
		}
		if err != nil {
			r.failure.CompareAndSwap(nil, new(err))
		}
		return err != nil
	})
}

// checkSchema returns a refusal if a queue's schema rejects a message, and another error if the check has failed.
func (s *Service) checkSchema(ctx context.Context, m *mq.Message, d mq.Destination) error {
	if s.cfg.Validate == nil || d.Queue.Topic == "" {
		return nil
	}
	if d.Hold != nil {
		return s.checkHeldSchemas(ctx, m, d)
	}
	err := s.cfg.Validate(ctx, d, m)
	if err != nil && api.CodeOf(err) == api.CodeInvalidRecord {
		return mq.Refuse(mq.PreconditionFailed, "queue '%s': %v", d.Queue.Name.Name, err)
	}
	return err
}

// send starts to store a message in queues. It applies no backpressure.
func (s *Service) send(m *mq.Message, to []mq.Destination, r *receipt) {
	r.left.Store(int32(len(to)))
	size := m.Size()
	shared := s.newFanOut(size, size*len(to))
	for _, d := range to {
		s.sendCopy(entry{Destination: d, message: m, receipt: r, size: size + entryBytes, fanOut: shared})
	}
}

func (s *Service) sendCopy(e entry) {
	if q := e.Queue; q.Topic == "" && q.Home == s.cfg.Route.ID {
		e.receipt.done(s.enqueue(q.Name, q.ID, mq.Arrival{Message: e.message, Delay: e.Delay}))
	} else if err := s.add(e); err != nil {
		e.receipt.done(err)
	}
}
