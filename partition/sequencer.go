package partition

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// phase is what the sequencer does with proposals.
type phase uint8

const (
	phaseFollowing phase = iota // not the leader: refuse
	phaseOpening                // leads, but the next offset is not certain yet: proposals wait
	phaseReady                  // leads, and the prediction of the next offset is good: propose
	phasePaused                 // leads, and is about to hand over: proposals wait
	phaseClosed                 // refuse, for good
)

// consensus is what the sequencer needs of raft.
type consensus interface {
	// propose enqueues an entry; the futures of entries resolve, all of them, once raft has applied, refused or lost
	// them. It does not block as long as no more than raft's queue holds are unresolved.
	propose(data, extensions []byte) future
	// barrier is a proposal that resolves when all before it are applied.
	barrier() future
	// leads says whether this replica is the leader of that very term. Between two positive answers it never ceased to
	// be.
	leads(term uint64) bool
	// leader says who is, for error messages.
	leader() (raft.ServerAddress, raft.ServerID, uint64)
}

type future interface {
	Error() error
	Response() any
}

// sequencer is the one place where a partition's leader proposes. Under mu it validates a batch against the applied
// state and everything in flight, stamps it with the predicted next offset and the term, and enqueues it, so that the
// order of stamps is the order of raft's queue.
//
// The prediction holds as long as everything enqueued in this term is accepted. After the first failure it is void: the
// sequencer accepts nothing more, waits until all that is in flight has its outcome, passes a barrier, and starts again
// from the state machine's next offset.
//
// The collector goroutine exists only while something is in flight; abandon is its stop signal when raft can no longer
// answer.
type sequencer struct {
	name   string
	raft   consensus
	state  *state
	space  *spaceGuard
	budget *Budget // of this partition
	least  int64   // a proposal is charged at least so many bytes, which bounds their number
	shared *Budget // of the broker; nil: none
	ready  time.Duration
	// opened is called when a term's first barrier is through. Like all callbacks it is called without mu.
	opened func(term uint64)
	// mayExpire is Config.MayExpireProducers, and may be nil.
	mayExpire func() bool
	// urgent is set while a command is in flight that was not charged; see chargeCommand.
	urgent atomic.Bool

	mu         sync.Mutex
	phase      phase
	closed     error // why, with phaseClosed
	term       uint64
	next       record.Offset       // the offset that the next batch will be stamped with; phaseReady only
	inflight   fifo                // in raft's order
	producers  map[int64]*pipeline // with batches in flight
	spare      *pipeline           // an empty one, for the next producer; may be nil
	expiry     *proposal           // the expireProducersCommand in flight; nil: none
	tickets    tickets
	contested  producerEpoch // see checkFirstAttempt
	keyWatches keyWatches
	role       Role   // as applied; phaseReady only
	shardEpoch uint64 // likewise
	writer     uint64 // the serial number of the valid MirrorWriter
	collecting bool
	changed    chan struct{} // closed at the next change of phase; nil: nobody waits
	retry      *time.Timer
	wg         sync.WaitGroup

	started      time.Time // the origin of uptime
	servingTerm  uint64    // the last term in which the sequencer was ready
	servingSince uptime    // when it first was in that term
}

// proposal is one entry in flight.
type proposal struct {
	future  future
	header  record.Header // of a batch, stamped
	batch   bool
	marker  bool // the batch ends a transaction
	barrier bool
	term    uint64 // of the barrier
	reply   func(proposalResult)
	retries []func(proposalResult) // of the same batch, that came while it was in flight
	settled bool
	keys    *batchKeys
	owner   *string       // the user whom the batch's producer is to count for; nil: no change
	done    chan struct{} // closed when it is settled; nil: no conditional append waits for it
}

// proposalResult is what became of a proposal.
type proposalResult struct {
	header    record.Header // of the accepted batch; BaseOffset and LeaderEpoch are what counts
	duplicate bool
	value     any // of a command
	err       error
}

// pipeline is the batches of one producer that are in flight, oldest first, markers too.
type pipeline struct {
	batches []*proposal
	view    producerView // after all of them
}

// marker returns the newest marker in flight, or nil.
func (p *pipeline) marker() *proposal {
	if p == nil {
		return nil
	}
	for _, b := range slices.Backward(p.batches) {
		if b.marker {
			return b
		}
	}
	return nil
}

// find returns the batch in flight with the same epoch and sequence numbers.
func (p *pipeline) find(h record.Header) *proposal {
	if p == nil {
		return nil
	}
	for _, b := range p.batches {
		if g := b.header; g.ProducerEpoch == h.ProducerEpoch && g.BaseSequence == h.BaseSequence && g.Count == h.Count {
			return b
		}
	}
	return nil
}

// submission is a proposal on its way in.
type submission struct {
	data     []byte
	batch    bool
	upkeep   bool // goes through on a full disk: it is what makes room
	header   record.Header
	expected *record.Offset
	ticket   *Ticket
	full     error                // the batch is refused with this, unless the log has it already
	marker   *Marker              // the batch is this one
	reply    func(proposalResult) // called once, from another goroutine, if submit returned nil
	wanted   Role                 // Settings.Role, for a producer's batch
	epoch    uint64               // AppendRequest.ShardEpoch
	user     string               // AppendRequest.User
	owner    *string              // for proposal.owner
	keys     *batchKeys
	watch    *keyWatch // of a conditional append
	// enter replaces sequencer.enter, for mirrored batches and changes of role.
	enter func(*sequencer, submission) error

	sequencing Sequencing
}

// submit enters a proposal, waiting while the leader is not ready. The error is definite, and then reply is not called.
func (s *sequencer) submit(ctx context.Context, sub submission) error {
	deadline := time.Time{}
	for {
		wait, err := s.enterIfReady(sub)
		if wait == nil {
			return err
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(s.ready)
		}
		if err := s.await(ctx, wait, deadline); err != nil {
			return err
		}
	}
}

// enterIfReady is one attempt of submit. It returns either the result, or a channel to wait for before the next one.
func (s *sequencer) enterIfReady(sub submission) (wait <-chan struct{}, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.phase == phaseReady {
		return nil, s.enter(sub)
	}
	return s.waitLocked()
}

// waitLocked returns a channel that closes at the next change of phase, or the error if there is nothing to wait for.
func (s *sequencer) waitLocked() (<-chan struct{}, error) {
	switch s.phase {
	case phaseClosed:
		return nil, s.closed
	case phaseFollowing:
		return nil, s.notLeader()
	}
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return s.changed, nil
}

func (s *sequencer) await(ctx context.Context, wait <-chan struct{}, deadline time.Time) error {
	timer := time.NewTimer(time.Until(deadline))
	defer timer.Stop()
	select {
	case <-wait:
		return nil
	case <-timer.C:
		return s.notLeader()
	case <-ctx.Done():
		return fmt.Errorf("%s: waiting for the leader to be ready: %w", s.name, ctx.Err())
	}
}

// notLeader says whom to ask instead. A disk that is full explains it better when there is nobody.
func (s *sequencer) notLeader() error {
	addr, id, term := s.raft.leader()
	if addr == "" {
		if err := s.space.lastStore(); err != nil {
			return fmt.Errorf("%s: %w: %w", s.name, ErrStorageFull, err)
		}
	}
	return &NotLeaderError{Name: s.name, Leader: addr, LeaderID: id, Term: term}
}

// enter validates and enqueues, under mu and in phaseReady.
func (s *sequencer) enter(sub submission) error {
	switch {
	case sub.enter != nil:
		return sub.enter(s, sub)
	case sub.marker != nil:
		return s.enterMarker(sub)
	case sub.batch:
		return s.enterBatch(sub)
	}
	if !sub.upkeep {
		if err := s.space.check(len(sub.data), true); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	s.enqueue(&proposal{future: s.raft.propose(sub.data, nil), reply: sub.reply})
	return nil
}

func (s *sequencer) enterBatch(sub submission) error {
	var view producerView
	var begins *raftlog.Transaction
	var extensions []byte
	if sub.header.Idempotent() && sub.sequencing == SequenceFirstAttempt {
		if err := s.checkFirstAttempt(sub.header); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	} else if sub.header.Idempotent() && s.answerDuplicate(sub) {
		return nil
	}
	if err := s.checkShardEpoch(sub.epoch); err != nil {
		return err
	}
	if err := checkWritable(s.name, s.role, sub.wanted); err != nil {
		return err
	}
	if sub.header.Idempotent() {
		view = s.viewProducer(sub.header.ProducerID)
		if err := s.checkSequence(view, sub.header, sub.sequencing); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		var err error
		if begins, err = s.checkTransaction(view, sub); err != nil {
			return err
		}
	}
	if err := s.checkOffset(sub); err != nil {
		return err
	}
	if sub.full != nil {
		return sub.full
	}
	if sub.watch != nil && !s.stillHolds(sub.watch, view) {
		return errKeyChanged
	}
	if err := s.space.check(len(sub.data), false); err != nil {
		return fmt.Errorf("%s: %w", s.name, err)
	}
	if sub.header.Idempotent() && !view.known {
		if err := s.admitProducer(sub.user); err != nil {
			return err
		}
	}
	if sub.header.Idempotent() && (!view.owned || s.expiry != nil) { // an expiry in flight may forget the owner
		sub.owner = new(sub.user)
	}
	if begins != nil {
		extensions = begins.Extensions()
	}
	s.stampAndPropose(sub, view.appended(sub.header, begins), extensions)
	return nil
}

// stampAndPropose is for a batch that was found good. view is of its producer after it.
func (s *sequencer) stampAndPropose(sub submission, view producerView, extensions []byte) {
	h := sub.header
	h.BaseOffset, h.LeaderEpoch = s.next, int32(s.term)
	record.Stamp(sub.data, h.BaseOffset, h.LeaderEpoch)
	s.next = h.Next()
	if extensions == nil && !h.Attributes.IsTransactional() {
		extensions, sub.reply = s.piggyback(h, sub)
	}
	p := &proposal{future: s.raft.propose(sub.data, extensions), header: h, batch: true, marker: sub.marker != nil,
		reply: sub.reply, keys: sub.keys, owner: sub.owner}
	s.enqueue(p)
	if !p.marker {
		s.keyWatches.touch(sub.keys)
	}
	if h.Idempotent() {
		pipe := s.pipelineOf(h.ProducerID)
		pipe.batches, pipe.view = append(pipe.batches, p), view
	}
}

// answerDuplicate takes care of a batch that was stored before, or is in flight.
func (s *sequencer) answerDuplicate(sub submission) bool {
	h := sub.header
	if p := s.producers[h.ProducerID].find(h); p != nil {
		p.retries = append(p.retries, sub.reply)
		return true
	}
	old, found := s.state.remembers(h)
	if found {
		h.BaseOffset, h.MaxTimestamp = old.base, old.timestamp
		h.LeaderEpoch = int32(s.term)
		reply, result := sub.reply, proposalResult{header: h, duplicate: true}
		s.wg.Go(func() { reply(result) })
	}
	return found
}

// viewProducer looks at what is in flight, else at the applied state.
func (s *sequencer) viewProducer(id int64) producerView {
	if pipe := s.producers[id]; pipe != nil {
		return pipe.view
	}
	s.state.mu.RLock()
	defer s.state.mu.RUnlock()
	return s.state.producers.get(id).view()
}

func (s *sequencer) checkOffset(sub submission) error {
	if sub.expected != nil && *sub.expected != s.next {
		s.state.mu.RLock()
		defer s.state.mu.RUnlock()
		return &ExpectedOffsetError{
			Name: s.name, Expected: *sub.expected, Next: s.next, LogStart: s.state.logStart, HighWatermark: s.state.next,
		}
	}
	if int64(s.next) > math.MaxInt64-int64(sub.header.Count) {
		return fmt.Errorf("%s: %w: the partition has used up its offsets", s.name, ErrFailed)
	}
	return nil
}

func (s *sequencer) pipelineOf(id int64) *pipeline {
	p := s.producers[id]
	if p == nil {
		if s.producers == nil {
			s.producers = make(map[int64]*pipeline)
		}
		p, s.spare = s.spare, nil
		if p == nil {
			p = &pipeline{}
		}
		s.producers[id] = p
	}
	return p
}

// enqueue puts a proposal behind the others and sees to it that it is collected.
func (s *sequencer) enqueue(p *proposal) {
	s.inflight.push(p)
	if !s.collecting {
		s.startCollector()
	}
}

// decoders is the budget whose turns to decompress count: the broker's, if there is one.
func (s *sequencer) decoders() *Budget {
	if s.shared != nil {
		return s.shared
	}
	return s.budget
}

// charged is what a proposal has taken of the budgets.
type charged struct {
	seq         *sequencer
	own, shared int64
	urgent      bool // it has bypassed them
}

// release gives it back.
func (c charged) release() {
	if c.urgent {
		c.seq.urgent.Store(false)
	}
	c.seq.budget.release(c.own)
	if c.seq.shared != nil {
		c.seq.shared.release(c.shared)
	}
}

// charge takes n bytes of the budgets; it may wait.
func (s *sequencer) charge(ctx context.Context, n int) (c charged, err error) {
	c.seq = s
	c.own, err = s.budget.acquire(ctx, max(int64(n), s.least), int64(n))
	if err == nil && s.shared != nil {
		c.shared, err = s.shared.acquire(ctx, int64(n), int64(n))
	}
	if err != nil {
		c.release()
		return charged{}, fmt.Errorf("%s: %w", s.name, err)
	}
	return c, nil
}

// urgentBytes is the largest command that may bypass the budgets.
const urgentBytes = 64 << 10

// chargeCommand is charge, except that one small command at a time bypasses the budgets. Otherwise a queue's consumers
// would time out behind the producers that overload it.
func (s *sequencer) chargeCommand(ctx context.Context, n int) (charged, error) {
	if n <= urgentBytes && s.urgent.CompareAndSwap(false, true) {
		return charged{seq: s, urgent: true}, nil
	}
	return s.charge(ctx, n)
}

// fifoKept is for how many proposals an empty fifo keeps room.
const fifoKept = 8

// fifo is a queue that gives most of its memory back when it is empty.
type fifo struct {
	items []*proposal
	head  int
}

func (f *fifo) push(p *proposal) { f.items = append(f.items, p) }
func (f *fifo) len() int         { return len(f.items) - f.head }
func (f *fifo) first() *proposal { return f.items[f.head] }

func (f *fifo) pop() {
	f.items[f.head] = nil
	f.head++
	switch {
	case f.head == len(f.items) && cap(f.items) <= fifoKept:
		f.items, f.head = f.items[:0], 0
	case f.head == len(f.items):
		*f = fifo{}
	case f.head >= 64 && f.head*2 >= len(f.items):
		n := copy(f.items, f.items[f.head:])
		clear(f.items[n:])
		f.items, f.head = f.items[:n], 0
	}
}
