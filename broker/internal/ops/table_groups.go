package ops

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
)

// Group members. Patterns and the bytes of the classic protocol keep a tenant's names: the coordinator resolves them.
var (
	FindCoordinator = declare(&Op{Name: "FindCoordinator", Resource: group, Permission: describe, Tenant: InArg})
	JoinGroup       = declare(&Op{Name: "JoinGroup", Resource: group, Permission: read, Check: Twice, Tenant: InArg})
	SyncGroup       = declare(&Op{Name: "SyncGroup", Resource: group, Permission: read, Check: Twice, Tenant: InArg})
	Heartbeat       = declare(&Op{Name: "Heartbeat", Resource: group, Permission: read, Tenant: InArg})
	CheckMember     = declare(&Op{Name: "CheckMember", Resource: group, Permission: describe, Tenant: InArg})
	LeaveGroup      = declare(&Op{Name: "LeaveGroup", Resource: group, Permission: read, Tenant: InArg,
		Audit: auditRemoval})

	// These two return the partitions of the topics (KIP-848).
	JoinAndSync = declare(&Op{Name: "JoinAndSync", Resource: group, Permission: read, Check: Twice,
		Also:   func(g Guard) error { return g.topics(describe, g.Arg.(*api.NativeJoinRequest).Topics) },
		Tenant: InArg | InResult})
	ConsumerHeartbeat = declare(&Op{Name: "ConsumerHeartbeat", Resource: group, Permission: read, Check: Twice,
		Also: func(g Guard) error { return g.topics(describe, g.Arg.(*api.ConsumerHeartbeat).Topics) },
		// A regular expression matches only topics that this principal may describe.
		Narrow: func(g Guard) { g.Arg.(*api.ConsumerHeartbeat).Principal = g.Who.Principal },
		Tenant: InArg | InResult})
)

// Offsets.
var (
	CommitOffsets = declare(&Op{Name: "CommitOffsets", Resource: group, Permission: read,
		Also:   func(g Guard) error { return g.commits(*g.Arg2.(*[]api.OffsetCommit)) },
		Tenant: InArg | InArg2, Span: "commit"})
	FetchOffsets = declare(&Op{Name: "FetchOffsets", Resource: group, Permission: describe, Hide: hideOffsets,
		Tenant: InArg | InArg2 | InResult})
	ResetOffsets = declare(&Op{Name: "ResetOffsets", Resource: group, Permission: read, Also: checkReset,
		Hide: completeReset, Tenant: InArg | InResult, Audited: true, Audit: func(c *Call) Event {
			return Event{Details: Details{"partitions": len(*c.Result.(*[]api.OffsetReset)),
				"dry_run": c.Arg.(*api.ResetOffsetsRequest).DryRun}}
		}})
	DeleteOffsets = declare(&Op{Name: "DeleteOffsets", Resource: group, Permission: remove,
		Narrow: func(g Guard) { narrow(g, g.Arg2.(*[]api.TopicPartition), topicOf) }, Hide: completeDeleteOffsets,
		Tenant: InArg | InArg2 | InResult, Audited: true, Audit: auditDeleteOffsets})
)

// Group administration.
var (
	ListGroups = declare(&Op{Name: "ListGroups", Resource: group, Permission: describe, Check: Filter,
		Hide: hideGroups, Tenant: InResult})
	ListGroupsHere = declare(&Op{Name: "ListGroupsHere", Resource: group, Permission: describe, Check: Filter,
		Hide: hideGroups, Tenant: InResult})
	DescribeGroup = declare(&Op{Name: "DescribeGroup", Resource: group, Permission: describe,
		Hide: hideGroupTopics, Tenant: InArg | InResult})
	DeleteGroup = declare(&Op{Name: "DeleteGroup", Resource: group, Permission: remove, Tenant: InArg, Audited: true})

	GroupSettings = declare(&Op{Name: "GroupSettings", Resource: group, Permission: describeConfigs,
		Tenant: InArg | InResult})
	GroupsWithSettings = declare(&Op{Name: "GroupsWithSettings", Resource: cluster, Permission: describeConfigs,
		Hide: func(g Guard) { HideForeign(g, g.Result.(*[]string), itself) }, Tenant: InResult})
	AlterGroup = declare(&Op{Name: "AlterGroup", Resource: group, Permission: alterConfigs, Also: checkGroupSettings,
		Tenant: InArg, Audited: true, Audit: func(c *Call) Event {
			req := c.Arg.(*api.AlterGroupRequest)
			return Event{Details: Details{"set": catalog.Redacted(req.Set), "unset": req.Unset, "replace": req.Replace,
				"validate_only": req.ValidateOnly}.withObjects(req.Objects)}
		}})
)

// commits names the refused partition in its error, so that the others can be committed without it.
func (g Guard) commits(offsets []api.OffsetCommit) error {
	for i := range offsets {
		if !g.May(read, topic, offsets[i].Topic) {
			err := g.Refuse(read, topic, offsets[i].Topic)
			err.TP = &offsets[i].TopicPartition
			return err
		}
	}
	return nil
}

// hideOffsets leaves out hidden topics if the caller asked for all. Those that the caller named get an error.
func hideOffsets(g Guard) {
	commits := g.Result.(*[]api.OffsetCommit)
	if *g.Arg2.(*[]api.TopicPartition) == nil {
		HideItems(g, commits, topic, func(c api.OffsetCommit) string { return c.Topic })
		return
	}
	for i, c := range *commits {
		if err := g.Topic(describe, c.Topic); err != nil {
			(*commits)[i] = api.OffsetCommit{TopicPartition: c.TopicPartition, Offset: -1, LeaderEpoch: -1, Err: err}
		}
	}
}

// checkReset asks for the same permissions as a commit.
func checkReset(g Guard) error {
	req := g.Arg.(*api.ResetOffsetsRequest)
	topics := slices.Clone(req.Topics)
	for _, tp := range req.Partitions {
		topics = append(topics, tp.Topic)
	}
	if len(topics) > 0 {
		return g.topics(read, topics)
	}
	commits, err := g.Rest().FetchOffsets(g.Context, req.Group, nil)
	if err != nil {
		return err
	}
	for _, c := range commits {
		if err := g.FoundTopic(read, c.Topic); err != nil {
			return err
		}
		topics = append(topics, c.Topic)
	}
	// Topics in which the group commits only now were not checked, and are left alone.
	req.Topics = slices.Compact(slices.Sorted(slices.Values(topics)))
	if len(topics) == 0 { // an empty list would select all topics, so the call may only report its errors
		g.State().Value = emptyReset{req.DryRun}
		req.DryRun = true
	}
	return nil
}

// emptyReset is the state of a reset of a group that had no offsets when it was checked.
type emptyReset struct{ dryRun bool }

// completeReset removes what an emptyReset has found after all, and restores the request for the audit log.
func completeReset(g Guard) {
	asked, ok := g.State().Value.(emptyReset)
	if !ok {
		return
	}
	req := g.Arg.(*api.ResetOffsetsRequest)
	req.DryRun = asked.dryRun
	*g.Result.(*[]api.OffsetReset) = nil
	if g.Err == nil {
		return
	}
	// The error about a subscription names its topic.
	s, err := g.Rest().DescribeSubscription(g.Context, req.Group)
	if err == nil && s.Topic != "" {
		err = g.FoundTopic(describe, s.Topic)
	}
	if err != nil && api.CodeOf(err) != api.CodeUnknownGroup {
		g.Fail(err)
	}
}

// auditRemoval leaves out members that leave by themselves. They name their member ID, and ask the coordinator.
func auditRemoval(c *Call) Event {
	m := c.Arg.(*api.MemberRef)
	if m.MemberID != "" && !m.Forward {
		return Event{Omit: true}
	}
	return Event{Details: Details{"member": Clip(m.MemberID), "instance": Clip(m.InstanceID)}}
}

// completeDeleteOffsets gives the result one entry for each partition, also if the call failed.
func completeDeleteOffsets(g Guard) {
	tps, errs := g.Arg2.(*[]api.TopicPartition), g.Result.(*[]error)
	n, ok := g.State().Value.(*narrowed[api.TopicPartition])
	if !ok {
		n = &narrowed[api.TopicPartition]{*tps, make([]error, len(*tps))}
	}
	*tps = n.all
	*errs = merge(n, *errs, func(_ api.TopicPartition, err error) error { return err })
}

// auditDeleteOffsets names the partitions that were not refused, and reports their first error.
func auditDeleteOffsets(c *Call) Event {
	var tried []api.TopicPartition
	errs, first := *c.Result.(*[]error), c.Err
	for i, tp := range *c.Arg2.(*[]api.TopicPartition) {
		if i < len(errs) && IsRefusal(errs[i]) {
			continue
		}
		tried = append(tried, tp)
		if first == nil && i < len(errs) {
			first = errs[i]
		}
	}
	return Event{On: append(On(group.String(), *c.Arg.(*string)), OnPartitions(tried...)...), Err: first,
		Omit: len(tried) == 0}
}

// hideGroupTopics removes the topics that the caller may not describe. The members of a classic group keep their opaque
// bytes, which only Kafka's DescribeGroups returns, and which Kafka does not filter.
func hideGroupTopics(g Guard) {
	d := g.Result.(*api.GroupDescription)
	HideItems(g, &d.Offsets, topic, func(o api.GroupOffset) string { return o.Topic })
	for i, whole := range d.Members {
		m := &d.Members[i]
		HideItems(g, &m.Topics, topic, itself)
		HideItems(g, &m.Assigned, topic, topicOf)
		HideItems(g, &m.Target, topic, topicOf)
		lacksPartitions := len(m.Assigned) < len(whole.Assigned) || len(m.Target) < len(whole.Target)
		if lacksPartitions && d.AssignmentErr == nil {
			d.AssignmentErr = api.Errorf(api.CodeTopicNotAuthorized, "the group uses topics that %s may not describe",
				g.Who.Principal)
		}
		if d.Type != "classic" && (lacksPartitions || len(m.Topics) < len(whole.Topics)) {
			m.Metadata, m.Assignment = nil, nil
		}
	}
}

// hideGroups shows all groups of the tenant to a caller that may describe the cluster.
func hideGroups(g Guard) {
	list, name := g.Result.(*[]api.GroupSummary), func(s api.GroupSummary) string { return s.Group }
	HideForeign(g, list, name)
	if !g.MayOnCluster(describe) {
		HideItems(g, list, group, name)
	}
}
