package group

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/streamsgroup"
)

// DescribeStreamsGroup returns slices that it shares with the group, which never edits them.
func (c streamsCoordinator) DescribeStreamsGroup(_ context.Context, name string) (streamsgroup.Description, error) {
	var d streamsgroup.Description
	t, err := c.lead()
	if err != nil {
		return d, err
	}
	t.machine.view(name, func(g *group) {
		switch {
		case g == nil:
			err = api.Errorf(api.CodeUnknownGroup, "group %q: no such group", name)
		case !g.streams():
			err = api.Errorf(api.CodeUnknownGroup, "group %q is a %s group, not a streams group", name, g.kind())
		default:
			d = g.describeApplication()
		}
	})
	return d, err
}

func (g *group) describeApplication() streamsgroup.Description {
	d := streamsgroup.Description{State: g.status(), Epoch: g.generation, TargetEpoch: g.targetEpoch,
		Topology: *g.app.topology}
	if g.app.plan != nil {
		d.Topology = g.app.plan.Configured()
	}
	for _, m := range g.sorted() {
		d.Members = append(d.Members, streamsgroup.Member{
			MemberID: m.id, InstanceID: m.instanceID, ClientID: m.clientID, ClientHost: m.clientHost, Rack: m.rack,
			Epoch: m.epoch, Profile: *m.profile, Assignment: tasksOf(m.parts), Target: tasksOf(m.target),
		})
	}
	return d
}

// describeTasks shows a member of a streams group as a consumer of the input partitions of its active tasks.
func (g *group) describeTasks(m *member, gm *api.GroupMember) {
	held := slices.Concat(m.parts, m.revoking)
	slices.SortFunc(held, compareParts)
	gm.Epoch, gm.Rack, gm.Assigned, gm.Target = m.epoch, m.rack, g.app.inputs(held), g.app.inputs(m.target)
	for _, tp := range slices.Concat(gm.Assigned, gm.Target) {
		gm.Topics = append(gm.Topics, tp.Topic)
	}
	slices.Sort(gm.Topics)
	gm.Topics = slices.Compact(gm.Topics)
}

// inputs returns the partitions that the active ones among some tasks read, in order.
func (a *application) inputs(tasks []part) []api.TopicPartition {
	if a.plan == nil {
		return nil
	}
	var parts []part
	for _, t := range a.plan.Partitions(tasksOf(tasks).Active) {
		for _, n := range t.Partitions {
			parts = append(parts, part{TopicPartition: api.TopicPartition{Topic: t.Topic, Partition: n}})
		}
	}
	slices.SortFunc(parts, compareParts)
	return partitionsOf(slices.Compact(parts))
}
