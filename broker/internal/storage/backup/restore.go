package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/controller"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/raftlog"
)

// A restore verifies the backup, and then commits one command of the metadata. All else follows from that command,
// and so resumes after a crash: each first replica builds its log before it opens (package replicas), and the
// controller copies the tiered objects (borrow.go).

const (
	// verifiedTieredBytes of tiered objects are read before a restore. The rest is verified while it is copied.
	verifiedTieredBytes = 1 << 30
	// producerIDJump skips the IDs that the old cluster allocated after its backup.
	producerIDJump = 1 << 32
)

func (m *manifest) origin() metadata.Origin {
	return metadata.Origin{Backup: m.info.ID, ClusterID: m.info.ClusterID, TimeMs: m.info.Time.UnixMilli()}
}

// CheckManifest reads only the manifest of a backup.
func (e *Engine) CheckManifest(ctx context.Context, id string) error {
	_, err := loadManifest(ctx, e.cfg.Store, "", id, ignoreExtents)
	return coded(err)
}

// RestoreCluster gives the metadata of a backup to a cluster that awaits it, and places the partitions on the brokers
// that are registered.
func (e *Engine) RestoreCluster(ctx context.Context, id string) error {
	m, err := loadManifest(ctx, e.cfg.Store, "", id, ignoreExtents)
	if err != nil {
		return coded(err)
	}
	e.log.Info("verifying the backup to restore", "id", m.info.ID, "cluster", m.info.ClusterID, "time", m.info.Time,
		"bytes", m.info.Bytes)
	topics := m.state.SortedTopics()
	if err := m.verify(ctx, e.cfg.Store, topics, verifiedTieredBytes, e.loggingMeter(m.info.ID)); err != nil {
		return coded(err)
	}
	e.prepareLost(m, topics)
	cmd := &metadata.RestoreCluster{Origin: m.origin()}
	// The time sets two restores of one backup apart.
	nowMs := e.cfg.Now().UnixMilli()
	cmd.NextProducerID = max(m.state.NextProducerID+producerIDJump+(nowMs%producerIDJump)<<8, nowMs<<8)
	if cmd.Assignments, err = e.place(topics); err != nil {
		return err
	}
	e.dropUnmet("the cluster", m.state.BrokerSettings[""], len(e.route.Metadata.Latest().Brokers))
	if cmd.Metadata, err = m.state.Export(); err != nil {
		return err
	}
	parts, err := cmd.Split()
	for ; err == nil && len(parts) > 0; parts = parts[1:] {
		_, err = e.route.Metadata.Propose(ctx, parts[0])
	}
	return e.route.Error(err, nil)
}

// place assigns the partitions of topics. It lowers a replication factor only if the cluster has fewer brokers, not
// because some are away, and then adapts the topic's settings.
func (e *Engine) place(topics []*metadata.Topic) (map[string][][]api.BrokerID, error) {
	view, out := e.cfg.View(), map[string][][]api.BrokerID{}
	brokers := slices.DeleteFunc(view.State.SortedBrokers(), func(b *metadata.Broker) bool { return b.Draining })
	group := view.State.NextGroup
	for _, t := range topics {
		rf := min(t.ReplicationFactor, int16(len(brokers)))
		assignment, err := controller.Place(view, nil, int32(len(t.Partitions)), rf)
		if err != nil {
			return nil, err
		}
		if out[t.Name] = assignment; rf < t.ReplicationFactor {
			e.log.Warn("restoring a topic with fewer replicas", "topic", t.Name, "had", t.ReplicationFactor, "has", rf)
			e.dropUnmet(t.Name, t.Settings, int(rf))
		}
		placed := &metadata.Topic{Name: "/" + t.Name} // counts towards the load of the brokers
		for _, ids := range assignment {
			p := &metadata.Partition{Group: group, Leader: api.NoBroker}
			group++
			for _, id := range ids {
				p.Replicas = append(p.Replicas, metadata.Replica{Broker: id})
			}
			placed.Partitions = append(placed.Partitions, p)
		}
		view.State = view.State.WithTopic(placed)
	}
	return out, nil
}

// dropUnmet removes the settings that need more replicas than there can be. Topics could not be created or altered with
// them.
func (e *Engine) dropUnmet(of string, settings map[string]string, replicas int) {
	for key, most := range map[string]int{
		metadata.DefaultReplicationFactor: replicas, metadata.MinInsyncReplicas: metadata.Majority(replicas),
	} {
		if n, _ := strconv.Atoi(settings[key]); n > most {
			e.log.Warn("not restoring a setting that needs more brokers", "of", of, key, n)
			delete(settings, key)
		}
	}
}

// RestoreTopic creates a topic from one in a backup, and returns when its partitions serve. Once the topic exists, the
// restore goes on without the caller.
func (e *Engine) RestoreTopic(ctx context.Context, id, topic, newName string) error {
	err := e.exclusively(ctx, func(ctx context.Context, lockID string) error {
		cmd, err := e.planTopic(ctx, id, topic, newName)
		if err == nil {
			err = e.checkLock(ctx, lockID)
		}
		if err != nil {
			return err
		}
		return e.route.Change(ctx, cmd)
	})
	for err == nil {
		changed := e.route.Metadata.Changed()
		t := e.route.Metadata.Latest().Topic(newName)
		if t == nil {
			return api.Errorf(api.CodeUnknownTopicOrPartition, "topic %q was deleted during its restore", newName)
		}
		if hasBeenLed(t) {
			return nil
		}
		select {
		case <-changed:
		case <-e.route.Context.Done():
			err = api.Errorf(api.CodeShuttingDown, "the broker is stopping; the restore of topic %q goes on", newName)
		case <-ctx.Done():
			err = api.Errorf(api.CodeRequestTimedOut, "the restore of topic %q goes on in the background", newName)
		}
	}
	return err
}

// hasBeenLed reports whether a quorum of each partition has its log.
func hasBeenLed(t *metadata.Topic) bool {
	return !slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.LeaderEpoch == 0 })
}

// DescribeTopic describes the backup that RestoreTopic would use, with the gaps of that topic.
func (e *Engine) DescribeTopic(ctx context.Context, id, topic string) (Info, error) {
	if err := cmp.Or(e.checkStore(), e.checkLevel()); err != nil {
		return Info{}, err
	}
	m, t, err := e.loadTopic(ctx, id, topic)
	if err != nil {
		return Info{}, coded(err)
	}
	return m.describe([]*metadata.Topic{t}), nil
}

func (e *Engine) loadTopic(ctx context.Context, id, topic string) (*manifest, *metadata.Topic, error) {
	m, err := e.load(ctx, id)
	if err != nil {
		return nil, nil, err
	}
	t := m.state.Topic(topic)
	if t == nil || t.Internal {
		return nil, nil, api.Errorf(api.CodeInvalidRequest, "backup %s has no topic %.300q", m.info.ID, topic)
	}
	return m, t, nil
}

func (e *Engine) planTopic(ctx context.Context, id, topic, newName string) (*metadata.RestoreTopic, error) {
	m, t, err := e.loadTopic(ctx, id, topic)
	if err != nil {
		return nil, err
	}
	t = new(*t)
	t.Settings = e.settingsOfCopy(t, newName)
	if err := e.checkNewTopic(ctx, m, t, newName); err != nil {
		return nil, err
	}
	topics := []*metadata.Topic{t}
	progress, stop := e.track(storage.KindRestore, m.info.ID, newName)
	defer stop()
	if err := m.verify(ctx, e.cfg.Store, topics, verifiedTieredBytes, progress); err != nil {
		return nil, err
	}
	e.prepareLost(m, topics)
	assignments, err := e.place(topics)
	if err != nil {
		return nil, err
	}
	cmd := &metadata.RestoreTopic{Origin: m.origin(), Topic: metadata.CreateTopic{
		Name: newName, Settings: t.Settings, Objects: m.state.Catalog.Of(catalog.Topic(topic)).Copy(),
		Assignment: assignments[topic], ReplicationFactor: int16(len(assignments[topic][0])), Shards: t.Shards,
	}}
	rand.Read(cmd.Topic.ID[:])
	// The copy reuses the offsets that followed the backup, while clients may still hold them, so it is a new incarnation.
	// Incarnation 0 must stay, because it also says that the records may be in an older format.
	if t.Incarnation != 0 {
		cmd.Topic.CreatedMs = e.cfg.Now().UnixMilli()
	}
	cmd.Origin.TopicID, cmd.Mirror = t.ID, t.Mirror.Detached()
	for _, p := range t.Partitions {
		cmd.Generation = max(cmd.Generation, p.Generation)
	}
	return cmd, nil
}

func (e *Engine) checkNewTopic(ctx context.Context, m *manifest, t *metadata.Topic, name string) error {
	s := e.route.Metadata.Latest()
	if m.state.Level > s.Level {
		return api.Errorf(api.CodePolicyViolation, "backup %s has feature level %d and the cluster has %d", m.info.ID,
			m.state.Level, s.Level)
	}
	_, err := e.cfg.CreateTopic(ctx,
		api.CreateTopicRequest{Name: name, Partitions: int32(len(t.Partitions)), ReplicationFactor: 1, ValidateOnly: true})
	if err != nil {
		return err
	}
	return s.CheckDeadLetterCircle(name, t.Settings[metadata.DeadLetterTopic])
}

// ResumeRetention ends the pause of retention and expiry after a restore, for a topic or, without a name, for
// everything.
func (e *Engine) ResumeRetention(ctx context.Context, topic string) error {
	if err := e.checkLevel(); err != nil {
		return err
	}
	return e.route.Change(ctx, &metadata.ResumeRetention{Topic: topic})
}

// sourceOf finds a partition of a restored topic in its backup. The log has Ranges, and no Tiered.
func (e *Engine) sourceOf(ctx context.Context, o *metadata.Origin, number int32) (*manifest, *partitionLog, error) {
	if err := e.checkStore(); err != nil {
		return nil, nil, err
	}
	m, err := e.restoring.get(ctx, o.Backup, func() (*manifest, error) {
		return loadManifest(ctx, e.cfg.Store, o.ClusterID, o.Backup, keepRanges)
	})
	if err != nil {
		return nil, nil, err
	}
	if l := m.logOf(o.TopicID, number); l != nil {
		return m, l, nil
	}
	return nil, nil, fmt.Errorf("the manifest lacks partition %d of topic %x", number, o.TopicID)
}

// OpenPartition implements replicas.Config.OpenBackup.
func (e *Engine) OpenPartition(ctx context.Context, o *metadata.Origin, number int32) (b partition.Backup, err error) {
	m, l, err := e.sourceOf(ctx, o, number)
	if err != nil {
		return b, err
	}
	cut, err := l.Cut.load(ctx, e.cfg.Store)
	if err == nil {
		b.Cut, err = raftlog.ReadCheckpoint(bytes.NewReader(cut))
	}
	if err == nil && l.Begin.Object != "" {
		b.Begin, err = l.Begin.load(ctx, e.cfg.Store)
	}
	b.Compaction, b.Time = l.Compaction, m.info.Time
	b.Committed = func(producerID int64, number uint64) bool {
		committing, ok := m.Committing[producerID]
		return ok && committing == number
	}
	b.Fill = func(im *raftlog.Import) error {
		progress, stop := e.trackDownload(backupPartition{o.Backup, o.TopicID, number})
		defer stop()
		for _, x := range l.Ranges {
			add := progress.counting(func(r io.Reader) error { return im.Add(r, x.Info) })
			if err := x.stream(ctx, e.cfg.Store, add); err != nil {
				return err
			}
		}
		return nil
	}
	return b, err
}
