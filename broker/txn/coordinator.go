package txn

import (
	"context"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/calloption"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/partition/wallclock"
)

// Coordinator serves the transactional IDs of one coordinator partition while this broker leads it: it is the
// partition's service.Service for transactions. Its methods may be called from many goroutines.
type Coordinator struct {
	*service.Leadership[term]
	cfg      Config
	settings Settings
	logger   hclog.Logger

	beginning sync.Map // the transactional IDs that a call of Begin has taken

	now func() time.Time // the wall clock; a seam
}

// NewCoordinator returns a coordinator that does not lead yet: all calls fail with CodeNotCoordinator.
func NewCoordinator(cfg Config) (*Coordinator, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	if cfg.Guard == nil {
		cfg.Guard = new(wallclock.Guard)
	}
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	c := &Coordinator{cfg: cfg, settings: cfg.Settings.withDefaults(), now: time.Now,
		logger: cfg.Logger.With("partition", cfg.Partition.Name())}
	c.Leadership = service.NewLeadership(cfg.Partition, c.begin)
	c.follow()
	cfg.Guard.Believe(c.now(), time.Now())
	return c, nil
}

// Machine implements service.Service.
func (c *Coordinator) Machine() service.Machine { return c.cfg.Machine }

// TopicsChanged implements service.Service.
func (c *Coordinator) TopicsChanged() {}

// lead returns the running term: CodeNotCoordinator without one, CodeCoordinatorNotAvailable if the machine has
// stopped.
func (c *Coordinator) lead() (*term, error) {
	t, err := c.Current()
	if err != nil {
		return nil, err
	}
	if err := c.cfg.Machine.err(); err != nil {
		return nil, api.Errorf(api.CodeCoordinatorNotAvailable, "%s: %w", c.cfg.Partition.Name(), err)
	}
	return t, nil
}

// idBytesMax bounds a transactional ID.
const idBytesMax = 512

func checkID(id string) error {
	if id == "" || len(tenancy.Local(id)) > idBytesMax || !utf8.ValidString(id) {
		return api.Errorf(api.CodeInvalidRequest, "a transactional ID has 1 to %d bytes of UTF-8", idBytesMax)
	}
	return nil
}

// patience is how long a call waits for the markers of a transaction. They take about as long as one append; where a
// partition has no leader, the client is not to wait for that.
const patience = 100 * time.Millisecond

// Init gives the transactional ID to a producer. CodeInvalidTransactionTimeout, CodeProducerFenced,
// CodeConcurrentTransactions, CodeStorageFull.
func (c *Coordinator) Init(ctx context.Context, req api.InitTransactionsRequest) (api.ProducerID, error) {
	if err := checkID(req.TransactionalID); err != nil {
		return api.ProducerID{}, err
	}
	if req.Timeout < time.Millisecond || req.Timeout > c.settings.TimeoutMax {
		c.logger.Warn("a producer requested an invalid transaction timeout",
			"transactional_id", req.TransactionalID, "timeout", req.Timeout,
			"transaction.max.timeout.ms", c.settings.TimeoutMax.Milliseconds())
		return api.ProducerID{}, api.Errorf(api.CodeInvalidTransactionTimeout,
			"transactional ID %q: a timeout of %v; transaction.max.timeout.ms is %d",
			req.TransactionalID, req.Timeout, c.settings.TimeoutMax.Milliseconds())
	}
	e := &Init{ID: req.TransactionalID, TimeoutMs: int32(req.Timeout.Milliseconds()), ProducerID: -1, Epoch: -1}
	if p := req.Producer; p != nil {
		e.ProducerID, e.Epoch = p.ID, p.Epoch
	}
	t, res, err := c.do(ctx, e)
	if err == nil && c.mustReplace(e.ID, res.ProducerID) {
		return t.replace(ctx, e)
	}
	return api.ProducerID{ID: res.ProducerID, Epoch: res.Epoch}, err
}

// try proposes an event, unless the markers of the last transaction are still being written.
func (c *Coordinator) try(ctx context.Context, ev Event) (*term, Result, error) {
	t, err := c.lead()
	if err != nil {
		return nil, Result{}, err
	}
	id := ev.transactionalID()
	t.mu.Lock()
	d := t.decided[id]
	t.mu.Unlock()
	if d != nil && !closed(d.written) {
		return t, Result{}, api.Errorf(api.CodeConcurrentTransactions,
			"transactional ID %q: its last transaction is being ended", id)
	}
	res, err := t.propose(ctx, ev)
	return t, res, err
}

// do proposes an event. If the last transaction is still being ended it waits for that, for as long as patience lasts.
func (c *Coordinator) do(ctx context.Context, ev Event) (*term, Result, error) {
	t, err := c.lead()
	if err != nil {
		return nil, Result{}, err
	}
	for until := time.Now().Add(patience); ; {
		res, err := t.propose(ctx, ev)
		if err == nil || api.CodeOf(err) != api.CodeConcurrentTransactions ||
			!t.await(ctx, ev.transactionalID(), time.Until(until), isOver) {
			return t, res, err
		}
	}
}

// await waits until the end of an ID's last transaction has come so far. It returns false if that takes too long.
func (t *term) await(
	ctx context.Context, id string, atMost time.Duration, until func(*decision) <-chan struct{},
) bool {
	t.mu.Lock()
	d := t.decided[id]
	t.mu.Unlock()
	if d == nil {
		return atMost > 0
	}
	timer := time.NewTimer(atMost)
	defer timer.Stop()
	select {
	case <-until(d):
		return true
	case <-timer.C:
	case <-ctx.Done():
	case <-t.Context().Done():
	}
	return false
}

// Register adds partitions to the transaction, and begins one if there is none. When it returns that is durable. The
// caller must not append before. CodeUnknownProducer, CodeProducerFenced, CodeConcurrentTransactions.
func (c *Coordinator) Register(
	ctx context.Context, ref api.TransactionRef, partitions []Participant,
) (Registration, error) {
	return c.register(ctx, ref, partitions, c.do)
}

// TryRegister is Register for callers who ask again by themselves: CodeConcurrentTransactions comes at once.
func (c *Coordinator) TryRegister(
	ctx context.Context, ref api.TransactionRef, partitions []Participant,
) (Registration, error) {
	return c.register(ctx, ref, partitions, c.try)
}

func (c *Coordinator) register(
	ctx context.Context, ref api.TransactionRef, partitions []Participant,
	do func(context.Context, Event) (*term, Result, error),
) (Registration, error) {
	if len(partitions) == 0 {
		return Registration{}, api.Errorf(api.CodeInvalidRequest, "transactional ID %q: no partitions to add",
			ref.TransactionalID)
	}
	t, err := c.lead()
	if err != nil {
		return Registration{}, err
	}
	t.noteConnection(ref)
	t, res, err := do(ctx, &Register{ID: ref.TransactionalID, ProducerID: ref.Producer.ID, Epoch: ref.Producer.Epoch,
		Partitions: partitions})
	if err != nil {
		return Registration{}, err
	}
	return Registration{Number: res.Number, CoordinatorEpoch: int32(t.Number())}, nil
}

// Registration says that partitions belong to a transaction.
type Registration struct {
	Number           uint64 // of the transaction
	CoordinatorEpoch int32
}

// Verify says whether partitions have been registered for the transaction that is open: else CodeTransactionAbortable.
// It reads this replica's state: the caller makes sure afterwards that this broker still leads.
func (c *Coordinator) Verify(ref api.TransactionRef, partitions []Participant) (Registration, error) {
	t, err := c.lead()
	if err != nil {
		return Registration{}, err
	}
	reg := Registration{CoordinatorEpoch: int32(t.Number())}
	t.machine.view(ref.TransactionalID, func(p *producer) {
		switch {
		case p == nil || p.producerID != ref.Producer.ID:
			err = api.Errorf(api.CodeUnknownProducer, "transactional ID %q does not belong to producer %d", ref.TransactionalID,
				ref.Producer.ID)
			return
		case p.epoch != ref.Producer.Epoch:
			err = api.Errorf(api.CodeProducerFenced, "transactional ID %q: producer %d has epoch %d by now, not %d", p.id,
				p.producerID, p.epoch, ref.Producer.Epoch)
			return
		}
		reg.Number = p.number
		for _, x := range partitions {
			if p.state != Ongoing || !p.has(x) {
				err = api.Errorf(api.CodeTransactionAbortable, "transactional ID %q: %s/%d is not in its transaction (%v)", p.id,
					x.Topic, x.Partition, p.state)
			}
		}
	})
	return reg, err
}

// End commits or aborts the transaction. When it returns that is decided for good. Without req.Prompt the markers are
// mostly written, too. The producer goes on with the ID that it returns. CodeInvalidTransactionState,
// CodeUnknownProducer, CodeProducerFenced, CodeConcurrentTransactions, api.ErrOldConnection.
func (c *Coordinator) End(ctx context.Context, req api.EndTransactionRequest) (api.ProducerID, error) {
	t, res, err := c.do(ctx, &End{ID: req.TransactionalID, ProducerID: req.Producer.ID, Epoch: req.Producer.Epoch,
		Commit: req.Commit, Raise: req.NextEpoch, connection: req.Connection, clientWaits: calloption.ClientWaits(ctx)})
	if err != nil {
		return api.ProducerID{}, err
	}
	if !req.Prompt {
		t.await(ctx, req.TransactionalID, patience, isWritten)
	}
	return api.ProducerID{ID: res.ProducerID, Epoch: res.Epoch}, nil
}
