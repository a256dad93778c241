package metadata

import (
	"maps"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Restored describes a cluster that began from a backup.
type Restored struct {
	// Backup is empty until RestoreCluster. The brokers serve no clients before that.
	Backup string `json:"backup,omitempty"`
	// Paused stops the expiry of what belongs to no topic: offsets, subscriptions and the like.
	Paused bool `json:"paused,omitempty"`
	// Staged is set while a large RestoreCluster arrives in parts.
	Staged *stagedRestore `json:"staged,omitempty"`
}

// Origin says where the first replicas of a restored topic get their logs.
type Origin struct {
	Backup    string   `json:"backup"`
	TimeMs    int64    `json:"time_ms"`
	ClusterID string   `json:"cluster_id"`
	TopicID   [16]byte `json:"topic_id"`
	// Partitions is their number in the backup. Those that were added later begin empty.
	Partitions int32 `json:"partitions"`
	// Pending is set while the topic depends on the backup's objects.
	Pending bool `json:"pending,omitempty"`
	// Paused stops retention and the expiry of messages.
	Paused bool `json:"paused,omitempty"`
}

// AwaitsRestore reports whether the cluster is to begin from a backup, and does not have its metadata yet.
func (s *State) AwaitsRestore() bool { return s.Restored != nil && s.Restored.Backup == "" }

// ExpiryPaused reports whether nothing may expire in a topic, because it was restored or recovered and the operator
// has not resumed retention. An empty name asks about what belongs to no topic.
func (s *State) ExpiryPaused(topic string) bool {
	if topic == "" {
		return s.Restored != nil && s.Restored.Paused || s.Recovery != nil && s.Recovery.Paused
	}
	t := s.Topic(topic)
	return t != nil && t.RetentionPaused()
}

// RetentionPaused is State.ExpiryPaused for this topic.
func (t *Topic) RetentionPaused() bool {
	return t.PausedByRecovery || t.Origin != nil && t.Origin.Paused
}

// PausedAtMs is the time up to which the messages of a topic with RetentionPaused have expired.
func (s *State) PausedAtMs(t *Topic) int64 {
	if t.Origin != nil && t.Origin.Paused {
		return t.Origin.TimeMs
	}
	return t.PausedSinceMs
}

// RestoreCluster gives the metadata of a backup to a cluster that awaits it, and does nothing in any other. Topics and
// partitions keep their IDs, which offsets, queues and services refer to.
type RestoreCluster struct {
	// Origin needs only the fields that describe the backup.
	Origin   Origin `json:"origin"`
	Metadata []byte `json:"metadata"` // of State.Export
	// Assignments are by topic name, as in CreateTopic.
	Assignments    map[string][][]api.BrokerID `json:"assignments"`
	NextProducerID int64                       `json:"next_producer_id"`
}

// RestoreTopic creates a topic whose partitions begin from a backup.
type RestoreTopic struct {
	Topic  CreateTopic `json:"topic"`
	Origin Origin      `json:"origin"`
	// Generation is the highest in the backup. New replicas must not take the names in its old Raft configurations.
	Generation int32 `json:"generation"`
	// Mirror overrides the role that the partitions have in the backup. See TopicMirror.Detached.
	Mirror *TopicMirror `json:"mirror,omitempty"`
}

// FinishRestore records that topics no longer depend on their backups.
type FinishRestore struct {
	TopicIDs [][16]byte `json:"topic_ids"`
}

// ResumeRetention ends the pause after a restore or a recovery, for one topic or, without a name, for everything.
type ResumeRetention struct {
	Topic string `json:"topic,omitempty"`
}

func (*RestoreCluster) kind() string  { return "restore-cluster" }
func (*RestoreTopic) kind() string    { return "restore-topic" }
func (*FinishRestore) kind() string   { return "finish-restore" }
func (*ResumeRetention) kind() string { return "resume-retention" }

func (*RestoreCluster) check(*State) error   { return nil }
func (c *RestoreTopic) check(s *State) error { return c.Topic.check(s) }
func (*FinishRestore) check(*State) error    { return nil }
func (*ResumeRetention) check(*State) error  { return nil }

func (c *RestoreCluster) apply(ch *change) (Result, error) {
	if !ch.s.AwaitsRestore() {
		return Result{Skipped: 1}, nil
	}
	from, err := Import(c.Metadata, ch.index)
	if err != nil {
		return Result{}, api.Errorf(api.CodeInvalidRequest, "backup %s: %v", c.Origin.Backup, err)
	}
	for _, t := range from.SortedTopics() {
		assignment := c.Assignments[t.Name]
		if len(assignment) == 0 || len(assignment) != len(t.Partitions) {
			return Result{}, api.Errorf(api.CodeInvalidPartitions, "not all partitions of topic %q are assigned", t.Name)
		}
		t.ReplicationFactor = int16(len(assignment[0]))
		if err := ch.checkAssignment(t.Name, 0, t.ReplicationFactor, assignment); err != nil {
			return Result{}, err
		}
		origin := c.Origin
		origin.TopicID = t.ID
		ch.assignRestored(t, origin, assignment)
	}
	users := cloneMap(ch.s.Users) // the first user stays, unless the backup has one of that name
	maps.Copy(users, from.Users)
	from.pauseMirrors(ch.index)
	ch.s.takeContents(from)
	ch.s.absorbMaps()
	ch.s.Users, ch.s.NextProducerID = users, max(from.NextProducerID, c.NextProducerID)
	ch.s.ACLRevision++
	ch.s.QuotaRevision++
	ch.s.Restored, ch.dirty = &Restored{Backup: c.Origin.Backup, Paused: true}, true
	return Result{}, nil
}

// assignRestored gives a topic that is not published yet its origin and its first replicas.
func (ch *change) assignRestored(t *Topic, o Origin, assignment [][]api.BrokerID) {
	o.Partitions, o.Pending, o.Paused = int32(len(t.Partitions)), true, true
	t.Origin = &o
	for i, p := range t.Partitions {
		p.Leader, p.Replicas = api.NoBroker, nil
		for _, id := range assignment[i] {
			p.Replicas = append(p.Replicas, ch.name(p, id))
		}
		p.Initial, p.Voters = p.Replicas, p.Replicas
	}
}

func (c *RestoreTopic) apply(ch *change) (Result, error) {
	if res, err := c.Topic.apply(ch); err != nil || ch.old.Topic(c.Topic.Name) != nil {
		return res, err
	}
	t := ch.s.Topic(c.Topic.Name)
	t.Mirror = c.Mirror
	for _, p := range t.Partitions {
		p.Generation = c.Generation
	}
	ch.assignRestored(t, c.Origin, c.Topic.Assignment)
	return Result{}, nil
}

func (c *FinishRestore) apply(ch *change) (Result, error) {
	for _, id := range c.TopicIDs {
		for name, t := range ch.old.labelled(labelID(id)) {
			if t.Origin != nil && t.Origin.Pending {
				ch.ownOrigin(name).Pending = false
			}
		}
	}
	return Result{}, nil
}

func (c *ResumeRetention) apply(ch *change) (Result, error) {
	if c.Topic != "" {
		t, err := ch.topic(c.Topic)
		if err == nil && t.RetentionPaused() {
			ch.resume(c.Topic)
		}
		return Result{}, err
	}
	if r := ch.s.Restored; r != nil && r.Paused {
		ch.s.Restored, ch.dirty = &Restored{Backup: r.Backup}, true
	}
	if r := ch.s.Recovery; r != nil && r.Paused {
		ch.s.Recovery, ch.dirty = new(*r), true
		ch.s.Recovery.Paused = false
	}
	for name := range ch.old.PausedTopics() {
		ch.resume(name)
	}
	return Result{}, nil
}

func (ch *change) resume(topic string) {
	t := ch.ownTopic(topic)
	t.PausedByRecovery, t.PausedSinceMs = false, 0
	if t.Origin != nil {
		ch.ownOrigin(topic).Paused = false
	}
}

func (ch *change) ownOrigin(topic string) *Origin {
	t := ch.ownTopic(topic)
	t.Origin = new(*t.Origin)
	return t.Origin
}
