package group

import (
	"context"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/group/assign"
)

// CommitOffsets is api.Groups' CommitOffsets. It commits all offsets or none. The caller makes sure that the partitions
// exist. Errors: CodeIllegalGeneration, CodeUnknownMember, CodeFencedInstance, CodeRebalanceInProgress,
// CodeOffsetMetadataTooLarge, CodeInvalidRequest.
func (c *Coordinator) CommitOffsets(ctx context.Context, ref api.MemberRef, offsets []api.OffsetCommit) error {
	t, err := c.lead()
	if err != nil {
		return err
	}
	if err := checkRef(ref); err != nil {
		return err
	}
	if err := c.checkOffsets(ref.Group, offsets, true); err != nil {
		return err
	}
	ref = t.outside(ref)
	res, err := t.propose(ctx, &Commit{
		Group: ref.Group, MemberID: ref.MemberID, InstanceID: ref.InstanceID, Generation: ref.Generation,
		Offsets: t.identify(ref, offsets), RetentionMs: c.ownRetention(ctx),
	})
	if err != nil {
		return err
	}
	if res.Err != nil {
		return res.Err
	}
	t.alive(ref)
	return nil
}

// outside forgets who commits outside of a generation, if the group has no members: consumers that choose their
// partitions themselves tell their instance ID all the same, and Kafka takes their commits.
func (t *term) outside(ref api.MemberRef) api.MemberRef {
	t.machine.view(ref.Group, func(g *group) {
		if ref.Generation < 0 && (g == nil || g.state == Empty) {
			ref.MemberID, ref.InstanceID = "", ""
		}
	})
	return ref
}

// identify fills in the partition IDs of offsets that the member commits by name only. It leaves out offsets in
// partitions that are younger than the member's assignment: the member has read an earlier partition of the same name,
// and will soon be told to join again (see group.remade). That is not so in topics that it does not read as a member.
func (t *term) identify(ref api.MemberRef, offsets []api.OffsetCommit) []api.OffsetCommit {
	var assigned api.PartitionID
	var at place
	var reads func(topic string) bool
	t.machine.view(ref.Group, func(g *group) {
		if g == nil || ref.MemberID == "" {
			return
		}
		assigned = g.assigned
		if m := g.members[ref.MemberID]; m != nil {
			at, reads = m.place, g.reads(m)
		}
	})
	out := make([]api.OffsetCommit, 0, len(offsets))
	for _, o := range offsets {
		if o.PartitionID == 0 {
			o.PartitionID, _ = t.c.cfg.Identify(o.TopicPartition)
			p, has := find(at.parts, part{TopicPartition: o.TopicPartition})
			if !has { // members commit what they are about to give up
				p, has = find(at.revoking, part{TopicPartition: o.TopicPartition})
			}
			younger := assigned > 0 && o.PartitionID >= assigned && reads != nil && reads(o.Topic)
			if younger || has && p.id != 0 && o.PartitionID != p.id {
				continue
			}
		}
		out = append(out, o)
	}
	return out
}

// reads returns a function that says whether a classic member subscribes to a topic, or has partitions of it. The
// function may be called without the machine's lock. It is nil if the members are no consumers.
func (g *group) reads(m *member) func(topic string) bool {
	if g.protocolType != assign.ProtocolType {
		return nil
	}
	protocol, metadata, assignment := g.protocol, m.metadata(g.protocol), m.assignment
	var topics map[string]bool // few commits need them
	return func(topic string) bool {
		if topics == nil {
			topics = map[string]bool{}
			sub, _ := codecOf(g.id).decodeSubscription(protocol, metadata)
			tps, _ := codecOf(g.id).decodeAssignment(assignment)
			for _, t := range sub.Topics {
				topics[t] = true
			}
			for _, tp := range append(tps, sub.Owned...) {
				topics[tp.Topic] = true
			}
		}
		return topics[topic]
	}
}

// alive prolongs the session of a member whose call got through.
func (t *term) alive(ref api.MemberRef) {
	if ref.MemberID == "" {
		return
	}
	var m *member
	t.machine.view(ref.Group, func(g *group) {
		if g != nil && g.members[ref.MemberID] != nil {
			copied := *g.members[ref.MemberID]
			m = &copied
		}
	})
	if m != nil {
		t.touch(ref.Group, false, m) // share groups commit no offsets
	}
}

func (c *Coordinator) checkOffsets(group string, offsets []api.OffsetCommit, negative bool) error {
	for _, o := range offsets {
		switch {
		case o.Topic == "" || len(o.Topic) > nameBytesMax || o.Partition < 0:
			return api.Errorf(api.CodeInvalidRequest, "group %q: %q/%d is not a partition", group, clip(o.Topic), o.Partition)
		case o.Offset < 0 && !negative:
			return api.Errorf(api.CodeInvalidRequest, "group %q: offset %d of %s/%d is negative", group, o.Offset, o.Topic,
				o.Partition)
		case !utf8.ValidString(o.Metadata):
			return api.Errorf(api.CodeInvalidRequest, "group %q: the metadata of %s/%d is not UTF-8", group, o.Topic,
				o.Partition)
		case len(o.Metadata) > c.settings.OffsetMetadataMax:
			tp := o.TopicPartition
			err := api.Errorf(api.CodeOffsetMetadataTooLarge, "group %q: the metadata of %s/%d has %d bytes; %d are allowed",
				group, o.Topic, o.Partition, len(o.Metadata), c.settings.OffsetMetadataMax)
			err.TP = &tp
			return err
		}
	}
	return nil
}

// CheckMember is api.Groups' CheckMember. Only groups of the consumer protocol check a caller that has no epoch.
func (c *Coordinator) CheckMember(_ context.Context, ref api.MemberRef) error {
	t, err := c.lead()
	if err != nil {
		return err
	}
	var refused *api.Error
	t.machine.view(ref.Group, func(g *group) {
		if g == nil {
			g = newGroup(ref.Group)
		}
		m, err := g.check(ref.MemberID, ref.InstanceID)
		switch {
		case ref.Generation < 0 && (!g.newer || g.share()):
		case err != nil:
			refused = err
		case g.newer:
			refused = g.checkEpoch(m, ref.Generation, nil)
		default:
			refused = g.checkGeneration(m, ref.Generation)
		}
	})
	if refused != nil {
		return refused
	}
	return nil
}

// FetchOffsets is api.Groups' FetchOffsets: tps nil means all that the group has, in order. It reads this replica's
// state, which holds every commit acknowledged before the call as long as this broker leads: a term begins after the
// partition's barrier, and Raft's leader lease bounds how long a leader that was replaced can go on not knowing it.
func (c *Coordinator) FetchOffsets(
	_ context.Context, name string, tps []api.TopicPartition,
) ([]api.OffsetCommit, error) {
	t, err := c.lead()
	if err != nil {
		return nil, err
	}
	if err := checkGroupName(name); err != nil {
		return nil, err
	}
	var commits []api.OffsetCommit
	t.machine.view(name, func(g *group) {
		if g == nil {
			g = newGroup(name)
		}
		if tps == nil {
			commits = c.positions(g)
			return
		}
		commits = make([]api.OffsetCommit, 0, len(tps))
		reads := g.topicTest()
		for _, tp := range tps {
			commits = append(commits, c.position(g, tp, reads))
		}
	})
	return commits, nil
}

// position is the group's offset in a partition, -1 if it has none.
func (c *Coordinator) position(g *group, tp api.TopicPartition, reads func(string) bool) api.OffsetCommit {
	if o, ok := g.offset(tp); ok && !c.gone(tp, o.partition) {
		commit := o.commit(tp)
		commit.Unstable = g.unstable(tp)
		return commit
	}
	none := noOffset.commit(tp)
	none.Unstable = g.unstable(tp)
	none.PartitionID, _ = c.cfg.Identify(tp)
	none.Younger = g.since > 0 && none.PartitionID >= g.since
	if c.inherits(g, tp, none.PartitionID, reads) {
		none.Offset, none.Younger = 0, true
	}
	return none
}

// gone says that a partition was deleted with its topic; there may be another one of the same name. An offset in it is
// as good as none, and soon forgotten (see assigner.forgetDeleted).
func (c *Coordinator) gone(tp api.TopicPartition, id api.PartitionID) bool {
	now, next := c.cfg.Identify(tp)
	return id != now && id < next && !c.migrated(tp, id)
}

var noOffset = offset{offset: -1, leaderEpoch: -1, commitTime: -1}

func (o offset) commit(tp api.TopicPartition) api.OffsetCommit {
	return api.OffsetCommit{
		TopicPartition: tp, PartitionID: o.partition, Offset: o.offset, LeaderEpoch: o.leaderEpoch, Metadata: o.metadata,
		CommitTime: o.commitTime,
	}
}

// commits lists the offsets, but for those in partitions that are gone, in the order of topic and partition.
func (g *group) commits(gone func(api.TopicPartition, api.PartitionID) bool) []api.OffsetCommit {
	all := make([]api.OffsetCommit, 0, g.offsetCount)
	g.eachOffset(func(tp api.TopicPartition, o offset) {
		if !gone(tp, o.partition) {
			commit := o.commit(tp)
			commit.Unstable = g.unstable(tp)
			all = append(all, commit)
		}
	})
	return all
}

// SetOffsets sets the offsets of a group without members, all or none. The state machine checks that there are no
// members, so nobody can join in between. A negative offset removes the committed one. The group is made if there is
// none. Errors: CodeGroupNotEmpty.
func (c *Coordinator) SetOffsets(ctx context.Context, group string, offsets []api.OffsetCommit) error {
	if err := checkGroupName(group); err != nil {
		return err
	}
	if err := c.checkOffsets(group, offsets, true); err != nil {
		return err
	}
	return c.do(ctx, &SetOffsets{Group: group, Offsets: offsets})
}
