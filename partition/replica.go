package partition

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition/rounds"
	"github.com/flotilla-log/flotilla/partition/shim"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/partition/transport/election"
	"github.com/flotilla-log/flotilla/raftlog"
)

// How long Close waits, at most, if its context allows: for appends in flight and a change of configuration, for the
// state machine to catch up with raft, for raft's goroutines, and for the collector, which hangs if raft failed with
// proposals in its queue.
const (
	drainTimeout   = 5 * time.Second
	applyTimeout   = 2 * time.Second
	raftTimeout    = 10 * time.Second
	collectTimeout = time.Second
)

// Replica is one replica of a partition. It owns the log, the Raft node, the sequencer and the keeper; Close stops
// them, and waits for all goroutines that they started (unless raft's own are lost, after a failure).
type Replica struct {
	cfg      Config
	logger   hclog.Logger
	settings atomic.Pointer[Settings]
	log      *raftlog.Log
	group    *transport.Group
	raft     *raft.Raft
	elector  *election.Elector
	resend   lazy // runs sendAgain
	state    *state
	fsm      *fsm
	seq      *sequencer
	space    *spaceGuard
	keeper   *keeper
	uncacher uncacher
	watchers watchers
	lease    readLease
	traffic  traffic
	keys     keyIndexing
	terms    keyIndexing
	gaps     atomic.Pointer[knownGaps]

	lastTransfer atomic.Pointer[startedTransfer]
	hold         atomic.Pointer[<-chan struct{}] // see HoldCommands

	// serving is the term in which this replica's barrier went through, 0 if it does not lead.
	serving       atomic.Uint64
	reconsidering lazy // runs reconsider
	led           leadership
	upkeep        lazy          // runs runUpkeep
	takingRole    lazy          // runs takeRole
	roleChange    chan struct{} // holds a token during SetRole
	unsettled     backlogGuard
	uncommitted   backlogGuard // of the table
	fetches       recentFetches
	sourceStart   atomic.Int64 // in a mirror, the offset that MirrorWriter.Trim was last asked for
	timerMu       sync.Mutex
	timer         *time.Timer

	failure      atomic.Pointer[error] // why the replica failed; set once
	failedLeader atomic.Bool           // it led then
	closing      atomic.Bool
	stopCtx      context.Context // ends when Close begins
	stop         context.CancelFunc
	eventMu      sync.Mutex    // OnEvent is called under it
	change       chan struct{} // holds a token while a change of configuration or leadership is under way
	started      atomic.Bool
	begins       bool                // Open has given it the first configuration
	stall        stall               // see stalled
	confirms     rounds.Doer[uint64] // of askQuorum
	haltOnce     sync.Once
	halted       chan struct{} // closed when raft's goroutines have ended
	closeOnce    sync.Once
	closeErr     error
}

// Open opens a replica, or makes an empty one, and starts its Raft node. If files are damaged, errors.As finds a
// *raftlog.DamageError in the error: set the directory aside, and rebuild the replica from its peers. The error may
// also wrap raftlog.ErrNewerFormat or raftlog.ErrLocked.
func Open(cfg Config) (*Replica, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	r := newReplica(cfg)
	if err := r.openLog(); err != nil {
		return nil, fmt.Errorf("%s: %w", cfg.Name, err)
	}
	if cfg.OpenProducerAccount != nil {
		r.state.account = cfg.OpenProducerAccount()
	}
	if err := r.openRaft(); err != nil {
		r.state.closeAccount()
		r.stop()
		r.keeper.work.close()
		r.uncacher.work.close()
		if r.group != nil {
			r.group.Close()
		}
		return nil, errors.Join(fmt.Errorf("%s: %w", cfg.Name, err), r.log.Close())
	}
	r.start()
	return r, nil
}

func newReplica(cfg Config) *Replica {
	r := &Replica{cfg: cfg, logger: cfg.Logger, halted: make(chan struct{}), change: make(chan struct{}, 1)}
	settings := cfg.Settings
	r.settings.Store(&settings)
	r.stopCtx, r.stop = context.WithCancel(context.Background())
	r.state = &state{host: cfg.Machine}
	r.watchers.limit = cfg.Limits.Watchers
	r.reconsidering.fn = r.reconsider
	r.upkeep.fn = r.contained(TaskState, r.runUpkeep)
	r.takingRole.fn, r.roleChange = r.contained(TaskState, r.takeRole), make(chan struct{}, 1)
	r.keys.switching.fn = r.contained(TaskState, r.switchKeyIndex)
	r.terms.switching.fn = r.contained(TaskState, r.switchTermIndex)
	r.resend.fn = r.sendAgain
	r.uncacher.work.fn = r.uncache
	r.confirms = rounds.New(confirmWithin, r.askQuorum)
	return r
}

func (r *Replica) openLog() (err error) {
	s := r.settings.Load()
	r.log, err = raftlog.Open(raftlog.Options{
		FS: r.cfg.FS, Dir: r.cfg.Dir, SegmentBytes: s.SegmentBytes, SegmentAge: s.SegmentAge, Durability: s.Flush,
		TailCacheBytes: r.cfg.Limits.TailCacheBytes, TailBudget: r.cfg.TailBudget, Priority: r.cfg.hasPriority(),
		Logger: r.logger.With("partition", r.cfg.Name), Now: r.cfg.Now, OnFailure: r.fail, Scheduler: r.cfg.Scheduler,
		OnSync: r.cfg.Meter.Synced, OnRepair: func(string) { r.cfg.Meter.Repaired() }, Recycle: r.cfg.Transport.Recycle,
	})
	return err
}

func (r *Replica) openRaft() (err error) {
	r.keeper = &keeper{name: r.cfg.Name, log: r.log, logger: r.logger, bounds: r.removable, idle: r.sealHistory,
		evictable: r.evictable}
	r.keeper.work.fn = r.contained(TaskState, r.keeper.run)
	r.state.sums = r.log.PayloadSum
	r.fsm = &fsm{
		state: r.state, log: r.log, source: r.log, checkpointBytes: r.cfg.Limits.CheckpointBytes,
		save: r.keeper.save, applied: r.applied, restored: r.restored, failed: r.fail, contain: r.cfg.Contain,
		spacing: boundarySpacing{enabled: r.cfg.OnlyMachine},
	}
	if err := r.bootstrap(); err != nil {
		return err
	}
	r.space = &spaceGuard{log: r.log, reserve: r.cfg.Limits.ReserveBytes}
	guard := &logGuard{Log: r.log, readBacklog: r.readBacklog}
	r.group, err = r.cfg.Transport.Group(r.cfg.Group, transport.GroupOptions{ServerID: r.cfg.LocalID,
		OwnBuffer: r.log.OwnBuffer, ReadBacklog: r.readBacklog, StoredBacklog: r.storedBacklog,
		CheckResponse: guard.CheckResponse, Stalled: r.stalled, PayloadSum: r.log.PayloadSum, Load: r.log.GetLog,
		HasEntry: r.log.Holds, Start: r.log.Start, Flush: r.log.Flush, PrepareFlush: r.log.PrepareFlush,
		Syncs: r.log.Syncs, Sync: r.log.Sync, ApplyEvery: followerApplyEvery,
		PipelineBytes: pipelineBytes, Priority: r.cfg.hasPriority()})
	if err != nil {
		return err
	}
	guard.follower = followerSpace{space: r.space, needed: r.group.Needed}
	guard.setVoters = r.group.SetVoters
	return r.newRaft(guard)
}

// newRaft starts raft, which may find damage in the log, or fail to store its term (see package shim).
func (r *Replica) newRaft(guard *logGuard) error {
	log, err := newStartLog(guard)
	if err != nil {
		return err
	}
	logger := r.group.RaftLogger(r.cfg.Logger.With("partition", r.cfg.Name))
	returned := shim.Apart(func() {
		r.raft, err = raft.NewRaft(raftConfig(r.cfg, logger), r.fsm, log, shim.Votes{StableStore: r.cfg.Stable},
			r.log.Snapshots(), startTransport{r.group, log})
		guard.Started(r.raft)
	})
	if !returned {
		err = errEnded
	}
	cause := r.failure.Load()
	switch {
	case err == nil || cause == nil:
		return err
	case errors.Is(err, errEnded):
		return *cause
	}
	return fmt.Errorf("%w: %w", err, *cause)
}

// errEnded is returned when neither the log nor the state machine says why NewRaft did not return.
var errEnded = errors.New("the stable store has failed")

// start goes on after raft runs: from now on the log's SnapshotStore serves followers.
func (r *Replica) start() {
	r.log.ServeFollowers()
	r.seq = r.newSequencer()
	r.elector = election.New(electorRaft{r.raft, r.log}, r.group, r.cfg.LocalID, r.cfg.Elections, r.resend.wakeUp,
		r.logger.With("partition", r.cfg.Name))
	r.raft.RegisterObserver(raft.NewObserver(nil, false, r.observe))
	if r.begins {
		r.elector.Consider()
	}
	r.started.Store(true)
	r.reconsidering.wakeUp()
	r.keeper.work.wakeUp()
	r.scheduleUpkeep()
	if r.cfg.Settings.KeyIndex || r.cfg.Settings.Terms != nil {
		r.considerKeyIndex()
	}
}

func (r *Replica) newSequencer() *sequencer {
	l := r.cfg.Limits
	return &sequencer{
		name: r.cfg.Name, raft: raftNode{r.raft}, state: r.state, space: r.space,
		budget: NewBudget(l.InflightBytes, l.Waiters), least: l.InflightBytes / int64(l.Inflight), shared: r.cfg.Budget,
		ready: r.cfg.Timing.Ready, opened: r.opened, mayExpire: r.cfg.MayExpireProducers, started: time.Now(),
	}
}

// bootstrap gives a new replica the group's first configuration. The transport does not know the group yet: a replica
// without a configuration would vote for whoever asks first, and would not stand for election itself.
//
// While there is no space for raft's term, bootstrap waits; closing Config.Stable ends that.
func (r *Replica) bootstrap() (err error) {
	if end, _ := r.log.End(); len(r.cfg.Initial) == 0 || end > 0 {
		return nil
	}
	if r.begins, err = shim.Begin(r.log, r.cfg.Stable, raft.Configuration{Servers: r.cfg.Initial}); err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}
	return nil
}

// UpdateSettings changes the settings of the running replica.
func (r *Replica) UpdateSettings(s Settings) {
	s = s.withDefaults()
	if *r.settings.Load() == s {
		return
	}
	r.settings.Store(&s)
	r.log.Reconfigure(s.SegmentBytes, s.SegmentAge, s.Flush)
	r.upkeep.wakeUp()
	r.considerRole()
	r.considerKeyIndex()
}

// restored is called by the state machine when it has loaded a checkpoint. The records before that may be archived.
func (r *Replica) restored(index raftlog.Index) {
	r.keeper.restored(index)
	for _, k := range r.indexings() {
		if x := k.indexer.Load(); x != nil {
			x.update.wakeUp()
		}
	}
}

// applied is called by the state machine after each group of entries.
func (r *Replica) applied(sum applySummary) {
	if sum.batches || sum.trimmed {
		r.watchers.advance(r.Offsets())
	}
	r.group.TellExpedited()
	if r.unread() {
		r.log.Unneeded(sum.last)
	}
	r.uncacher.applied(sum.bytes)
	for _, k := range r.indexings() {
		if x := k.indexer.Load(); x != nil {
			x.applied(sum)
		}
	}
	if sum.trimmed {
		r.keeper.work.wakeUp()
	}
	if sum.config {
		r.emit(Event{Type: EventConfiguration, Servers: r.committedServers()})
	}
}

func (r *Replica) committedServers() []raft.Server {
	r.state.mu.RLock()
	defer r.state.mu.RUnlock()
	return r.state.config.Clone().Servers
}

func (r *Replica) emit(e Event) {
	r.eventMu.Lock()
	defer r.eventMu.Unlock()
	r.cfg.OnEvent(e)
}

// fail is called when the log is poisoned or the state machine cannot go on, from whatever goroutine found out, perhaps
// with locks of the log held: all else happens in reconsider. The first cause counts.
func (r *Replica) fail(err error) {
	if r.failure.CompareAndSwap(nil, &err) && r.started.Load() {
		r.reconsidering.wakeUp()
	}
}

// halt stops raft's goroutines. It does not wait: halted tells when they have ended, which they may never do if one of
// them hangs in a system call.
func (r *Replica) halt() {
	r.haltOnce.Do(func() {
		failedLeader := r.failure.Load() != nil && r.failedLeader.Load()
		f := r.raft.Shutdown()
		go func() {
			var asked sync.WaitGroup
			if failedLeader {
				r.nominate(&asked)
			}
			r.group.Close() // ends raft's calls to peers, which it would wait for, and the elector's
			asked.Wait()
			if c, ok := r.cfg.Stable.(io.Closer); ok {
				_ = c.Close() // ends a wait for space for raft's term
			}
			r.elector.Close()
			f.Error()
			close(r.halted)
		}()
	})
}

// broken returns the error with which everything is refused once the replica failed or is being closed.
func (r *Replica) broken() error {
	if err := r.failure.Load(); err != nil {
		return fmt.Errorf("%s: %w: %w", r.cfg.Name, ErrFailed, *err)
	}
	if r.closing.Load() {
		return fmt.Errorf("%s: %w", r.cfg.Name, ErrClosed)
	}
	return nil
}

// Close stops the replica in this order: no new proposals; wait for those in flight; raft's goroutines, so that the
// state machine no longer moves; a checkpoint at the applied index, so that the next start replays nothing; the log,
// which marks itself clean. Hand leadership over before, with TransferLeadership.
//
// Each wait is bounded, and all but that for raft's goroutines by ctx too; with a context that has ended already
// nothing is waited for and no checkpoint is written, so that the next start replays as it does after a crash. If
// raft's goroutines do not end, the log stays open: hashicorp/raft panics when a log that it still reads is gone. Close
// may be called again and returns the same.
func (r *Replica) Close(ctx context.Context) error {
	r.closeOnce.Do(func() { r.closeErr = r.close(ctx) })
	return r.closeErr
}

func (r *Replica) close(ctx context.Context) error {
	defer r.state.closeAccount()
	closed := fmt.Errorf("%s: %w", r.cfg.Name, ErrClosed)
	abrupt := ctx.Err() != nil
	r.seq.close(closed)
	r.drain(ctx)
	if abrupt {
		r.release()
	}
	r.closing.Store(true)
	r.stop()
	r.stopUpkeep()
	r.upkeep.close()
	r.takingRole.close()
	r.confirms.Close()
	r.halt()
	stopped := within(context.Background(), raftTimeout, r.halted)
	r.seq.abandon(closed)
	r.reconsidering.close()
	r.resend.close()
	r.uncacher.work.close()
	r.watchers.wakeAll(true)
	r.keeper.work.close()
	r.closeKeyIndex(ctx)
	if !stopped { // the group is being closed, and may hang in the same system call
		return fmt.Errorf("%s: raft did not stop in time; its log stays open", r.cfg.Name)
	}
	r.seq.wait(collectTimeout)
	var err error
	if !abrupt {
		err = r.lastCheckpoint()
	}
	if e := r.log.Close(); e != nil && r.failure.Load() == nil {
		err = errors.Join(err, e)
	}
	if err != nil {
		return fmt.Errorf("%s: close: %w", r.cfg.Name, err)
	}
	return nil
}

// release makes raft answer what is in flight, by giving up leadership. Once raft was shut down it answers nothing, and
// somebody would wait for ever.
func (r *Replica) release() {
	if r.failure.Load() != nil || r.seq.drained() == nil {
		return
	}
	if _, term := r.Leader(); r.raft.State() != raft.Leader || r.group.StepDown(term) {
		ctx, cancel := context.WithTimeout(context.Background(), collectTimeout)
		defer cancel()
		r.seq.waitDrained(ctx.Done())
	}
}

// drain waits until no proposal is in flight and the state machine has applied what raft has handed to it.
func (r *Replica) drain(ctx context.Context) {
	if r.failure.Load() != nil || ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	r.seq.waitDrained(ctx.Done())
	select {
	case r.change <- struct{}{}: // raft would never answer what is in its queues when it stops
	case <-ctx.Done():
	}
	ctx, cancel = context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for r.raft.Stats()["fsm_pending"] != "0" {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// lastCheckpoint writes what is queued and the state as it is. raft has stopped: nothing is applied any more. But
// Digest may still be called, which uses the Machine and the state's room for its bytes, too.
func (r *Replica) lastCheckpoint() error {
	if r.log.Err() != nil || r.failure.Load() != nil {
		return nil
	}
	r.keeper.writeAll()
	if r.state.applied <= r.keeper.durableIndex() {
		return nil
	}
	if r.log.InCheckpoint(uint64(r.state.applied)) { // raft stopped between installing a snapshot and restoring it
		return nil
	}
	cp, err := r.checkpointOfApplied()
	if err != nil {
		return err
	}
	return r.log.WriteCheckpoint(cp)
}

func (r *Replica) checkpointOfApplied() (raftlog.Checkpoint, error) {
	r.state.mu.Lock()
	defer r.state.mu.Unlock()
	return r.state.checkpoint(r.state.applied, r.state.appliedTerm)
}

// Destroy removes the replica's files. Close it before. Its entries in the stable store are the caller's to remove,
// after the files: a log without its vote is harmless, as the replica's server ID is never used again.
func (r *Replica) Destroy() error {
	if !r.closing.Load() {
		return fmt.Errorf("%s: destroy: the replica is open", r.cfg.Name)
	}
	if err := r.log.Destroy(); err != nil {
		return fmt.Errorf("%s: destroy: %w", r.cfg.Name, err)
	}
	return nil
}

// within waits for done, at most d or until ctx ends, and says whether it came.
func within(ctx context.Context, d time.Duration, done <-chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-done:
		return true
	case <-timer.C:
	case <-ctx.Done():
	}
	select {
	case <-done:
		return true
	default:
		return false
	}
}
