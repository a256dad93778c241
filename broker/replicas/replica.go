package replicas

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/descriptors"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/module/topicrules"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// Replica is one replica assigned to this broker, from its opening to its closing. Its goroutine (run) opens it, does
// what a leader owes the cluster (duties.go), opens it again after failures that this can cure, and closes it; it
// exists only while there is something to do. The manager starts run and stops it with stop; done is closed when
// everything has ended. mu guards what others read.
type Replica struct {
	m        *Manager
	log      hclog.Logger
	name     string // "orders/3"
	TP       api.TopicPartition
	Group    transport.GroupID
	ServerID string // in the Raft configuration
	dirName  string
	kind     metadata.Kind

	ctx    context.Context // ends when the replica is to close
	cancel context.CancelFunc
	done   chan struct{}
	wake   chan struct{}

	mu        sync.Mutex
	topic     *metadata.Topic
	partition *metadata.Partition
	replica   *partition.Replica // nil while not open
	service   service.Service    // set and unset with replica
	serving   bool               // service has started in this term
	tried     bool               // the first opening has ended, one way or the other
	err       error              // why it is not open, or what it failed of last
	failure   chan error         // of the replica that is open; cap 1

	settings sync.Mutex // see applySettings; before mu

	parking sync.Mutex // after all other locks
	parked  bool       // run has returned, and wakeUp starts it again

	// The following are only run's.
	duties  duties
	running bool          // the replica is open
	opened  bool          // it was open when it failed
	began   time.Time     // when it was last opened
	pauses  *wake.Backoff // before it is opened again after a failure
	again   *time.Timer   // runs wakeUp

	damaged    atomic.Bool            // its files are set aside, and the cluster is asked for another replica
	foundBy    atomic.Pointer[string] // what found the damage, if not a read or write
	divergence divergence
	suspended  sync.Map                  // task name to the error that suspended it; see contain.go
	lastPiece  atomic.Pointer[time.Time] // when another broker last read from its files; see copyfiles.go

	inflow  atomic.Pointer[rate.Meter] // replaced when a leadership ends; see inflow.go
	elected atomic.Pointer[time.Time]  // see Elected
}

func newReplica(m *Manager, w wanted) *Replica {
	_, _, generation, _ := metadata.ParseServerID(w.serverID)
	h := &Replica{
		m: m, name: w.partition.String(), TP: w.partition.TP(), Group: w.partition.Group, ServerID: w.serverID,
		dirName: dirName(w.partition.TP(), w.partition.Group, generation), kind: w.topic.Kind,
		topic: w.topic, partition: w.partition, done: make(chan struct{}), wake: make(chan struct{}, 1),
	}
	h.log = m.log.With("partition", h.name)
	h.ctx, h.cancel = context.WithCancel(context.Background())
	h.pauses = wake.NewBackoff(reopenMin, reopenMax)
	h.again = time.AfterFunc(time.Hour, h.wakeUp)
	h.again.Stop()
	h.inflow.Store(new(rate.Meter))
	return h
}

func (h *Replica) stop() {
	h.cancel()
	h.wakeUp()
}

// wakeUp has run look again, or go on if it has parked. It does not block.
func (h *Replica) wakeUp() {
	wake.Up(h.wake)
	h.parking.Lock()
	defer h.parking.Unlock()
	if h.parked {
		h.parked = false
		go h.run()
	}
}

// update tells the replica what the metadata says now. The pointers are new only if there is something new, but the
// topic's whenever there is for any of its partitions, of which there may be thousands: only what concerns this one
// wakes it.
func (h *Replica) update(t *metadata.Topic, p *metadata.Partition) {
	altered, changed := h.assign(t, p)
	if altered {
		h.suspended.Clear()
		h.applySettings()
		if svc := h.Service(); svc != nil {
			svc.TopicsChanged()
		}
	}
	if altered || changed {
		h.wakeUp()
	}
}

// assign stores the metadata. It reports whether the topic was altered, and whether the partition has changed.
func (h *Replica) assign(t *metadata.Topic, p *metadata.Partition) (altered, changed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	altered, changed = h.topic != t && !maps.Equal(h.topic.Settings, t.Settings), h.partition != p
	altered = altered || h.topic.Origin != t.Origin || h.topic.Mirror != t.Mirror ||
		h.topic.PausedByRecovery != t.PausedByRecovery ||
		h.topic.AwaitsSubscriptions(h.TP.Partition) != t.AwaitsSubscriptions(h.TP.Partition)
	h.topic, h.partition = t, p
	return altered, changed
}

// applySettings gives the topic's settings to the replica, if it is open. Both the change of a topic and the opening of
// the replica call it, each after it has set what the other reads, so whichever comes last applies the newest; settings
// keeps the two from passing each other.
func (h *Replica) applySettings() {
	h.settings.Lock()
	defer h.settings.Unlock()
	h.mu.Lock()
	t, r := h.topic, h.replica
	h.mu.Unlock()
	if r != nil {
		r.UpdateSettings(h.settingsOf(t))
	}
}

// Assigned is what update said last.
func (h *Replica) Assigned() (*metadata.Topic, *metadata.Partition) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.topic, h.partition
}

// Open returns the replica, or nil while it is not open.
func (h *Replica) Open() *partition.Replica {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.replica
}

// Elected returns when this replica last won an election, or the zero time. It serves one commit later.
func (h *Replica) Elected() time.Time {
	if t := h.elected.Load(); t != nil {
		return *t
	}
	return time.Time{}
}

// Leads says that this replica leads and serves.
func (h *Replica) Leads() bool {
	r := h.Open()
	return r != nil && r.IsLeader()
}

// Term implements service.Partition: it is the Raft term in which this replica leads and serves; 0 while it does not.
func (h *Replica) Term() uint64 {
	r := h.Open()
	if r == nil {
		return 0
	}
	_, before := r.Leader()
	leads := r.IsLeader()
	if _, after := r.Leader(); !leads || before != after {
		return 0
	}
	return before
}

// KnownLeader is what Raft here knows; known is false while the replica is not open.
func (h *Replica) KnownLeader() (leader raft.ServerAddress, known bool) {
	r := h.Open()
	if r == nil {
		return "", false
	}
	leader, _ = r.Leader()
	return leader, true
}

// StorageFull is why nobody may lead: this replica cannot write for lack of space. h may be nil.
func (h *Replica) StorageFull() error {
	if h == nil {
		return nil
	}
	if r := h.Open(); r != nil {
		return r.StorageFull()
	}
	if err := h.trouble(); errors.Is(err, raftlog.ErrNoSpace) { // it could not even be opened
		return err
	}
	return nil
}

func (h *Replica) opening() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !h.tried
}

func (h *Replica) trouble() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.err
}

func (h *Replica) setTrouble(err error) {
	h.mu.Lock()
	h.err, h.tried = err, true
	h.mu.Unlock()
	h.m.changed.Notify()
}

const (
	reopenMin = time.Second
	reopenMax = time.Minute
)

// run goes on with the replica's life until there is nothing to do (wakeUp starts it again then) or it has ended. A
// failure that opening again may cure is answered so, with growing pauses; damage ends it, as only a fresh replica
// helps.
func (h *Replica) run() {
	for h.running || h.ctx.Err() == nil {
		err := h.openAndServe()
		if errors.Is(err, errParked) {
			return
		}
		if h.ctx.Err() != nil {
			break
		}
		var damage *raftlog.DamageError
		if errors.As(err, &damage) {
			h.countDamage()
			h.quarantine(err)
			break
		}
		if time.Since(h.began) > reopenMax {
			h.pauses.Reset()
		}
		backoff := h.pauses.NextBackOff()
		pause := pauseAfter(err, backoff)
		if pause == backoff { // further attempts would only repeat the line
			h.tellFailure(err, pause)
		}
		h.setTrouble(err)
		if errors.Is(err, errCopyAgain) {
			h.awaitUpdate(pause) // another leader may be just what it waits for
		} else {
			h.sleep(pause)
		}
	}
	h.cancel()
	close(h.done)
	h.m.Wake()
	h.m.changed.Notify()
}

func (h *Replica) tellFailure(err error, pause time.Duration) {
	if errors.Is(err, errCopyAgain) {
		h.log.Info("the new replica waits", "error", err, "pause", pause)
		return
	}
	h.m.cfg.Metrics.ReplicaFailures.Inc()
	if !errors.Is(err, descriptors.ErrShort) { // of which the log tells once for all replicas
		h.log.Error("the replica failed and will be opened again", "error", err, "pause", pause)
	}
}

// errParked says that the replica is open and there is nothing to do for it.
var errParked = errors.New("nothing to do")

// park ends run until wakeUp, unless something has come up meanwhile: a thousand idle replicas need no goroutines.
func (h *Replica) park() bool {
	h.parking.Lock()
	defer h.parking.Unlock()
	h.parked = len(h.wake) == 0 && h.ctx.Err() == nil
	return h.parked
}

func (h *Replica) sleep(d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-h.ctx.Done():
	}
}

// What found a replica's damage, where it is not the replica itself.
var foundByScrub, foundByPeers = metrics.FoundByScrub, metrics.FoundByPeers

// countDamage says how the damage was found. A replica that never was open is damaged since before it was opened.
func (h *Replica) countDamage() {
	by := metrics.FoundAtOpen
	if h.opened {
		by = metrics.FoundInUse
	}
	if found := h.foundBy.Load(); found != nil {
		by = *found
	}
	h.m.cfg.Metrics.Damage.WithLabelValues(by).Inc()
}

// openAndServe runs the replica once: until it is to close (nil), or has failed, or there is nothing to do (errParked).
func (h *Replica) openAndServe() error {
	if !h.running {
		h.began, h.opened = time.Now(), false
		if err := h.openReplica(); err != nil {
			return err
		}
		h.running, h.opened, h.duties = true, true, duties{}
		h.setTrouble(nil)
		h.moved()
	}
	err := h.serve()
	if errors.Is(err, errParked) {
		return err
	}
	h.again.Stop()
	h.running = false
	h.closeReplica()
	return err
}

// openReplica opens the files and starts Raft, a few replicas of the broker at a time.
func (h *Replica) openReplica() error {
	if err := h.m.openSlots.take(h.ctx, h.Group); err != nil {
		return err
	}
	defer h.m.openSlots.give()
	if err := h.m.cfg.MayOpen(); err != nil {
		return err
	}
	if err := h.prepareDir(); err != nil {
		return err
	}
	if err := h.copyFiles(); err != nil {
		return err
	}
	topic, p := h.Assigned()
	failure := make(chan error, 1)
	votes := h.m.cfg.Stable.Group(h.Group)
	defer context.AfterFunc(h.ctx, func() { _ = votes.Close() })() // a new replica may wait for space for its first term
	cfg := h.config(topic, failure)
	cfg.Stable = votes
	if p.Bootstraps(h.ServerID) {
		cfg.Initial = metadata.Servers(p.Initial)
	}
	svc, err := h.m.cfg.NewService(h, topic.Kind)
	if err != nil {
		return err
	}
	cfg.Machine, cfg.OnlyMachine = svc.Machine(), topic.Kind == metadata.KindCoordinator
	_, cfg.CarriesPayloads = svc.(service.PayloadCarrier)
	if err := h.restore(cfg); err != nil {
		releaseMemory(svc)
		return err
	}
	r, err := partition.Open(cfg)
	if err != nil {
		releaseMemory(svc)
		return err
	}
	h.mu.Lock()
	h.replica, h.service, h.failure = r, svc, failure
	h.mu.Unlock()
	h.applySettings() // they may have changed since cfg was made
	return nil
}

func (h *Replica) config(topic *metadata.Topic, failure chan error) partition.Config {
	cfg := h.m.cfg
	var remote partition.RemoteStore
	if cfg.Remote != nil {
		remote = cfg.Remote(topic.ID, h.TP.Partition)
	}
	var openAccount func() partition.ProducerAccount
	if cfg.OpenProducerAccount != nil {
		openAccount = func() partition.ProducerAccount { return cfg.OpenProducerAccount(h.TP.Topic) }
	}
	return partition.Config{
		Name: h.name, Group: h.Group, Dir: filepath.Join(h.m.dir, h.dirName), FS: h.m.fs(), Scheduler: cfg.Scheduler,
		LocalID: raft.ServerID(h.ServerID), LocalAddr: metadata.ServerAddress(cfg.ID),
		Transport: cfg.Transport, Settings: h.settingsOf(topic), CurrentSettings: h.currentSettings,
		MayCondense: h.m.mayCondense, Budget: h.m.budget, TailBudget: h.m.tail, Elections: h.m.elections,
		MayRewind: func() bool { return cfg.Metadata.Level() >= feature.Rewind },
		Limits:    partition.Limits{ReserveBytes: cfg.DiskReserve},
		Timing:    partition.Timing{Heartbeat: cfg.Timing.Heartbeat, Retention: cfg.Timing.RetentionEvery},
		Now:       cfg.Now, Guard: cfg.Guard, Logger: cfg.Logger.Named("partition"),
		Meter:   inflowMeter{cfg.Metrics.Topic(h.TP.Topic), h},
		OnEvent: func(e partition.Event) { h.onEvent(e, failure) }, Contain: h.containTask, Remote: remote,

		MayExpireProducers:  func() bool { return cfg.Metadata.Level() >= feature.ProducerShares },
		OpenProducerAccount: openAccount,
		TableHold:           h.tableHold,
		BeforeTransfer:      h.beforeTransfer,
	}
}

// onEvent is called by the replica, from any of its goroutines.
func (h *Replica) onEvent(e partition.Event, failure chan error) {
	switch e.Type {
	case partition.EventFailed:
		select {
		case failure <- e.Err:
		default:
		}
	case partition.EventLeader:
		h.m.cfg.Metrics.Elections.Inc()
		h.m.leaderLog.note(h.name, e)
	case partition.EventLeaderChanged:
		if string(e.LeaderID) == h.ServerID {
			h.elected.Store(new(time.Now()))
		}
	case partition.EventNotLeader:
		h.inflow.Store(new(rate.Meter))
		h.m.leaderLog.note(h.name, e)
	}
	h.wakeUp()
	h.moved()
}

// Name implements service.Partition.
func (h *Replica) Name() string { return h.name }

// Propose implements service.Partition.
func (h *Replica) Propose(ctx context.Context, cmd []byte) (any, error) {
	r := h.Open()
	if r == nil {
		return nil, h.m.cfg.Error(partition.ErrClosed, &h.TP)
	}
	res, err := r.Propose(ctx, cmd)
	return res, h.m.cfg.Error(err, &h.TP)
}

// serve does a leader's duties whenever something calls for it, until the replica is to close (nil) or fails, or
// nothing does (errParked).
func (h *Replica) serve() error {
	for {
		select { // before the looks: what comes up after them makes for another one
		case <-h.wake:
		default:
		}
		select {
		case <-h.ctx.Done():
			return nil
		case err := <-h.failure:
			return err
		default:
		}
		var again time.Duration
		_ = h.failOnPanic(panics.Replica, func() { again = h.doDuties() }) // the failure arrives as an event
		if again > 0 {
			h.again.Stop()
			h.again = time.AfterFunc(again, h.wakeUp) // Reset would have the runtime look through all timers
		}
		if h.park() {
			return errParked
		}
	}
}

// closeReplica ends the service first, as it proposes to the replica. Closing writes a checkpoint unless the broker is
// being killed.
func (h *Replica) closeReplica() {
	h.mu.Lock()
	r, svc := h.replica, h.service
	h.mu.Unlock()
	if svc != nil {
		svc.LeaderStop()
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	if h.m.cfg.Killed() {
		cancel()
	}
	defer cancel()
	if err := r.Close(ctx); err != nil && !h.m.cfg.Killed() {
		h.log.Warn("closing the replica", "error", err)
	}
	h.mu.Lock()
	h.replica, h.service, h.serving = nil, nil, false
	h.mu.Unlock()
	releaseMemory(svc)
	h.moved()
}

// releaseMemory tells a service whose state counts towards a pool that its replica is closed.
func releaseMemory(svc service.Service) {
	if charged, ok := svc.(interface{ ReleaseMemory() }); ok {
		charged.ReleaseMemory()
	}
}

// settingsOf are the topic's settings in effect on this broker; t is the topic as last known, in case it was deleted.
// While the metadata are those of the broker's last snapshot, nothing is acknowledged without a flush: flush=os may
// have been taken back since.
func (h *Replica) settingsOf(t *metadata.Topic) partition.Settings {
	synced := h.m.cfg.Synced() // before the State that it is about
	state := h.m.cfg.Metadata.Latest()
	if p := state.Find(h.TP); p != nil && p.Group == h.Group {
		t = state.Topic(h.TP.Topic)
	}
	s := toSettings(state.LogConfig(t, h.m.cfg.ID))
	s.Role, s.TableBacklogBytes = roleOf(t), tableBacklogBytes(t)
	if terms, indexed := topicrules.Terms(t.Name, t.Settings); indexed {
		s.Terms = terms
	}
	if t.RetentionPaused() || t.AwaitsSubscriptions(h.TP.Partition) { // those to come cannot hold records back yet
		pauseRetention(&s)
	}
	if !synced {
		s.Flush = raftlog.DurabilityQuorum
	}
	return s
}

// currentSettings implements partition.Config.CurrentSettings.
func (h *Replica) currentSettings(ctx context.Context) (partition.Settings, bool) {
	if !h.m.cfg.SyncMetadata(ctx) {
		return partition.Settings{}, false
	}
	t := h.m.cfg.Metadata.Latest().Topic(h.TP.Topic) // before newest: the topic may be deleted at any time
	if h.newest() == nil {
		return partition.Settings{}, false
	}
	return h.settingsOf(t), true
}

// toSettings converts a topic's settings.
func toSettings(c metadata.TopicConfig) partition.Settings {
	s := partition.Settings{
		SegmentBytes: c.SegmentBytes, SegmentAge: c.SegmentAge, RetentionAge: c.RetentionAge,
		RetentionBytes:  c.RetentionBytes,
		MaxMessageBytes: c.MaxMessageBytes, Compression: compressionOf(c.Compression), LogAppendTime: c.LogAppendTime,
	}
	s.KeepUnsettled, s.UnsettledBytes = c.Queue.Enabled, c.UnsettledBytes
	s.TimestampAfterMax, s.TimestampBeforeMax = c.TimestampAfterMax, c.TimestampBeforeMax
	s.KeyIndex = c.KeyIndex
	if t := c.Tiering; t.Enabled && !t.CopyDisabled {
		s.Tiering = partition.Tiering{Enabled: true, LocalAge: t.LocalAge, LocalBytes: t.LocalBytes}
	}
	if !c.FlushQuorum {
		s.Flush = raftlog.DurabilityOS
	}
	s.Compaction = partition.Compaction{
		Enabled: c.IsCompacted(), DirtyRatio: c.DirtyRatio, MinLag: c.CompactionLag, MaxLag: c.CompactionLate,
		TombstoneAge: c.TombstoneAge,
	}
	if !c.Deletes {
		s.RetentionAge, s.RetentionBytes = -1, -1
	}
	// 0 is no time and no bytes to topics, and the default to partition.
	if s.RetentionAge == 0 {
		s.RetentionAge = 1
	}
	if s.RetentionBytes == 0 {
		s.RetentionBytes = 1
	}
	return s
}

// compressionOf is nil for "producer": batches stay as they came.
func compressionOf(name string) *record.Compression {
	if name == "producer" {
		return nil
	}
	c, err := record.ParseCompression(name)
	if err != nil {
		return nil // settings are validated before they are stored
	}
	return &c
}

func (m *Manager) fs() vfs.FS { return m.cfg.FS }
