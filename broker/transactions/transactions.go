// Package transactions implements api.Transactions and api.TransactionAdmin. A transaction's coordinator (package txn)
// decides about it; the code here brings it together with the partitions that take part, wherever they are led.
//
// Transactional IDs are coordinated by the same partitions as consumer groups. A transaction's participants are
// partitions: those that it writes to, and the coordinator partitions of the groups whose offsets it commits.
//
//	transactions.go  what clients ask a transaction's coordinator for
//	append.go        a batch that begins a transaction in a partition waits until the coordinator knows of it
//	register.go      how the coordinator hears of participants
//	markers.go       how participants hear of the end
//	queues.go        acknowledgements of queue messages and of Pulsar subscriptions
//	reserved.go      the brokers' own transactional IDs
//	hanging.go       ends what no coordinator knows
//	recovery.go      what a coordinator leaves to a recovery from a lost quorum
//	admin.go         for operators
//	calls.go         what brokers ask one another for all that
package transactions

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/group"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/broker/txn"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/wallclock"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Config is what Transactions need beside a Router. All of it is required.
type Config struct {
	Coordinators *coordinators.Finder
	// NewProducerID returns one that nobody has had.
	NewProducerID func(context.Context) (int64, error)
	// a transaction is open in a partition for so long before its coordinator is asked about it
	HangingAfter time.Duration
	// Settings are those of the coordinators on this broker.
	Settings txn.Settings
	// MemoryBytes is for all coordinator partitions together. 0 leaves only the limits of Settings.
	MemoryBytes int64
	// MemoryRoom returns the bytes by which all state of the broker may still grow. It may be nil.
	MemoryRoom func() int64
	// Guard watches time.Now, for the whole broker.
	Guard *wallclock.Guard
	// Check returns the schema validation of one batch for a topic, or nil. It is optional.
	Check func(topic string) partition.Check
	// CheckKeys extends a batch's check, which may be nil, by the topic's partitioner. It is optional.
	CheckKeys func(*metadata.Topic, int32, partition.Check) partition.Check
}

// Transactions are all transactions of the cluster, as seen from one broker.
type Transactions struct {
	route     *route.Router
	cfg       Config
	log       hclog.Logger
	pool      *pool.Replicated
	registers calls.Batcher[registerRequest, txn.Registration]
	marks     calls.Batcher[txn.Marker, struct{}]
	first     firstBatches
	// resolveCursors is set before the replicas open. It may be nil.
	resolveCursors func(context.Context, *replicas.Replica, txn.Marker) error
}

var (
	_ api.Transactions     = (*Transactions)(nil)
	_ api.TransactionAdmin = (*Transactions)(nil)
)

// New returns Transactions, which are to be closed. Other brokers get answers from Serve on.
func New(r *route.Router, cfg Config) *Transactions {
	log := r.Logger.Named("transactions")
	return &Transactions{
		route: r, cfg: cfg, log: log, pool: txn.NewPool(cfg.Coordinators.Hosted(cfg.MemoryBytes), log),
		registers: calls.NewBatches(methodRegister, r.Peers, r.CallTimeout),
		marks:     calls.NewBatches(methodMark, r.Peers, r.CallTimeout),
	}
}

// TransactionPool returns the memory of the transactional IDs that this broker has replicas of.
func (t *Transactions) TransactionPool() *pool.Replicated { return t.pool }

// NewCoordinator makes the coordinator of one partition.
func (t *Transactions) NewCoordinator(p service.Partition) (*txn.Coordinator, error) {
	return txn.NewCoordinator(txn.Config{
		Partition: p, Machine: txn.NewMachine(t.log), NewProducerID: t.cfg.NewProducerID, Mark: t.markFor(p),
		Logger: t.log, Settings: t.cfg.Settings, Guard: t.cfg.Guard, ClockChecked: t.route.Synced,
		Level: t.route.Metadata.Level, Pool: t.pool,
		Internal: isReserved, Reserved: ofBrokers, MemoryRoom: t.cfg.MemoryRoom,
	})
}

// Serve answers other brokers, and ends hanging transactions, from now on.
func (t *Transactions) Serve() {
	t.registers.Handle(route.Coded(t.route, t.onRegister))
	t.marks.Handle(route.Coded(t.route, t.onMark))
	methodAdmin.Handle(t.route.Peers, route.Coded(t.route, t.onAdmin))
	t.route.Go(func() {
		for t.route.Context.Err() == nil { // endHanging begins with a pause
			_ = t.route.Contain("hanging transactions", t.endHanging)
		}
	})
}

// Close ends calls to other brokers.
func (t *Transactions) Close() {
	t.registers.Close()
	t.marks.Close()
}

// FindTransactionCoordinator implements api.Transactions.
func (t *Transactions) FindTransactionCoordinator(ctx context.Context, transactionalID string) (api.Endpoint, error) {
	return t.cfg.Coordinators.Find(ctx, transactionalID)
}

// coordinator returns the coordinator of a transactional ID if it is here and serves.
func (t *Transactions) coordinator(ctx context.Context, transactionalID string) (*txn.Coordinator, error) {
	c, err := t.cfg.Coordinators.Here(ctx, transactionalID)
	if err != nil {
		return nil, err
	}
	return c.Transactions, nil
}

// InitTransactions implements api.Transactions.
func (t *Transactions) InitTransactions(ctx context.Context, req api.InitTransactionsRequest) (api.ProducerID, error) {
	if err := refuseReserved(req.TransactionalID); err != nil {
		return api.ProducerID{}, err
	}
	return t.initProducer(ctx, req)
}

func (t *Transactions) initProducer(ctx context.Context, req api.InitTransactionsRequest) (api.ProducerID, error) {
	level, err := t.route.Level(feature.Transactions, api.CodeCoordinatorNotAvailable)
	if err != nil {
		return api.ProducerID{}, err
	}
	if level < feature.Transactions { // all else needs a producer that has been here
		return api.ProducerID{}, api.Errorf(api.CodePolicyViolation,
			"transactions need feature level %d and the cluster has %d: upgrade all brokers first", feature.Transactions, level)
	}
	c, err := t.coordinator(ctx, req.TransactionalID)
	if err != nil {
		return api.ProducerID{}, err
	}
	id, err := c.Init(ctx, req)
	return id, t.cfg.Coordinators.Error(err, req.TransactionalID)
}

// AddPartitions implements api.Transactions.
func (t *Transactions) AddPartitions(ctx context.Context, ref api.TransactionRef, tps []api.TopicPartition) error {
	participants, err := t.participants(ctx, tps)
	if err != nil {
		return err
	}
	return t.addParticipants(ctx, ref, participants)
}

// AddGroup implements api.Transactions.
func (t *Transactions) AddGroup(ctx context.Context, ref api.TransactionRef, groupID string) error {
	participant, err := t.groupParticipant(ctx, groupID)
	if err != nil {
		return err
	}
	return t.addParticipants(ctx, ref, []txn.Participant{participant})
}

func (t *Transactions) addParticipants(
	ctx context.Context, ref api.TransactionRef, participants []txn.Participant,
) error {
	if err := refuseReserved(ref.TransactionalID); err != nil {
		return err
	}
	c, err := t.coordinator(ctx, ref.TransactionalID)
	if err != nil {
		return err
	}
	_, err = c.Register(ctx, ref, participants)
	return t.cfg.Coordinators.Error(err, ref.TransactionalID)
}

// participants names partitions for good. CodeUnknownTopicOrPartition names one that does not exist.
func (t *Transactions) participants(ctx context.Context, tps []api.TopicPartition) ([]txn.Participant, error) {
	unknown := func(tp api.TopicPartition) bool { id, _ := t.route.Identify(tp); return id == 0 }
	if i := slices.IndexFunc(tps, unknown); i >= 0 {
		synced := t.route.Sync(ctx)
		if i = slices.IndexFunc(tps, unknown); i >= 0 && !synced {
			return nil, t.route.CannotTell(tps[i])
		} else if i >= 0 {
			return nil, route.UnknownPartition(tps[i])
		}
	}
	out := make([]txn.Participant, len(tps))
	for i, tp := range tps {
		id, _ := t.route.Identify(tp)
		out[i] = txn.Participant{TopicPartition: tp, ID: id}
	}
	return out, nil
}

// participantOf is the partition as a transaction's coordinator knows it.
func participantOf(h *replicas.Replica) txn.Participant {
	_, p := h.Assigned()
	return txn.Participant{TopicPartition: h.TP, ID: api.PartitionID(p.Group)}
}

func (t *Transactions) groupParticipant(ctx context.Context, groupID string) (txn.Participant, error) {
	tp, err := t.cfg.Coordinators.Partition(ctx, groupID)
	if err != nil {
		return txn.Participant{}, err
	}
	id, _ := t.route.Identify(tp)
	return txn.Participant{TopicPartition: tp, ID: id}, nil
}

// EndTransaction implements api.Transactions.
func (t *Transactions) EndTransaction(ctx context.Context, req api.EndTransactionRequest) (api.ProducerID, error) {
	if err := refuseReserved(req.TransactionalID); err != nil {
		return api.ProducerID{}, err
	}
	id, err := t.end(ctx, req)
	if req.NextEpoch && !req.Commit && t.forgotten(err, req.Producer) {
		return t.renew(ctx, req.TransactionRef)
	}
	return id, err
}

func (t *Transactions) end(ctx context.Context, req api.EndTransactionRequest) (api.ProducerID, error) {
	c, err := t.coordinator(ctx, req.TransactionalID)
	if err != nil {
		return api.ProducerID{}, err
	}
	id, err := c.End(ctx, req)
	return id, t.cfg.Coordinators.Error(err, req.TransactionalID)
}

// CommitTransactionOffsets implements api.Transactions. The group's coordinator answers, and asks that of the
// transaction for as long as the request may wait.
func (t *Transactions) CommitTransactionOffsets(ctx context.Context, req api.TransactionOffsetsRequest) error {
	if err := refuseReserved(req.TransactionalID); err != nil {
		return err
	}
	c, err := t.cfg.Coordinators.Here(ctx, req.Member.Group)
	if err != nil {
		return err
	}
	if err := t.cfg.Coordinators.CheckOffsets(ctx, req.Offsets); err != nil {
		return err
	}
	participant, err := t.groupParticipant(ctx, req.Member.Group)
	if err != nil {
		return err
	}
	ctx, cancel := t.route.Deadline(ctx)
	defer cancel()
	pauses := wake.NewBackoff(registerAgainMin, registerAgainMax)
	for {
		again, err := t.commitInTransaction(ctx, c.Groups, participant, &req)
		if !again || !wake.Pause(ctx, pauses.NextBackOff()) {
			return t.cfg.Coordinators.Error(err, req.Member.Group)
		}
	}
}

// commitInTransaction tries once. again says that the transaction's coordinator may soon give another answer.
func (t *Transactions) commitInTransaction(
	ctx context.Context, c *group.Coordinator, x txn.Participant, req *api.TransactionOffsetsRequest,
) (again bool, err error) {
	ticket, giveBack, err := c.TxnTicket(req.Producer.ID)
	if err != nil {
		return false, err
	}
	defer giveBack()
	reg, err := t.register(ctx, registerRequest{Ref: req.TransactionRef, Participants: []txn.Participant{x},
		Verify: !req.Register})
	if err != nil {
		return worthAsking(err), err
	}
	err = c.CommitTxnOffsets(ctx, ticket, reg.Number, req.Member, req.Offsets)
	return api.CodeOf(err) == api.CodeConcurrentTransactions, err
}
