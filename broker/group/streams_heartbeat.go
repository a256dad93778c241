package group

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/streamsgroup"
)

// profileBytesMax bounds what one member reports about itself, as bytesOfProfile counts it.
const profileBytesMax = 2 << 20

// streamsCoordinator implements streamsgroup.Operations.
type streamsCoordinator struct{ *Coordinator }

// StreamsOperations returns the calls of streams groups. Their interface is internal to the broker. The caller checks
// that the cluster has feature.StreamsGroups.
func (c *Coordinator) StreamsOperations() any { return streamsgroup.Operations(streamsCoordinator{c}) }

// StreamsHeartbeat is replicated only if it changes something.
func (c streamsCoordinator) StreamsHeartbeat(
	ctx context.Context, req streamsgroup.Heartbeat,
) (streamsgroup.Reply, error) {
	t, err := c.lead()
	if err != nil {
		return streamsgroup.Reply{}, err
	}
	settings := c.cfg.StreamsSettings(req.Group)
	ev, err := c.event(req, settings)
	if err != nil {
		return streamsgroup.Reply{}, err
	}
	owned := ev.Owned
	t.machine.view(req.Group, func(g *group) { err = ev.complete(g, req) })
	if err != nil {
		return streamsgroup.Reply{}, err
	}
	before, err := t.beat(ctx, ev, &ev.Heartbeat, ev.profile != nil || ev.shutdown)
	if err != nil {
		return streamsgroup.Reply{}, err
	}
	if req.Generation < 0 {
		return streamsgroup.Reply{MemberID: req.MemberID, Epoch: req.Generation, RecoveryLag: -1}, nil
	}
	return t.streamsReply(req, owned, before, settings)
}

func (c streamsCoordinator) event(req streamsgroup.Heartbeat, settings StreamsSettings) (*streamsHeartbeat, error) {
	if err := checkStreamsHeartbeat(req); err != nil {
		return nil, err
	}
	ev := &streamsHeartbeat{delay: settings.InitialDelay > 0, shutdown: req.Shutdown, Heartbeat: Heartbeat{
		Group: req.Group, MemberID: req.MemberID, InstanceID: req.InstanceID, Epoch: req.Generation,
		ClientID: clip(req.ClientID), ClientHost: clip(req.ClientHost), Rack: clip(req.Rack), RebalanceMs: -1,
	}}
	if req.RebalanceTimeout >= 0 {
		ev.RebalanceMs = int32(min(req.RebalanceTimeout, c.settings.RebalanceTimeoutMax).Milliseconds())
	}
	if req.Owned != nil {
		ev.Owned = partitionsOf(partsOfTasks(*req.Owned))
	}
	if req.Topology == nil {
		return ev, nil
	}
	ev.topology = req.Topology.Sorted()
	return ev, ev.topology.Validate()
}

func checkStreamsHeartbeat(req streamsgroup.Heartbeat) error {
	invalid := func(what string) error { return api.Errorf(api.CodeInvalidRequest, "group %q: %s", req.Group, what) }
	if err := checkRef(req.MemberRef); err != nil {
		return err
	}
	var owned []streamsgroup.Task
	if req.Owned != nil {
		owned = slices.Concat(req.Owned.Active, req.Owned.Standby)
	}
	impossible := func(t streamsgroup.Task) bool { return len(t.Subtopology) > streamsgroup.IDBytesMax }
	joins := req.Generation == 0
	switch {
	case req.MemberID == "":
		return invalid("the member has no ID")
	case req.Generation < away:
		return invalid("the member epoch is invalid")
	case req.Generation == away && req.InstanceID == "":
		return invalid("leaving temporarily requires an instance ID")
	case joins != (req.Topology != nil):
		return invalid("a member must send its topology when it joins, and only then")
	case joins && (req.RebalanceTimeout < 0 || req.Owned == nil || len(owned) > 0):
		return invalid("a joining member must send a rebalance timeout and empty lists of tasks")
	case len(owned) > 2*streamsgroup.TasksMax || slices.ContainsFunc(owned, impossible):
		return invalid("the member reports tasks that no topology has")
	}
	return nil
}

// complete adds what depends on the group, which may be nil: the profile, if the request changes it.
func (e *streamsHeartbeat) complete(g *group, req streamsgroup.Heartbeat) error {
	if e.Epoch == 0 {
		return e.setProfile(streamsgroup.Profile{TopologyEpoch: e.topology.Epoch}, req)
	}
	if e.Epoch < 0 || g == nil || !g.streams() || g.members[e.MemberID] == nil {
		return nil
	}
	m := g.members[e.MemberID]
	if err := g.checkOwned(m, e.Owned); err != nil {
		return err
	}
	if err := e.setProfile(*m.profile, req); err != nil {
		return err
	}
	if bytes.Equal(putProfile(nil, *e.profile), putProfile(nil, *m.profile)) {
		e.profile = nil
	}
	e.shutdown = e.shutdown && g.app.shutdownBy == ""
	if (e.profile != nil || e.shutdown) && m.missedAnswer(&e.Heartbeat) { // the step would fence the older epoch
		e.Epoch, e.Owned = m.epoch, nil
	}
	return nil
}

// setProfile applies a request to the member's earlier profile.
func (e *streamsHeartbeat) setProfile(p streamsgroup.Profile, req streamsgroup.Heartbeat) error {
	p.Process, p.Endpoint = *cmp.Or(req.Process, &p.Process), *cmp.Or(req.Endpoint, &p.Endpoint)
	if req.Tags != nil {
		p.Tags = req.Tags
	}
	if req.Offsets != nil {
		p.Offsets = req.Offsets
	}
	if req.EndOffsets != nil {
		p.EndOffsets = req.EndOffsets
	}
	if len(p.Process) > nameBytesMax || len(p.Endpoint.Host) > nameBytesMax || bytesOfProfile(&p) > profileBytesMax {
		return api.Errorf(api.CodeInvalidRequest, "group %q: a process ID or host has at most %d bytes, and a member's "+
			"tags and task offsets take at most %d", e.Group, nameBytesMax, profileBytesMax)
	}
	e.profile = &p
	return nil
}

// checkOwned refuses a task that a ready topology does not have, unless it is left from a topic with more partitions.
func (g *group) checkOwned(m *member, owned []api.TopicPartition) error {
	if !g.app.ready() {
		return nil
	}
	name, tasks := "", int32(0)
	for _, tp := range owned {
		if tp.Topic != name {
			_, id, _ := strings.Cut(tp.Topic, " ")
			name, tasks = tp.Topic, g.app.plan.Tasks(id)
		}
		_, held := m.held(part{TopicPartition: tp})
		if !held && (tp.Partition < 0 || tp.Partition >= tasks) {
			return api.Errorf(api.CodeInvalidRequest, "group %q: the topology has no task %q/%d", g.id, tp.Topic, tp.Partition)
		}
	}
	return nil
}

// streamsReply has the assignment if that has changed, or if the member's epoch or tasks show that it may have missed a
// reply.
func (t *term) streamsReply(
	req streamsgroup.Heartbeat, owned []api.TopicPartition, before place, settings StreamsSettings,
) (streamsgroup.Reply, error) {
	r := streamsgroup.Reply{MemberID: req.MemberID, Interval: settings.Heartbeat,
		OffsetInterval: settings.TaskOffsetInterval, RecoveryLag: settings.RecoveryLag}
	var err error
	t.machine.view(req.Group, func(g *group) {
		if g == nil || !g.streams() || g.members[req.MemberID] == nil {
			err = newGroup(req.Group).unknown(req.MemberID)
			return
		}
		m, joins := g.members[req.MemberID], req.Generation == 0
		r.Epoch, r.Statuses, r.EndpointEpoch = m.epoch, g.statuses(m, settings), g.app.endpointEpoch
		if g.waits(m) || g.initial && g.app.ready() {
			r.Interval = min(r.Interval, hurry)
		}
		differs := owned != nil && !slices.Equal(owned, partitionsOf(m.parts))
		if joins || req.Generation != before.epoch || differs || !sameTasks(before.parts, m.parts) {
			r.Assignment = new(tasksOf(m.parts))
		}
		if joins || req.EndpointEpoch != r.EndpointEpoch {
			r.Hosts = g.hosts()
		}
		// The topics are created with the member's permissions, so they must be those of its own topology.
		if g.app.plan != nil && m.profile.TopologyEpoch == g.app.topology.Epoch {
			r.Missing = g.app.plan.Missing
		}
		if g.app.standbys != settings.Standbys {
			t.assigner.add(g.id)
		}
		t.extend(g.id, m.id, settings.Session)
	})
	return r, err
}

// statuses are in Kafka's order.
func (g *group) statuses(m *member, settings StreamsSettings) (all []streamsgroup.Status) {
	add := func(code streamsgroup.StatusCode, format string, args ...any) {
		all = append(all, streamsgroup.Status{Code: code, Detail: fmt.Sprintf(format, args...)})
	}
	if epoch := g.app.topology.Epoch; m.profile.TopologyEpoch < epoch {
		add(streamsgroup.StaleTopology, "The member has topology epoch %d, and the group has %d.", m.profile.TopologyEpoch,
			epoch)
	}
	if g.initial {
		add(streamsgroup.AssignmentDelayed, "The group waits up to %v for more members.",
			settings.InitialDelay.Round(time.Millisecond))
	}
	if plan := g.app.plan; plan != nil && plan.Problem != nil {
		all = append(all, *plan.Problem)
	}
	if g.app.shutdownBy != "" {
		add(streamsgroup.ShutdownApplication, "Member %s has asked the whole application to shut down.", g.app.shutdownBy)
	}
	missing := slices.DeleteFunc(slices.Clone(settings.Tags), func(key string) bool {
		return slices.ContainsFunc(m.profile.Tags, func(tag streamsgroup.Pair) bool { return tag.Key == key })
	})
	if len(missing) > 0 {
		add(streamsgroup.MissingClientTags, "The group expects the client tags %s: set them with client.tag.KEY.",
			strings.Join(missing, ", "))
	}
	return all
}

// hosts tells interactive queries which endpoint has which partitions. The result is not nil.
func (g *group) hosts() []streamsgroup.Host {
	hosts := []streamsgroup.Host{}
	for _, m := range g.sorted() {
		if !m.hasEndpoint() {
			continue
		}
		host := streamsgroup.Host{Endpoint: m.profile.Endpoint}
		if plan := g.app.plan; plan != nil {
			tasks := tasksOf(m.parts)
			host.Active, host.Standby = plan.Partitions(tasks.Active), plan.Partitions(tasks.Standby)
		}
		hosts = append(hosts, host)
	}
	return hosts
}
