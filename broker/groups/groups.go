// Package groups implements api.Groups and api.GroupAdmin. A group's coordinator (package group) decides about its
// members and keeps its offsets. The code here gives it what it has to know of the cluster, and finds it for operators,
// who may ask any broker.
//
//	groups.go  what members ask their coordinator for
//	admin.go   for operators
//	reset.go   where the offsets of a group go when an operator resets them
//	lag.go     how far one group is behind
//	sample.go  how far all groups are behind, for the metrics
//	ages.go    how old the records at many offsets are
//	readers.go which groups read a topic
//	streams.go streams groups
//	calls.go   what brokers ask one another for all that
package groups

import (
	"context"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/group"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/partition/wallclock"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Config is what Groups need beside a Router. All of it is required, except CheckReset.
type Config struct {
	Coordinators *coordinators.Finder
	// ListOffset finds an offset, whichever broker leads the partition.
	ListOffset func(context.Context, api.TopicPartition, api.Position) (api.ListedOffset, error)
	// MayDescribe says whether a member of a group may know of a topic.
	MayDescribe func(principal, host, topic string) bool
	// DropShareGroup has all partitions forget where a share group stands.
	DropShareGroup func(ctx context.Context, group string) error
	// CheckReset may refuse a reset that would give a group its first offsets in some topics. It gets no topics if the
	// reset would change nothing.
	CheckReset func(ctx context.Context, group string, topics []string) error
	// Rebalanced is called when a group has begun to rebalance.
	Rebalanced func()
	// Guard watches time.Now, for the whole broker.
	Guard *wallclock.Guard
	// Settings are those of all coordinators.
	Settings group.Settings
	// MemoryBytes is for all coordinator partitions together. 0 leaves only the limits of Settings.
	MemoryBytes int64
	// MemoryRoom returns the bytes by which all state of the broker may still grow. It may be nil.
	MemoryRoom func() int64
}

// Groups are all consumer groups of the cluster, as seen from one broker.
type Groups struct {
	route *route.Router
	cfg   Config
	log   hclog.Logger
	pool  *pool.Replicated
	// lastSample is what the next call of Lags builds on.
	lastSample atomic.Pointer[lagMemory]
	followed   followedOffsets
}

var (
	_ api.Groups     = (*Groups)(nil)
	_ api.GroupAdmin = (*Groups)(nil)
)

// New returns Groups. Other brokers get answers from Serve on.
func New(r *route.Router, cfg Config) *Groups {
	log := r.Logger.Named("groups")
	return &Groups{route: r, cfg: cfg, log: log, pool: group.NewPool(cfg.Coordinators.Hosted(cfg.MemoryBytes), log)}
}

// GroupPool returns the memory of the groups that this broker has replicas of.
func (g *Groups) GroupPool() *pool.Replicated { return g.pool }

// Serve answers other brokers from now on.
func (g *Groups) Serve() { methodAdmin.Handle(g.route.Peers, route.Coded(g.route, g.onAdmin)) }

// NewCoordinator makes the coordinator of one partition.
func (g *Groups) NewCoordinator(p service.Partition) (*group.Coordinator, error) {
	return group.NewCoordinator(group.Config{
		Partition: p, Self: *g.route.Endpoint(g.route.ID), Machine: group.NewMachine(g.log), Rebalanced: g.cfg.Rebalanced,
		Migrated:   func(tp api.TopicPartition) bool { return g.route.Metadata.Latest().Migrated(tp) },
		Partitions: g.partitionsOf, Identify: g.route.Identify, Topics: g.dataTopics, MayDescribe: g.cfg.MayDescribe,
		Settings: g.cfg.Settings, GroupSettings: g.settingsOf, Guard: g.cfg.Guard, ClockChecked: g.mayExpire,
		Level: g.route.Metadata.Level, Logger: g.log, Inherited: g.inheritedPartitions,
		StreamsSettings: g.streamsSettingsOf,
		Pool:            g.pool,
		MemoryRoom:      g.cfg.MemoryRoom,
	})
}

func (g *Groups) mayExpire() bool {
	return g.route.Synced() && !g.route.Metadata.Latest().ExpiryPaused("")
}

// partitionsOf is what group coordinators assign by.
func (g *Groups) partitionsOf(topic string) (int32, bool) {
	t := g.route.Metadata.Latest().Topic(topic)
	if t == nil {
		return 0, false
	}
	return int32(len(t.Partitions)), true
}

// dataTopics are the topics that a regular expression may match: all but internal ones.
func (g *Groups) dataTopics() []string {
	var names []string
	for name, t := range g.route.Metadata.Latest().AllTopics() {
		if t.Kind == metadata.KindData && !api.IsRetainedTopic(name) {
			names = append(names, name)
		}
	}
	return names
}

// settingsOf are those in effect for a group that this broker coordinates.
func (g *Groups) settingsOf(name string) group.GroupSettings {
	s := g.route.Metadata.Latest()
	duration := func(key string) time.Duration {
		ms, _ := strconv.Atoi(s.GroupValue(name, g.route.ID, key)) // what is stored was checked
		return time.Duration(ms) * time.Millisecond
	}
	out := group.GroupSettings{
		Session: duration(metadata.ConsumerSession), Heartbeat: duration(metadata.ConsumerHeartbeat),
		ShareSession: duration(metadata.ShareSession), ShareHeartbeat: duration(metadata.ShareHeartbeat),
	}
	out.ShareHeartbeat = min(out.ShareHeartbeat, out.ShareSession/3)
	out.Heartbeat = min(out.Heartbeat, out.Session/3)
	return out
}

// FindCoordinator implements api.Groups.
func (g *Groups) FindCoordinator(ctx context.Context, name string) (api.Endpoint, error) {
	return g.cfg.Coordinators.Find(ctx, name)
}

// ask has the coordinator of a group answer, if it is here.
func ask[Req, Resp any](ctx context.Context, g *Groups, name string, req Req,
	answer func(*group.Coordinator, context.Context, Req) (Resp, error)) (Resp, error) {
	c, err := g.cfg.Coordinators.Here(ctx, name)
	if err != nil {
		return *new(Resp), err
	}
	resp, err := answer(c.Groups, ctx, req)
	return resp, g.cfg.Coordinators.Error(err, name)
}

// tell is ask for what has no answer.
func (g *Groups) tell(
	ctx context.Context, m api.MemberRef, what func(*group.Coordinator, context.Context, api.MemberRef) error,
) error {
	c, err := g.cfg.Coordinators.Here(ctx, m.Group)
	if err != nil {
		return err
	}
	return g.cfg.Coordinators.Error(what(c.Groups, ctx, m), m.Group)
}

// JoinGroup implements api.Groups.
func (g *Groups) JoinGroup(ctx context.Context, req api.JoinRequest) (api.JoinResult, error) {
	return ask(ctx, g, req.Group, req, (*group.Coordinator).JoinGroup)
}

// SyncGroup implements api.Groups.
func (g *Groups) SyncGroup(ctx context.Context, req api.SyncRequest) (api.SyncResult, error) {
	return ask(ctx, g, req.Group, req, (*group.Coordinator).SyncGroup)
}

// JoinAndSync implements api.Groups.
func (g *Groups) JoinAndSync(ctx context.Context, req api.NativeJoinRequest) (api.NativeJoinResult, error) {
	return ask(ctx, g, req.Group, req, (*group.Coordinator).JoinAndSync)
}

// ConsumerHeartbeat implements api.Groups.
func (g *Groups) ConsumerHeartbeat(ctx context.Context, req api.ConsumerHeartbeat) (api.ConsumerPlace, error) {
	level, err := g.route.Level(feature.ConsumerProtocol, api.CodeCoordinatorNotAvailable)
	if err != nil {
		return api.ConsumerPlace{}, err
	}
	if level < feature.ConsumerProtocol {
		return api.ConsumerPlace{}, api.Errorf(api.CodeInvalidRequest,
			"group %q: the consumer protocol (KIP-848) is available once all brokers are upgraded: use the classic "+
				"protocol until then",
			req.Group)
	}
	return ask(ctx, g, req.Group, req, (*group.Coordinator).ConsumerHeartbeat)
}

// Heartbeat implements api.Groups.
func (g *Groups) Heartbeat(ctx context.Context, m api.MemberRef) error {
	return g.tell(ctx, m, (*group.Coordinator).Heartbeat)
}

// CheckMember implements api.Groups.
func (g *Groups) CheckMember(ctx context.Context, m api.MemberRef) error {
	return g.tell(ctx, m, (*group.Coordinator).CheckMember)
}

// LeaveGroup implements api.Groups.
func (g *Groups) LeaveGroup(ctx context.Context, m api.MemberRef) error {
	if m.Forward {
		_, err := g.askCoordinator(ctx, adminRequest{Op: opRemove, Group: m.Group, Member: m.MemberID})
		return err
	}
	return g.tell(ctx, m, (*group.Coordinator).LeaveGroup)
}

// CommitOffsets implements api.Groups. Offsets of partitions that do not exist, or not any more, are refused.
func (g *Groups) CommitOffsets(ctx context.Context, m api.MemberRef, offsets []api.OffsetCommit) error {
	if m.Forward {
		return g.forwardCommit(ctx, m.Group, offsets)
	}
	return g.commitHere(ctx, m, offsets)
}

func (g *Groups) commitHere(ctx context.Context, m api.MemberRef, offsets []api.OffsetCommit) error {
	return g.tell(ctx, m, func(c *group.Coordinator, ctx context.Context, m api.MemberRef) error {
		if err := g.cfg.Coordinators.CheckOffsets(ctx, offsets); err != nil {
			return err
		}
		return c.CommitOffsets(ctx, m, offsets)
	})
}

// FetchOffsets implements api.Groups.
func (g *Groups) FetchOffsets(ctx context.Context, name string, tps []api.TopicPartition) ([]api.OffsetCommit, error) {
	offsets, err := g.offsetsOf(ctx, name, tps)
	g.raiseInherited(ctx, offsets)
	return offsets, err
}

// offsetsOf reads a group's offsets. If another broker coordinates the group, this one asks it: librdkafka does not
// repeat the request after NOT_COORDINATOR, and hands that error to its application.
func (g *Groups) offsetsOf(ctx context.Context, name string, tps []api.TopicPartition) ([]api.OffsetCommit, error) {
	offsets, refused := g.offsetsHere(ctx, name, tps)
	if refused == nil || api.CodeOf(refused) != api.CodeNotCoordinator {
		return offsets, refused
	}
	req := adminRequest{Op: opOffsets, Group: name}
	if tps == nil {
		req.Op = opAllOffsets
	}
	for _, tp := range tps {
		req.Offsets = append(req.Offsets, api.OffsetCommit{TopicPartition: tp})
	}
	ctx, cancel := context.WithTimeout(ctx, g.route.CallTimeout)
	defer cancel()
	r, err := g.askCoordinator(ctx, req)
	if err != nil { // as from a coordinator of an older release; the client can still go there itself
		return nil, refused
	}
	for _, o := range r.Description.Offsets {
		offsets = append(offsets, o.OffsetCommit)
	}
	return offsets, nil
}

// onOffsets serves FetchOffsets of another broker, with a description that has only offsets.
func (g *Groups) onOffsets(ctx context.Context, name string, tps []api.TopicPartition) (adminReply, error) {
	offsets, err := g.offsetsHere(ctx, name, tps)
	var r adminReply
	for _, o := range offsets {
		r.Description.Offsets = append(r.Description.Offsets, api.GroupOffset{OffsetCommit: o})
	}
	return r, err
}

// offsetsHere reads the offsets of a group that this broker coordinates.
func (g *Groups) offsetsHere(
	ctx context.Context, name string, tps []api.TopicPartition,
) (offsets []api.OffsetCommit, err error) {
	err = g.cfg.Coordinators.Read(ctx, name, func(c *coordinators.Pair) (err error) {
		// Of a partition that is not known here it could not be told whether it is younger than the group.
		unknown := func(tp api.TopicPartition) bool { id, _ := g.route.Identify(tp); return id == 0 }
		if slices.ContainsFunc(tps, unknown) && !g.route.Sync(ctx) {
			if i := slices.IndexFunc(tps, unknown); i >= 0 {
				return g.cfg.Coordinators.CannotTell(tps[i])
			}
		}
		offsets, err = c.Groups.FetchOffsets(ctx, name, tps)
		return err
	})
	if err != nil {
		return nil, err
	}
	return offsets, nil
}
