// Package topics implements api.Topics and api.Reassignments: it creates, alters and describes topics, and moves their
// partitions to other brokers where an operator says so. All of that are commands to the cluster's metadata, which are
// checked here as far as one broker can.
package topics

import (
	"cmp"
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/controller"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/module/topicrules"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/partition/rounds"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Config is what Topics need beside a Router. CheckGrowth and what follows it are optional.
type Config struct {
	// View is what partitions are placed by.
	View func() controller.View
	// Problems is what is wrong with partitions, as far as anybody knows.
	Problems func(context.Context) []api.PartitionProblem
	// Partitions and ReplicationFactor are the defaults for new topics.
	Partitions        func() int32
	ReplicationFactor func() int16
	// Describe is what settings a topic has with those that were set for it, and that many replicas.
	Describe        func(set map[string]string, replicas int16) []api.TopicSetting
	MaxMessageBytes int           // the most that a topic may allow
	CreateWait      time.Duration // for the leaders of new partitions
	HasObjectStore  bool          // topics may be tiered
	// CheckGrowth returns why a topic must not get more partitions, or nil.
	CheckGrowth func(context.Context, *metadata.Topic) error
	// CheckAutoGrowth returns why automatic growth must not be turned on for a topic, or nil.
	CheckAutoGrowth func(context.Context, *metadata.Topic) error
	// CheckCompaction returns why compaction must not be turned on for a topic, or nil.
	CheckCompaction func(ctx context.Context, topic string) error
	// Inherits reports whether added partitions get a topic's subscriptions even without automatic growth.
	Inherits func(*metadata.Topic) bool
	// Reserved are the names of internal topics other than that of the coordinators. Clients cannot create them.
	Reserved []string
	// VerifyKeys returns an error if a stored key contradicts the topic's partitioner. It continues from the offsets in
	// the map, and advances them. It is optional.
	VerifyKeys func(context.Context, *metadata.Topic, map[api.PartitionID]record.Offset) error
}

// Topics are all topics of the cluster, as seen from one broker.
type Topics struct {
	route    *route.Router
	cfg      Config
	troubles rounds.Doer[map[api.TopicPartition]string] // what keeps partitions from having a leader
}

var (
	_ api.Topics        = (*Topics)(nil)
	_ api.Reassignments = (*Topics)(nil)
)

// New returns Topics, which are to be closed.
func New(r *route.Router, cfg Config) *Topics {
	ts := &Topics{route: r, cfg: cfg}
	ts.troubles = rounds.New(r.CallTimeout, ts.findTroubles)
	return ts
}

// Close ends calls to other brokers.
func (ts *Topics) Close() { ts.troubles.Close() }

// maxPartitions bounds the partitions of one topic: each is a Raft group on every one of its replicas' brokers.
const maxPartitions = 10000

// CreateTopic implements api.Topics. It returns when all partitions have leaders, or after Config.CreateWait without.
func (ts *Topics) CreateTopic(ctx context.Context, req api.CreateTopicRequest) (api.TopicDescription, error) {
	cmd, err := ts.planNew(ctx, req)
	if err != nil {
		return api.TopicDescription{}, err
	}
	if req.ValidateOnly {
		if err := ts.route.Metadata.Latest().AdmitPartitions(req.Name, len(cmd.Assignment)); err != nil {
			return api.TopicDescription{}, err
		}
		planned := &metadata.Topic{Name: cmd.Name, ID: cmd.ID, Settings: cmd.Settings, Shards: cmd.Shards}
		if err := ts.route.Metadata.Latest().CheckGrowth(planned); err != nil {
			return api.TopicDescription{}, err
		}
		return ts.describePlan(cmd), ts.validateObjects(req.Name, cmd.Objects)
	}
	if err := ts.route.Change(ctx, cmd); err != nil {
		return api.TopicDescription{}, err
	}
	ts.warnOfTwoReplicas(cmd)
	return ts.describeNew(ctx, req.Name)
}

// planNew checks a client's request for a topic, and makes its command.
func (ts *Topics) planNew(ctx context.Context, req api.CreateTopicRequest) (*metadata.CreateTopic, error) {
	// The topic may have been deleted, and the brokers of an assignment may only seem to be offline. A dry run
	// of an assignment needs no quorum.
	if ts.route.Metadata.Latest().Topic(req.Name) != nil || req.Assignment != nil && !req.ValidateOnly {
		if _, err := ts.route.UpToDate(ctx); err != nil {
			return nil, err
		}
	}
	if err := ts.checkNewTopic(&req); err != nil {
		return nil, err
	}
	if err := checkTable(&metadata.Topic{}, &metadata.Topic{Name: req.Name, Settings: req.Settings}); err != nil {
		return nil, err
	}
	cmd, err := ts.planTopic(ctx, req, metadata.KindData, false)
	return cmd, ts.route.Error(err, nil)
}

// CreateInternal makes a topic of Flotilla's own, and waits for its leaders.
func (ts *Topics) CreateInternal(ctx context.Context, req api.CreateTopicRequest, kind metadata.Kind) error {
	cmd, err := ts.planTopic(ctx, req, kind, true)
	if err == nil {
		_, err = ts.route.Metadata.Propose(ctx, cmd)
	}
	if err == nil {
		ts.warnOfTwoReplicas(cmd)
	}
	if err == nil || api.CodeOf(err) == api.CodeTopicAlreadyExists {
		ts.awaitLeaders(ctx, req.Name)
	}
	return err
}

// describeNew waits for the leaders of new partitions, and describes their topic. Where there is still no leader it
// says why, if that is known.
func (ts *Topics) describeNew(ctx context.Context, name string) (api.TopicDescription, error) {
	ts.awaitLeaders(ctx, name)
	d, err := ts.DescribeTopic(ctx, name)
	leaderless := func(p api.PartitionDescription) bool { return p.Leader == api.NoBroker }
	if err != nil || !slices.ContainsFunc(d.Partitions, leaderless) {
		return d, err
	}
	troubles, err := ts.troubles.Do(ctx)
	if err != nil {
		ts.route.Logger.Debug("asking why partitions have no leader", "topic", name, "error", err)
	}
	for i := range d.Partitions {
		if p := &d.Partitions[i]; leaderless(*p) {
			p.Problem = troubles[api.TopicPartition{Topic: name, Partition: p.Partition}]
		}
	}
	return d, nil
}

// findTroubles is what keeps partitions from having a leader, as far as anybody knows.
func (ts *Topics) findTroubles(ctx context.Context) (map[api.TopicPartition]string, error) {
	out := map[api.TopicPartition]string{}
	for _, p := range ts.cfg.Problems(ctx) {
		if p.Problem == controller.NoLeader {
			continue
		}
		if before := out[p.TopicPartition]; before != "" {
			p.Problem = before + "; " + p.Problem
		}
		out[p.TopicPartition] = p.Problem
	}
	return out, nil
}

// planTopic places the partitions.
func (ts *Topics) planTopic(
	ctx context.Context, req api.CreateTopicRequest, kind metadata.Kind, internal bool,
) (*metadata.CreateTopic, error) {
	if len(ts.route.Metadata.Latest().Brokers) == 0 {
		return nil, api.Errorf(api.CodeControllerNotAvailable,
			"this broker does not belong to a cluster yet: try again shortly")
	}
	assignment := req.Assignment
	if assignment == nil {
		var err error
		if assignment, err = ts.place(ctx, req.Partitions, req.ReplicationFactor); err != nil {
			return nil, err
		}
	}
	cmd := &metadata.CreateTopic{
		Name: req.Name, Internal: internal, Kind: kind, ReplicationFactor: req.ReplicationFactor, Settings: req.Settings,
		Assignment: assignment,
		ByHand:     req.Assignment != nil,
		Objects:    catalog.Writes(req.Objects),
	}
	uses := topicrules.Topic{Name: req.Name, Settings: req.Settings, Sharded: req.Stream != 0}
	if err := topicrules.CheckSettings(uses); err != nil {
		return nil, err
	}
	now := time.Now()
	if uses.Sharded {
		cmd.Shards = topicrules.NewShardTable(req, len(assignment), now)
	}
	if ts.route.Metadata.Level() >= feature.TopicIdentity {
		cmd.CreatedMs = now.UnixMilli()
	}
	_, _ = rand.Read(cmd.ID[:]) // never fails
	return cmd, nil
}

func (ts *Topics) describePlan(cmd *metadata.CreateTopic) api.TopicDescription {
	planned := metadata.Topic{Name: cmd.Name, Settings: cmd.Settings}
	d := api.TopicDescription{Name: cmd.Name, ReplicationFactor: cmd.ReplicationFactor,
		Settings: planned.WithOwnDefaults(ts.cfg.Describe(cmd.Settings, cmd.ReplicationFactor))}
	for i, brokers := range cmd.Assignment {
		d.Partitions = append(d.Partitions, api.PartitionDescription{
			Partition: int32(i), Leader: api.NoBroker, LeaderEpoch: -1, Replicas: brokers, LogStart: -1, HighWatermark: -1,
			SizeBytes: -1,
		})
	}
	return d
}

// electionWait ends after Config.CreateWait. It leaves a third of the caller's time to those who say then what is
// missing.
func (ts *Topics) electionWait(ctx context.Context) (context.Context, context.CancelFunc) {
	wait := ts.cfg.CreateWait
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)*2/3)
	}
	return context.WithTimeout(ctx, wait)
}

// awaitLeaders waits until all partitions of a topic have leaders, the topic has gone, or Config.CreateWait has passed.
func (ts *Topics) awaitLeaders(ctx context.Context, name string) {
	ctx, cancel := ts.electionWait(ctx)
	defer cancel()
	leaderless := func(p *metadata.Partition) bool { return p.Leader == api.NoBroker }
	for {
		changed := ts.route.Metadata.Changed()
		t := ts.route.Metadata.Latest().Topic(name)
		if t == nil || !slices.ContainsFunc(t.Partitions, leaderless) {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// changeable is FindTopic for changes. The caller has brought the metadata up to date: this broker may have known only
// an earlier topic of that name, or its earlier settings.
func (ts *Topics) changeable(ctx context.Context, name string) (*metadata.Topic, error) {
	t, err := ts.route.FindTopic(ctx, name)
	if err == nil && t.Internal || tenancy.Local(name) == coordinators.Topic { // tenants see the latter, too
		return nil, api.Errorf(api.CodeInvalidTopic, "topic %q is internal and cannot be changed", name)
	}
	return t, err
}

// DeleteTopic implements api.Topics. It returns when the deletion is decided; the files go within moments on the
// brokers that are up, and on the others when they come back.
func (ts *Topics) DeleteTopic(ctx context.Context, req api.DeleteTopicRequest) error {
	if _, err := ts.route.UpToDate(ctx); err != nil {
		return err
	}
	t, err := ts.changeable(ctx, req.Name)
	if err != nil {
		return err
	}
	return ts.route.Change(ctx, &metadata.DeleteTopic{Name: req.Name, ID: cmp.Or(req.ID, t.ID),
		KeepBacklog: req.KeepBacklog && ts.route.Metadata.Level() >= feature.SubscriptionLifetime})
}

// change proposes the command that plan makes for a topic, or only has plan check it. If the topic has changed
// meanwhile, it begins anew: two changes that are each allowed may not be so together.
func (ts *Topics) change(
	ctx context.Context, name string, validateOnly bool, plan func(*metadata.Topic) (metadata.Command, error),
) error {
	return ts.route.ChangeWith(ctx, func(*metadata.State) (metadata.Command, error) {
		t, err := ts.changeable(ctx, name)
		if err != nil {
			return nil, err
		}
		cmd, err := plan(t)
		if validateOnly {
			return nil, err
		}
		return cmd, err
	})
}

// asItIs is the condition of a command that was checked against the topic.
func (ts *Topics) asItIs(t *metadata.Topic) metadata.Fingerprint {
	if ts.route.Metadata.Level() < feature.AsChecked {
		return ""
	}
	return t.Fingerprint()
}

// AlterTopic implements api.Topics.
func (ts *Topics) AlterTopic(ctx context.Context, req api.AlterTopicRequest) (api.TopicDescription, error) {
	scan, err := ts.scanKeys(ctx, req)
	if err != nil {
		return api.TopicDescription{}, err
	}
	plan := func(t *metadata.Topic) (metadata.Command, error) {
		if err := checkMirrorSettings(t, req); err != nil {
			return nil, err
		}
		cmd, err := ts.planSettings(t, req)
		if err == nil {
			err = checkTable(t, altered(t, cmd))
		}
		if err == nil {
			err = ts.checkCompaction(ctx, t, cmd)
		}
		if err != nil {
			return nil, err
		}
		return cmd, ts.checkAutoGrowth(ctx, t, cmd)
	}
	if err := ts.change(ctx, req.Name, req.ValidateOnly, plan); err != nil {
		return api.TopicDescription{}, err
	}
	if err := scan.confirm(ctx); err != nil {
		return api.TopicDescription{}, err
	}
	return ts.DescribeTopic(ctx, req.Name)
}

// planSettings checks the settings that a topic would have.
func (ts *Topics) planSettings(t *metadata.Topic, req api.AlterTopicRequest) (*metadata.AlterTopic, error) {
	var err error
	if req.Set, err = metadata.StoredSettings(req.Set, ts.route.Metadata.Level()); err != nil {
		return nil, err
	}
	if err := ts.checkSettings(req.Set); err != nil {
		return nil, err
	}
	next := map[string]string{}
	maps.Copy(next, t.Settings)
	maps.DeleteFunc(next, func(key, _ string) bool { return slices.Contains(req.Unset, key) })
	maps.Copy(next, req.Set)
	if err := metadata.CheckTogether(next, int(t.ReplicationFactor)); err != nil {
		return nil, err
	}
	uses := topicrules.Topic{Name: t.Name, Settings: next, Sharded: t.Shards != nil}
	if err := topicrules.CheckSettings(uses); err != nil {
		return nil, err
	}
	if next[metadata.DeadLetterTopic] != t.Settings[metadata.DeadLetterTopic] { // the old one may have been deleted
		if err := checkDeadLetters(ts.route.Metadata.Latest(), req.Name, next); err != nil {
			return nil, err
		}
	}
	cmd := &metadata.AlterTopic{Name: req.Name, Set: req.Set, Unset: req.Unset, If: ts.asItIs(t),
		Objects: catalog.Writes(req.Objects)}
	if req.ValidateOnly {
		return cmd, ts.validateObjects(req.Name, cmd.Objects)
	}
	return cmd, nil
}

// validateObjects returns the error that proposing the writes would give.
func (ts *Topics) validateObjects(topic string, writes []catalog.Write) error {
	s := ts.route.Metadata.Latest()
	if err := s.Catalog.CheckTopic(s.Level, topic, writes); err != nil || len(writes) == 0 {
		return err
	}
	_, err := s.Catalog.Apply(catalog.Topic(topic), s.Version+1, writes)
	return err
}

// CreatePartitions implements api.Topics.
func (ts *Topics) CreatePartitions(ctx context.Context, req api.CreatePartitionsRequest) (api.TopicDescription, error) {
	plan := func(t *metadata.Topic) (metadata.Command, error) {
		if err := t.CheckFixedPartitions(); err != nil {
			return nil, err
		}
		if ts.cfg.CheckGrowth != nil {
			if err := ts.cfg.CheckGrowth(ctx, t); err != nil {
				return nil, err
			}
		}
		return ts.planGrowth(t, req)
	}
	if err := ts.change(ctx, req.Name, req.ValidateOnly, plan); err != nil {
		return api.TopicDescription{}, err
	}
	if req.ValidateOnly {
		return ts.DescribeTopic(ctx, req.Name)
	}
	return ts.describeNew(ctx, req.Name)
}

// planGrowth places the new partitions, unless an operator has.
func (ts *Topics) planGrowth(t *metadata.Topic, req api.CreatePartitionsRequest) (*metadata.GrowTopic, error) {
	uses := topicrules.Topic{Name: t.Name, Settings: t.Settings, Sharded: t.Shards != nil,
		Traits: ts.route.Metadata.Latest().Catalog.Traits(catalog.Topic(t.Name))}
	if err := topicrules.CheckAddPartitions(uses); err != nil && !(t.ReadOnly() && uses.Sharded) { // its source reshards
		return nil, err
	}
	have := int32(len(t.Partitions))
	if req.Total <= have || req.Total > maxPartitions {
		return nil, api.Errorf(api.CodeInvalidPartitions,
			"topic %q has %d partitions: the new total must be more than that and at most %d", t.Name, have, maxPartitions)
	}
	if err := ts.route.Metadata.Latest().AdmitPartitions(t.Name, int(req.Total-have)); err != nil {
		return nil, err
	}
	cmd := &metadata.GrowTopic{Name: t.Name, From: have, Assignment: req.Assignment, ByHand: req.Assignment != nil,
		If: ts.asItIs(t), Inherit: t.Grows() || ts.cfg.Inherits != nil && ts.cfg.Inherits(t)}
	if cmd.ByHand {
		if more := int(req.Total - have); len(req.Assignment) != more {
			return nil, api.Errorf(api.CodeInvalidReplicaAssignment,
				"topic %q gets %d more partitions, but the assignment lists %d", t.Name, more, len(req.Assignment))
		}
		return cmd, ts.checkAssignment(t.Name, int(have), t.ReplicationFactor, req.Assignment)
	}
	var err error
	cmd.Assignment, err = controller.Place(ts.cfg.View(), t, req.Total-have, t.ReplicationFactor)
	return cmd, err
}

// ListTopics implements api.Topics.
func (ts *Topics) ListTopics(_ context.Context, internal bool) ([]api.TopicSummary, error) {
	var out []api.TopicSummary
	state := ts.route.Metadata.Latest()
	for _, t := range state.SortedTopics() {
		if !t.Internal || internal {
			out = append(out, ts.summary(state, t))
		}
	}
	return out, nil
}

// DescribeTopic implements api.Topics.
func (ts *Topics) DescribeTopic(ctx context.Context, name string) (api.TopicDescription, error) {
	t, err := ts.route.FindTopic(ctx, name)
	if err != nil {
		return api.TopicDescription{}, err
	}
	d := api.TopicDescription{
		Name: t.Name, ID: t.ID, Internal: t.Internal, ReplicationFactor: t.ReplicationFactor,
		Settings: t.WithOwnDefaults(ts.cfg.Describe(t.Settings, t.ReplicationFactor)),
	}
	statuses := ts.route.Statuses(ctx, t.Partitions)
	for i, p := range t.Partitions {
		pd := api.PartitionDescription{
			Partition: p.Partition, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch,
			Replicas: metadata.BrokerIDs(p.Replicas), Voters: metadata.BrokerIDs(p.Voters), LogStart: -1, HighWatermark: -1,
			SizeBytes: -1,
		}
		if s := statuses[i]; s.Leads {
			pd.LogStart, pd.HighWatermark, pd.SizeBytes, pd.Gaps = s.LogStart, s.HighWatermark, s.Bytes, s.Gaps
		}
		d.Partitions = append(d.Partitions, pd)
	}
	return d, nil
}
