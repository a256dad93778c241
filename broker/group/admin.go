package group

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/group/assign"
)

// List returns this partition's groups, sorted by name.
func (c *Coordinator) List(_ context.Context) ([]api.GroupSummary, error) {
	t, err := c.lead()
	if err != nil {
		return nil, err
	}
	var all []api.GroupSummary
	t.machine.each(func(g *group) {
		all = append(all, api.GroupSummary{
			Group: g.id, State: g.status(), ProtocolType: g.protocolType, Type: g.kind(), Members: len(g.members),
			Coordinator: c.cfg.Self.ID,
		})
	})
	return all, nil
}

// Describe returns all about a group but the partitions' bounds and lag (those are -1). Errors: CodeUnknownGroup.
func (c *Coordinator) Describe(_ context.Context, name string) (api.GroupDescription, error) {
	t, err := c.lead()
	if err != nil {
		return api.GroupDescription{}, err
	}
	var d api.GroupDescription
	found, rebalancing := false, false
	t.machine.view(name, func(g *group) {
		if g != nil {
			d, found = g.describe(c.positions(g)), true
			rebalancing = g.state != Stable
		}
	})
	if !found {
		return d, api.Errorf(api.CodeUnknownGroup, "group %q: no such group", name)
	}
	d.Coordinator = c.cfg.Self
	outdated := rebalancing && t.syncInterrupted(name) // Kafka clears the assignments at that point
	for i := range d.Members {
		m := &d.Members[i]
		if outdated {
			m.Assignment = nil
		}
		if ms := t.timers.Mark(timerKey{sessionTimer, name, m.MemberID}); ms > 0 {
			m.Since = time.UnixMilli(int64(ms))
		}
	}
	return d, nil
}

func (g *group) describe(offsets []api.OffsetCommit) api.GroupDescription {
	d := api.GroupDescription{
		Group: g.id, State: g.status(), ProtocolType: g.protocolType, Protocol: g.protocol, Generation: g.generation,
		Leader: g.leader,
		Type:   g.kind(), TargetEpoch: g.targetEpoch,
	}
	if g.newer {
		d.Leader = ""
	}
	owner := map[api.TopicPartition]string{}
	for _, m := range g.sorted() {
		gm := g.describeMember(m)
		for _, tp := range gm.Assigned {
			owner[tp] = m.id
		}
		d.Members = append(d.Members, gm)
	}
	if g.share() { // where it stands, the partitions know
		return d
	}
	for _, o := range offsets {
		d.Offsets = append(d.Offsets, unknownBounds(o, owner[o.TopicPartition]))
		delete(owner, o.TopicPartition)
	}
	for tp, member := range owner { // assigned, but nothing committed yet
		d.Offsets = append(d.Offsets, unknownBounds(noOffset.commit(tp), member))
	}
	slices.SortFunc(d.Offsets, func(a, b api.GroupOffset) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return d
}

func unknownBounds(o api.OffsetCommit, member string) api.GroupOffset {
	return api.GroupOffset{OffsetCommit: o, LogStart: -1, HighWatermark: -1, Lag: -1, MemberID: member}
}

func (g *group) describeMember(m *member) api.GroupMember {
	gm := api.GroupMember{
		MemberID: m.id, InstanceID: m.instanceID, ClientID: m.clientID, ClientHost: m.clientHost, SessionTimeout: m.session(),
		Metadata: slices.Clone(m.metadata(g.protocol)),
	}
	if g.streams() {
		g.describeTasks(m, &gm)
		return gm
	}
	if g.newer {
		m.describeNewer(codecOf(g.id), &gm)
		return gm
	}
	gm.Assignment = slices.Clone(m.assignment) // during a rebalance, that of the last generation
	if g.protocolType == assign.ProtocolType {
		metadata := gm.Metadata
		if metadata == nil && len(m.protocols) > 0 {
			metadata = m.protocols[0].Metadata // no protocol is chosen yet
		}
		gm.Topics, _ = codecOf(g.id).topics(metadata)
		if g.state == Stable {
			gm.Assigned, _ = codecOf(g.id).decodeAssignment(gm.Assignment)
		}
	}
	return gm
}

// describeNewer describes a member of a newer group. Metadata and Assignment are in the format of the classic protocol,
// for tools that know only that.
func (m *member) describeNewer(codec classicCodec, gm *api.GroupMember) {
	held := slices.Concat(m.parts, m.revoking)
	slices.SortFunc(held, compareParts)
	gm.Topics, gm.Assigned = slices.Clone(m.topics), partitionsOf(held)
	gm.Epoch, gm.Rack, gm.Regex, gm.Classic, gm.Target = m.epoch, m.rack, m.regex, m.classic(), partitionsOf(m.target)
	gm.Metadata = codec.encodeSubscription(assign.Range, assign.Member{Topics: m.topics, Generation: m.epoch})
	gm.Assignment = codec.encodeAssignment(gm.Assigned)
}

// Delete removes a group without members, and its offsets. Errors: CodeGroupNotEmpty, CodeUnknownGroup.
func (c *Coordinator) Delete(ctx context.Context, name string) error {
	if err := checkGroupName(name); err != nil {
		return err
	}
	return c.do(ctx, &Delete{Group: name})
}
