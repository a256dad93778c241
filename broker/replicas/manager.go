package replicas

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/time/rate"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/buggify"
	"github.com/flotilla-log/flotilla/broker/internal/leaders"
	"github.com/flotilla-log/flotilla/broker/internal/tables/state"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/partition/transport/election"
	"github.com/flotilla-log/flotilla/raftlog"
)

// Manager keeps the replicas of this broker as the metadata says: it opens those assigned to this incarnation, closes
// those that are not, and deletes files once nobody can need them.
//
// One goroutine (run) compares; each replica lives in a goroutine of its own (Replica.run), which run starts and stops.
// A group has at most one hosted replica at a time, as its vote and its place in the transport are the group's: the
// next is opened when the last has closed.
type Manager struct {
	cfg Config
	log hclog.Logger
	dir string

	openSlots *openSlots
	elections *election.Places
	transfers *rate.Limiter // leaderships given to preferred leaders
	budget    *partition.Budget
	tail      *raftlog.TailBudget

	mu       sync.RWMutex
	hosted   map[transport.GroupID]*Replica
	internal map[transport.GroupID]*Replica // those in hosted that are not of metadata.KindData
	passed   uint64                         // version of the State that the last pass on current metadata saw
	closed   bool

	wake     chan struct{}
	hurry    chan struct{}  // somebody waits for the next pass
	changed  *wake.Notifier // a replica opened, failed or went, or a pass ended
	ctx      context.Context
	cancel   context.CancelFunc
	done     chan struct{}
	removals *removals
	pace     *rate.Limiter // of deleted bytes
	rebuilds rebuilds
	reporter *leaders.Reporter

	leaderLog *leaderLog

	moveWatchers atomic.Pointer[[]func(api.TopicPartition)] // replaced with mu held

	shortages shortages
	tails     tailCache
	holds     state.Holds

	loops      sync.WaitGroup
	scrubbing  scrubbing
	compacting pacer         // only compactLoop's
	condemned  *rate.Limiter // replicas set aside by this broker's word

	foreign  map[string]bool              // told about already
	relist   atomic.Bool                  // the directories in dir may be others than those in dirs and made
	dirs     []replicaDir                 // as last listed; only run's
	made     []replicaDir                 // since then; with mu
	settings map[string]map[string]string // metadata.State.BrokerSettings as told to all; only run's
	extended *metadata.State              // whose retention extensions the replicas know; only run's
	compared *metadata.State              // by the last pass on current metadata; only run's

	digesting digestTurns
}

// campaignsAtOnce is how many of this broker's replicas stand for election at a time. An election mostly waits for
// disks and networks, and what waits at the same time shares a sync: with 48, brokers that had thousands to do stood
// idle for a quarter of the time. With many more, an election takes so long on a busy machine that others give up
// waiting for it, and it was in vain.
const campaignsAtOnce = 96

// noLogCache leaves a broker without room in its log cache, so that it reads every entry from its files.
var noLogCache = buggify.New("log-cache", 4)

// New makes the directory of the replicas, and does nothing else before Start.
func New(cfg Config) (*Manager, error) {
	if noLogCache.Fires() {
		cfg.TailCacheBytes = 1
	}
	m := &Manager{
		cfg: cfg, log: cfg.Logger.Named("replicas"), dir: cfg.Dir,
		openSlots: newOpenSlots(opensAtOnce),
		elections: election.NewPlaces(campaignsAtOnce),
		transfers: rate.NewLimiter(rate.Every(50*time.Millisecond), 1),
		budget:    partition.NewBudget(cfg.InflightBytes, 4096).LimitDecoders(cfg.Decoders),
		tail:      raftlog.NewTailBudget(cfg.TailCacheBytes),
		hosted:    map[transport.GroupID]*Replica{}, wake: make(chan struct{}, 1), changed: wake.NewNotifier(),
		hurry: make(chan struct{}, 1), done: make(chan struct{}), foreign: map[string]bool{},
		pace:      rate.NewLimiter(deleteBytesPerSecond, deleteStep),
		condemned: rate.NewLimiter(rate.Every(condemnEvery), condemnAtOnce),
		internal:  map[transport.GroupID]*Replica{},
		tails:     tailCache{turn: make(chan struct{}, 1)},
	}
	m.removals = newRemovals(m)
	m.leaderLog = newLeaderLog(m.log)
	m.reporter = leaders.NewReporter(cfg.Metadata, cfg.Timing.CallTimeout, m.log)
	m.relist.Store(true)
	m.ctx, m.cancel = context.WithCancel(context.Background())
	if err := m.fs().MkdirAll(m.dir); err != nil {
		return nil, fmt.Errorf("making %s: %w", m.dir, err)
	}
	m.loadScrub()
	return m, nil
}

// SqueezeCache shrinks the cache of all replicas while memory is short, or gives it its size back.
func (m *Manager) SqueezeCache(short bool) { m.tail.Squeeze(short) }

// Start opens the replicas that are here.
func (m *Manager) Start() {
	go m.reporter.Run()
	go m.run()
	m.loops.Go(m.logLeaders)
}

// Tend answers other brokers, and begins to look for damage, for replicas that differ, for a full disk, and for what to
// compact.
func (m *Manager) Tend() {
	m.handleCalls()
	for _, loop := range []func(){m.scrub, m.saveScrub, m.compareLoop, m.leaveFullDisk, m.compactLoop, m.boundRecovery} {
		m.loops.Go(loop)
	}
}

// StandNoMore keeps the replicas here from standing for election by themselves: the broker is about to stop.
func (m *Manager) StandNoMore() { m.elections.Close() }

// SetAside reports whether a broker is to take no leadership, because it is sick.
func (m *Manager) SetAside(id api.BrokerID) bool {
	return m.cfg.Transport.Standing(metadata.ServerAddress(id)) != transport.InService
}

// Close closes all replicas, several at a time, and waits for everything that the manager started.
func (m *Manager) Close() {
	m.reporter.Close()
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	m.cancel()
	<-m.done
	for _, h := range m.All() {
		h.stop()
	}
	for _, h := range m.All() {
		<-h.done
	}
	m.removals.wg.Wait()
	m.loops.Wait()
	m.leaderLog.flush()
}

// WakeAll makes the manager and all replicas look again: a broker came or went.
func (m *Manager) WakeAll() {
	m.Wake()
	for _, h := range m.All() {
		h.wakeUp()
	}
}

// Wake makes the manager look again.
func (m *Manager) Wake() { wake.Up(m.wake) }

// Get returns the replica of the partition as the metadata has it, or nil.
func (m *Manager) Get(p *metadata.Partition) *Replica {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.hosted[p.Group]
}

// ByGroup returns the replica of the group, or nil.
func (m *Manager) ByGroup(g transport.GroupID) *Replica {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.hosted[g]
}

// All returns the replicas here, in no order.
func (m *Manager) All() []*Replica {
	m.mu.RLock()
	defer m.mu.RUnlock()
	out := make([]*Replica, 0, len(m.hosted))
	for _, h := range m.hosted {
		out = append(out, h)
	}
	return out
}

const (
	// passPause keeps a storm of changes from becoming a storm of passes.
	passPause = 10 * time.Millisecond
	// passShare is how many times as long as a pass the pause after it is, at the least: a pass may look at all replicas,
	// and the more there are, the more changes have to go into one.
	passShare = 30
	// passPauseMax bounds that: a pass that has to wait for a processor takes long, too.
	passPauseMax = 500 * time.Millisecond
	// newShare and newPauseMax take the place of passShare and passPauseMax when there are new partitions: somebody waits
	// for their leaders.
	newShare    = 2
	newPauseMax = 100 * time.Millisecond
)

// run compares whenever the metadata changed, a replica closed, or a removal ended.
func (m *Manager) run() {
	defer close(m.done)
	tick := time.NewTicker(30 * time.Second)
	defer tick.Stop()
	for {
		changed, began := m.cfg.Metadata.Changed(), time.Now()
		current := m.cfg.Synced() // before the State that it is about
		state := m.cfg.Metadata.Latest()
		if err := m.pass(state, current); err != nil {
			m.log.Error("comparing replicas with the metadata", "error", err)
		}
		ended := time.Now()
		select {
		case <-changed:
		case <-m.wake:
			m.relist.Store(true)
		case <-tick.C:
			m.relist.Store(true)
			m.removals.retry()
		case <-m.ctx.Done():
			return
		}
		m.gather(state.NextGroup, ended, ended.Sub(began))
	}
}

// pauses are how long after a pass the next one begins: with new partitions, and with other changes.
func pauses(took time.Duration) (fresh, others time.Duration) {
	return max(passPause, min(newShare*took, newPauseMax)), max(passPause, min(passShare*took, passPauseMax))
}

// gather waits until it is time for another pass. The last one took so long, ended then, and knew the groups before
// next.
func (m *Manager) gather(next transport.GroupID, ended time.Time, took time.Duration) {
	short, long := pauses(took)
	fresh := time.NewTimer(max(passPause, time.Until(ended.Add(short))))
	defer fresh.Stop()
	all := time.NewTimer(max(passPause, time.Until(ended.Add(long))))
	defer all.Stop()
	var hurry <-chan struct{}
	if !m.relist.Load() { // the next pass is a cheap one
		hurry = m.hurry
	}
	select {
	case <-hurry:
		return
	case <-fresh.C:
	case <-m.ctx.Done():
		return
	}
	for {
		changed := m.cfg.Metadata.Changed()
		if m.cfg.Metadata.Latest().NextGroup > next {
			return
		}
		select {
		case <-changed:
		case <-m.hurry:
			return
		case <-all.C:
			return
		case <-m.ctx.Done():
			return
		}
	}
}

// wanted is a replica that should be open here.
type wanted struct {
	topic     *metadata.Topic
	partition *metadata.Partition
	serverID  string
}

// pass compares once.
//
// A broker that has just started knows the metadata of its last snapshot. Since then, replicas may have moved, come and
// gone. Until the metadata have been up to date once (current), the broker only opens the replicas that are on its
// disk, under the names that they have there. It makes, closes and deletes none. Later the metadata may lag again, but
// they are never older than those that it has acted on.
//
// After a change of the metadata, a pass compares only the affected groups. Any other event sets relist, and then the
// pass compares all that this broker has or should have.
func (m *Manager) pass(s *metadata.State, current bool) error {
	everything := m.relist.Load()
	dirs, err := m.listDirs()
	if err != nil {
		return err
	}
	m.tellSettings(s)
	m.tellExtensions(s)
	if !current {
		m.openMissing(m.present(s, dirs))
		return nil
	}
	var in scope
	if m.compared == nil {
		m.applySettings() // see settingsOf
	} else if !everything && m.compared.Recovery.Unfinished() == s.Recovery.Unfinished() { // see mayBeLastCopy
		in = m.scopeOf(m.compared, s)
	}
	dirs = in.dirs(dirs)
	want := m.wanted(s, dirs, in)
	m.closeOthers(want, in)
	m.openMissing(want)
	m.clean(s, dirs, want)
	m.cfg.Metrics.Rebuilds.Add(float64(m.rebuilds.ended(s)))
	m.tellServices(m.compared, s)
	m.compared = s
	m.mu.Lock()
	m.passed = s.Version
	m.mu.Unlock()
	m.changed.Notify()
	return nil
}

// listDirs lists the replicas' directories. It reads the disk only if relist is set, which everybody who renames or
// removes a directory does. With a thousand replicas it takes milliseconds to read them, and an election of all of
// these makes dozens of changes of the metadata. So does their creation, of which madeDir tells.
func (m *Manager) listDirs() ([]replicaDir, error) {
	relist := m.relist.Swap(false)
	m.mu.Lock()
	made := m.made
	m.made = nil
	m.mu.Unlock()
	if !relist {
		m.dirs = append(m.dirs, made...)
		return m.dirs, nil
	}
	dirs, foreign, err := listReplicaDirs(m.fs(), m.dir)
	if err != nil {
		m.relist.Store(true)
		return nil, err
	}
	m.dirs = dirs
	m.tellForeign(foreign)
	return dirs, nil
}

// madeDir has listDirs know of a directory that is new.
func (m *Manager) madeDir(name string) {
	if d, ok := parseDirName(name); ok {
		m.mu.Lock()
		m.made = append(m.made, d)
		m.mu.Unlock()
	}
}

// tellSettings hands on settings of brokers that were altered.
func (m *Manager) tellSettings(s *metadata.State) {
	if maps.EqualFunc(s.BrokerSettings, m.settings, maps.Equal[map[string]string]) {
		return
	}
	m.settings = s.BrokerSettings
	m.cfg.SettingsAltered()
	m.applySettings()
}

func (m *Manager) applySettings() {
	for _, h := range m.All() {
		h.applySettings()
		h.wakeUp()
	}
}

func (m *Manager) tellForeign(names []string) {
	for _, n := range names {
		if !m.foreign[n] {
			m.foreign[n] = true
			m.log.Warn("ignoring an unknown entry in the partitions directory",
				"name", filepath.Join(m.dir, n))
		}
	}
}

func (m *Manager) serverID(generation int32) string {
	return metadata.ServerID(m.cfg.ID, m.cfg.Incarnation, generation)
}

// present lists the replicas that are on the disk and on record in the vote store, as far as s knows their partitions.
// They are what this broker had last, whatever s says of them.
func (m *Manager) present(s *metadata.State, dirs []replicaDir) map[transport.GroupID]wanted {
	want := map[transport.GroupID]wanted{}
	for _, d := range dirs {
		p, id := s.PartitionOf(d.group), m.serverID(d.generation)
		if p == nil || d.damaged || d.deleted {
			continue
		}
		if string(m.cfg.Stable.Get(d.group, markerKey)) == id {
			want[d.group] = wanted{s.Topic(p.Topic), p, id}
		}
	}
	return want
}

// wanted lists by group the replicas that are assigned to this broker. It adds those that are on its disk and may still
// be voters, although the metadata do not say so: a removal that was reported before it was certain must not cost the
// quorum a member.
func (m *Manager) wanted(s *metadata.State, dirs []replicaDir, in scope) map[transport.GroupID]wanted {
	want := make(map[transport.GroupID]wanted, len(dirs))
	for p := range in.partitionsOn(s, m.cfg.ID) {
		if r, ok := p.Local(m.cfg.ID, m.cfg.Incarnation); ok {
			want[p.Group] = wanted{s.Topic(p.Topic), p, r.ServerID}
		}
	}
	for _, d := range dirs {
		p := s.PartitionOf(d.group)
		if _, ok := want[d.group]; ok || p == nil || d.damaged || d.deleted {
			continue
		}
		id := m.serverID(d.generation)
		if !p.Surplus(id) && !p.IsQuarantined(id) && d.generation <= p.Generation && m.inUse(d) {
			want[d.group] = wanted{s.Topic(p.Topic), p, id}
		}
	}
	return want
}

// inUse says that a listed directory is that of the group's last replica here, and that its removal has not begun. A
// replica that was removed since the listing would be made anew, and could begin its group a second time. The removal
// is looked at first, as it deletes the marker before it ends.
func (m *Manager) inUse(d replicaDir) bool {
	return !m.removals.underWay(d) && string(m.cfg.Stable.Get(d.group, markerKey)) == m.serverID(d.generation)
}

// closeOthers stops the replicas that are not wanted, and forgets those that have ended. The others learn what is new.
func (m *Manager) closeOthers(want map[transport.GroupID]wanted, in scope) {
	for _, h := range in.replicas(m) {
		w, ok := want[h.Group]
		if ok && w.serverID == h.ServerID && w.topic.Name == h.TP.Topic { // a retained topic reopens under its new name
			h.update(w.topic, w.partition)
		} else {
			h.stop()
		}
		select {
		case <-h.done:
			m.mu.Lock()
			delete(m.hosted, h.Group)
			delete(m.internal, h.Group)
			m.mu.Unlock()
		default:
		}
	}
}

func (m *Manager) openMissing(want map[transport.GroupID]wanted) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return
	}
	var missing []transport.GroupID
	for g := range want {
		if m.hosted[g] == nil && !m.removals.votes(g) {
			missing = append(missing, g)
		}
	}
	slices.Sort(missing) // the first ones find free slots, and are to be the same on all brokers: see openSlots
	for _, g := range missing {
		h := newReplica(m, want[g])
		m.hosted[g] = h
		if h.kind != metadata.KindData {
			m.internal[g] = h
		}
		go h.run()
	}
}

// clean deletes the directories that no replica can need any more. These are the directories of deleted partitions, and
// of replicas that neither vote nor are to vote. Any State can tell, even an old one, since groups and generations are
// never used twice. A directory that was set aside as damaged has to stay longer, until the partition has all the
// replicas that it should have. A copy that a recovery may need stays too; see mayBeLastCopy.
func (m *Manager) clean(s *metadata.State, dirs []replicaDir, want map[transport.GroupID]wanted) {
	for _, d := range dirs {
		if d.deleted { // a broker that stopped has not come to the end of it
			m.removals.begin(d, false)
			continue
		}
		id, p := m.serverID(d.generation), s.PartitionOf(d.group)
		h := m.ByGroup(d.group)
		if h != nil && h.ServerID == id && !d.damaged {
			continue
		}
		if w, ok := want[d.group]; ok && w.serverID == id {
			continue
		}
		deleted := s.PartitionDeleted(d.group)
		surplus := p != nil && p.Surplus(id) && (!d.damaged || !p.Moving())
		if deleted || surplus && !m.mayBeLastCopy(s, p, d) {
			m.removals.begin(d, h == nil)
		}
	}
}

// AwaitPass waits until a pass has seen the present State, so that the open replicas go by its settings.
func (m *Manager) AwaitPass(ctx context.Context) error {
	version := m.cfg.Metadata.Latest().Version
	for {
		changed := m.changed.Wait()
		if m.hasSeen(version) {
			return nil
		}
		wake.Up(m.hurry)
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (m *Manager) hasSeen(version uint64) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.passed >= version
}

// AwaitOpen waits until a pass has seen the present State and every replica of it is open, or has failed.
func (m *Manager) AwaitOpen(ctx context.Context) error {
	version := m.cfg.Metadata.Latest().Version
	for {
		changed := m.changed.Wait()
		if m.hasSeen(version) && !slices.ContainsFunc(m.All(), (*Replica).opening) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
		select {
		case <-time.After(passPause): // thousands of replicas open one after the other, and each look is at all of them
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Problems are the troubles of this broker's replicas, which only it knows of.
func (m *Manager) Problems() []api.PartitionProblem {
	var out []api.PartitionProblem
	short := m.diskShort()
	for _, h := range m.All() {
		err := h.trouble()
		if r := h.Open(); err == nil && r != nil && (short || r.ShortOfSpace()) {
			err = r.StorageFull()
		}
		if err != nil {
			out = append(out,
				api.PartitionProblem{TopicPartition: h.TP, Problem: fmt.Sprintf("replica on broker %d: %v", m.cfg.ID, err)})
		}
		out = append(out, h.suspensions()...)
		if text := h.divergence.text.Load(); text != nil {
			out = append(out, api.PartitionProblem{TopicPartition: h.TP, Problem: *text})
		}
	}
	return out
}
