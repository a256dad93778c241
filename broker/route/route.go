// Package route finds who answers for a partition: this broker, if its replica leads, or another one, which clients are
// told to ask. What a broker does for its clients is built on it.
//
//	route.go   this broker's replica of a partition, or the name of the leader
//	names.go   topics and partitions in metadata that may lag
//	change.go  changes of the metadata, of which all brokers are to know
//	leader.go  the one way to call the leader of a partition, with its rule for retries
//	ask.go     questions to the leaders of many partitions
//	errors.go  the one table from errors to the codes that clients see
package route

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition/rounds"
	"github.com/flotilla-log/flotilla/raftlog"
)

// Config is what a Router is made with. All of it is required.
type Config struct {
	ID       api.BrokerID
	Metadata *metadata.Node
	Peers    calls.Peers
	Logger   hclog.Logger
	// Replicas are those of this broker. They open after the Router is made.
	Replicas func() *replicas.Manager
	// Self is where clients reach this broker.
	Self func() api.Endpoint
	// Alive says whether a broker is there. This one always is.
	Alive func(api.BrokerID) bool
	// Synced says that the metadata here were up to date once since the start.
	Synced func() bool
	// Stopping says that the broker hands its leaderships over.
	Stopping func() bool
	// Go starts what goes on after a request has been answered. It ends with Context, when the broker closes.
	Go      func(func())
	Context context.Context

	CallTimeout   time.Duration // of a call to another broker
	AppendTimeout time.Duration // of requests that write, if they have no end of their own
	LeaderWait    time.Duration // how long a request waits for an election
	SyncWait      time.Duration // replaces syncWait and othersWait, unless it is 0
	// Panics recovers and reports panics. It may be nil.
	Panics *panics.Reporter
	// Unavailable says that a sick broker serves at most the partitions that it leads, and Closed that it serves
	// nothing. Both may be nil.
	Unavailable, Closed func(api.BrokerID) bool
	// LinkFailed says that a broker runs, but that the replicas here do not hear it. It may be nil.
	LinkFailed func(api.BrokerID) bool
	// ToldLeader returns the leader that another broker has named while this one is too sick to know it. It may be nil.
	ToldLeader func(*metadata.Partition) (api.BrokerID, bool)
	// Refusals records what the limits on stored state refuse. It may be nil.
	Refusals *pool.Refusals
}

// Router knows which broker leads which partition, and this broker, as far as those who serve clients have to.
type Router struct {
	Config
	moves    wake.Notifier
	moved    atomic.Pointer[time.Time] // of the last Notify
	syncs    rounds.Doer[struct{}]     // of Metadata.Sync
	allSyncs rounds.Doer[struct{}]     // of syncAll
	changing chan struct{}             // is full while a change has its turn: see ChangeWith
}

// New returns a Router, which is to be closed.
func New(cfg Config) *Router {
	sync := func(ctx context.Context) (struct{}, error) { return struct{}{}, cfg.Metadata.Sync(ctx) }
	r := &Router{Config: cfg, changing: make(chan struct{}, 1)}
	r.syncs = rounds.New(cmp.Or(cfg.SyncWait, syncWait), sync)
	r.Notify()
	r.allSyncs = rounds.New(cmp.Or(cfg.SyncWait, othersWait), r.syncAll)
	return r
}

// Serves reports whether a broker is there, and is not too sick to serve any request.
func (r *Router) Serves(id api.BrokerID) bool {
	return r.Alive(id) && (r.Closed == nil || !r.Closed(id))
}

// SelfUnavailable reports whether this broker is too sick to forward requests, and must give up its leases.
func (r *Router) SelfUnavailable() bool { return r.Unavailable != nil && r.Unavailable(r.ID) }

// Contain calls f and returns its panic, if any. It is for goroutines that outlive a request, or serve several.
func (r *Router) Contain(subject string, f func()) error {
	return r.Panics.Run(panics.Background, subject, f)
}

// Close ends what Sync and Change wait for.
func (r *Router) Close() {
	r.allSyncs.Close()
	r.syncs.Close()
}

// LedHere returns this broker's replica of tp if it leads and serves. Otherwise it names the leader (CodeNotLeader),
// or, in the middle of an election, waits for its end up to Config.LeaderWait and then gives up
// (CodeLeaderNotAvailable, or CodeStorageFull if nobody can lead for lack of space).
func (r *Router) LedHere(ctx context.Context, tp api.TopicPartition) (*replicas.Replica, error) {
	h, err := r.LedHereNow(tp)
	if err == nil || !worthWaiting(err) {
		return h, err
	}
	if api.CodeOf(err) == api.CodeUnknownTopicOrPartition && !r.Sync(ctx) && r.Metadata.Latest().Find(tp) == nil {
		return nil, r.CannotTell(tp)
	}
	ctx, cancel := context.WithTimeout(ctx, r.LeaderWait)
	defer cancel()
	for {
		routes, state := r.Wait(), r.Metadata.Changed()
		h, err = r.LedHereNow(tp)
		if err == nil || !leaderless(err) {
			return h, err
		}
		select {
		case <-routes:
		case <-state:
		case <-ctx.Done():
			return nil, err
		}
	}
}

func worthWaiting(err error) bool {
	return leaderless(err) || api.CodeOf(err) == api.CodeUnknownTopicOrPartition
}

// leaderless tells errors of LedHereNow that an election may end: not where a write has just failed for lack of space.
func leaderless(err error) bool {
	switch api.CodeOf(err) {
	case api.CodeLeaderNotAvailable:
		return true
	case api.CodeStorageFull:
		return !errors.Is(err, raftlog.ErrNoSpace)
	}
	return false
}

// LedHereNow is LedHere without waiting.
func (r *Router) LedHereNow(tp api.TopicPartition) (*replicas.Replica, error) {
	synced := r.Synced() // before the State that it is about
	p := r.Metadata.Latest().Find(tp)
	if r.Stopping() {
		return r.ledWhileStopping(tp, p, synced)
	}
	if p == nil {
		if !synced {
			return nil, r.CannotTell(tp)
		}
		return nil, UnknownPartition(tp)
	}
	h := r.Replicas().Get(p)
	if h != nil && h.Leads() {
		return h, r.confirmLed(tp, p, synced)
	}
	leader := r.leaderOf(p, h)
	if leader == api.NoBroker {
		if err := h.StorageFull(); err != nil {
			return nil, noLeaderOnFullDisk(tp, err)
		}
	}
	return nil, r.LeaderElsewhere(tp, leader)
}

func noLeaderOnFullDisk(tp api.TopicPartition, cause error) error {
	return &api.Error{Code: api.CodeStorageFull, TP: &tp, Cause: cause, Message: fmt.Sprintf(
		"%s/%d has no leader because the disk is full on its replicas: a leader is elected once there is space",
		tp.Topic, tp.Partition)}
}

// ledWhileStopping serves what is led to the end, and sends everyone else away.
func (r *Router) ledWhileStopping(
	tp api.TopicPartition, p *metadata.Partition, synced bool,
) (*replicas.Replica, error) {
	if p != nil {
		h := r.Replicas().Get(p)
		if h != nil && h.Leads() {
			return h, r.confirmLed(tp, p, synced)
		}
		if leader := r.leaderOf(p, h); leader != api.NoBroker {
			return nil, r.LeaderElsewhere(tp, leader)
		}
	}
	return nil, &api.Error{Code: api.CodeShuttingDown, Message: fmt.Sprintf("broker %d is shutting down", r.ID), TP: &tp}
}

// confirmTopic is nil if the metadata had been up to date since the start (synced) when tp was looked up. Until then
// the topic of this name may be another one by now, and records that its old replicas take would be lost.
func (r *Router) confirmTopic(tp api.TopicPartition, synced bool) error {
	if synced {
		return nil
	}
	return &api.Error{Code: api.CodeLeaderNotAvailable, TP: new(tp),
		Message: fmt.Sprintf("broker %d has just started and cannot confirm that its metadata for %s/%d is current: "+
			"try again shortly", r.ID, tp.Topic, tp.Partition)}
}

// Leader is the broker to ask about a partition: this one if it leads, and NoBroker during an election.
func (r *Router) Leader(p *metadata.Partition) api.BrokerID {
	if r.ToldLeader != nil {
		if leader, told := r.ToldLeader(p); told {
			return leader
		}
	}
	h := r.Replicas().Get(p)
	if h != nil && h.Leads() {
		return r.ID
	}
	return r.leaderOf(p, h)
}

// leaderOf is the leader of a partition as far as this broker knows: what its own replica says counts, else the
// metadata. It is NoBroker during an election, which is also what a leader that gossip lost or that does not serve yet
// amounts to.
func (r *Router) leaderOf(p *metadata.Partition, h *replicas.Replica) api.BrokerID {
	leader := p.Leader
	if h != nil {
		if addr, known := h.KnownLeader(); known {
			leader = api.NoBroker
			if id, ok := metadata.ParseServerAddress(addr); ok {
				leader = id
			}
		}
	}
	if r.LinkFailed != nil && r.LinkFailed(p.Leader) && (leader == api.NoBroker || missedElection(p, h)) {
		leader = p.Leader
	}
	if leader == r.ID || !r.Serves(leader) {
		return api.NoBroker
	}
	return leader
}

// missedElection reports whether the metadata has a later term than the replica h, which may be nil. A replica that
// does not hear the new leader keeps naming the old one.
func missedElection(p *metadata.Partition, h *replicas.Replica) bool {
	if h == nil {
		return false
	}
	open := h.Open()
	if open == nil {
		return false
	}
	_, term := open.Leader()
	return int32(term) < p.LeaderEpoch
}

// LeaderElsewhere is the error for who asked this broker about a partition that another one leads (CodeNotLeader), or
// that has no leader at the moment (CodeLeaderNotAvailable, or CodeStorageFull if this broker's replica cannot write).
func (r *Router) LeaderElsewhere(tp api.TopicPartition, leader api.BrokerID) error {
	if leader == api.NoBroker {
		if p := r.Metadata.Latest().Find(tp); p != nil {
			if err := r.Replicas().Get(p).StorageFull(); errors.Is(err, raftlog.ErrNoSpace) {
				return noLeaderOnFullDisk(tp, err)
			}
		}
		return &api.Error{Code: api.CodeLeaderNotAvailable, TP: &tp,
			Message: fmt.Sprintf("%s/%d has no leader at the moment: try again shortly", tp.Topic, tp.Partition)}
	}
	return &api.Error{Code: api.CodeNotLeader, TP: &tp, Leader: r.Endpoint(leader), LeaderEpoch: r.epochOf(tp, leader),
		Message: fmt.Sprintf("broker %d does not lead %s/%d; broker %d does", r.ID, tp.Topic, tp.Partition, leader)}
}

// epochOf is the epoch in which a broker leads a partition, as far as it is known here; else 0.
func (r *Router) epochOf(tp api.TopicPartition, leader api.BrokerID) int32 {
	p := r.Metadata.Latest().Find(tp)
	if p == nil {
		return 0
	}
	if h := r.Replicas().Get(p); h != nil {
		if open := h.Open(); open != nil {
			if addr, term := open.Leader(); addr == metadata.ServerAddress(leader) {
				return int32(term)
			}
		}
	}
	if p.Leader == leader {
		return p.LeaderEpoch
	}
	return 0
}

// UnknownPartition is the error for a partition that does not exist: CodeUnknownTopicOrPartition.
func UnknownPartition(tp api.TopicPartition) error {
	return &api.Error{Code: api.CodeUnknownTopicOrPartition, TP: &tp,
		Message: fmt.Sprintf("there is no partition %d of a topic %q", tp.Partition, tp.Topic)}
}

// CannotTell is the error for what is not in this broker's metadata, when those may lag: right after a start, or
// without a quorum of the metadata group.
func (r *Router) CannotTell(tp api.TopicPartition) error {
	return &api.Error{Code: api.CodeLeaderNotAvailable, TP: &tp,
		Message: fmt.Sprintf("broker %d does not know %s/%d and cannot confirm that its metadata is current: try "+
			"again shortly", r.ID, tp.Topic, tp.Partition)}
}

// Endpoint is where clients reach a broker; nil if it is not known.
func (r *Router) Endpoint(id api.BrokerID) *api.Endpoint {
	if id == r.ID {
		e := r.Self()
		return &e
	}
	if b := r.Metadata.Latest().Brokers[id]; b != nil && b.GRPCAddr != "" {
		e := b.Endpoint()
		return &e
	}
	return nil
}

// Notify wakes those who wait for a leader: another replica may lead a partition, or a broker came or went.
func (r *Router) Notify() {
	r.moved.Store(new(time.Now()))
	r.moves.Notify()
}

// Wait returns a channel that is closed at the next Notify.
func (r *Router) Wait() <-chan struct{} { return r.moves.Wait() }

// Patience is the pause before a leader that has refused is asked again. It is short after a change, and doubles from
// there: followers hear of a leader before it serves, and nothing tells them when it begins to.
func (r *Router) Patience() time.Duration {
	return min(max(time.Since(*r.moved.Load()), 2*time.Millisecond), 100*time.Millisecond)
}

// WatchLeaders is called before leaders are looked for. What it returns waits until others may lead since then, and for
// Patience at most; false: ctx has ended.
func (r *Router) WatchLeaders() (moved func(ctx context.Context) bool) {
	changed, routes := r.Metadata.Changed(), r.Wait()
	return func(ctx context.Context) bool {
		again := time.NewTimer(r.Patience())
		defer again.Stop()
		select {
		case <-changed:
		case <-routes:
		case <-again.C:
		case <-ctx.Done():
			return false
		}
		return true
	}
}
