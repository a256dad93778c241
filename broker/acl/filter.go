package acl

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/listing"
)

// filter removes from a result what the caller may not see.
func (g guard) filter() {
	switch r := g.Result.(type) {
	case *api.Metadata:
		g.filterMetadata(r, *g.Arg.(*[]string) == nil)
	case *ops.FoundTopic:
		if !r.OK || !g.may(api.OpDescribe, api.ResourceTopic, r.Name) {
			*r = ops.FoundTopic{}
		}
	case *[]api.TopicSummary:
		hide(g, r, api.ResourceTopic, func(t api.TopicSummary) string { return t.Name })
	case *[]api.QueueDescription:
		hide(g, r, api.ResourceTopic, func(q api.QueueDescription) string { return q.Name })
	case *[]api.SharePosition:
		hide(g, r, api.ResourceTopic, func(p api.SharePosition) string { return p.Topic })
	case *api.GroupDescription:
		hide(g, &r.Offsets, api.ResourceTopic, func(o api.GroupOffset) string { return o.Topic })
	case *[]api.GroupSummary:
		if !g.may(api.OpDescribe, api.ResourceCluster, api.ClusterName) {
			hide(g, r, api.ResourceGroup, func(s api.GroupSummary) string { return s.Group })
		}
	case *api.SubscriptionDescription:
		g.hideSecrets(r)
	case *[]api.SubscriptionDescription:
		g.filterSubscriptions(r)
	case *listing.Page[api.SubscriptionDescription]:
		g.filterSubscriptions(&r.Items)
	case *listing.Page[api.TopicSummary]:
		hide(g, &r.Items, api.ResourceTopic, func(t api.TopicSummary) string { return t.Name })
	case *mq.Definitions:
		g.filterTopology(r)
	case *[]mq.QueueStatus:
		hide(g, r, api.ResourceTopic, func(q mq.QueueStatus) string { return q.Name.Topic() })
	case *[]mq.ConnectionInfo:
		g.filterConnections(r)
	case *api.TransactionDescription:
		g.hidePartitions(r)
	case *[]api.TransactionDescription:
		hide(g, r, api.ResourceTransactionalID, func(d api.TransactionDescription) string { return d.TransactionalID })
		for i := range *r {
			g.hidePartitions(&(*r)[i])
		}
	default:
		g.filterByOperation()
	}
}

// filterByOperation handles the results whose type alone does not say what to remove.
func (g guard) filterByOperation() {
	switch g.Op {
	case ops.DescribeTopic:
		if !g.may(api.OpDescribeConfigs, api.ResourceTopic, *g.Arg.(*string)) {
			g.Result.(*api.TopicDescription).Settings = nil
		}
	case ops.ListSubscribers:
		hide(g, g.Result.(*[]string), api.ResourceGroup, func(name string) string { return name })
	case ops.FetchOffsets:
		g.filterOffsets(g.Result.(*[]api.OffsetCommit), *g.Arg2.(*[]api.TopicPartition) == nil)
	case ops.History:
		if t, list := g.Arg.(*api.HistoryRequest).Type, g.Result.(*[]api.Series); historyIsFiltered(t) {
			*list = slices.DeleteFunc(*list, func(s api.Series) bool {
				return !g.may(api.OpDescribe, t, s.Name) || s.Topic != "" && !g.may(api.OpDescribe, api.ResourceTopic, s.Topic)
			})
		}
	default:
		if g.Op.Check == ops.Filter {
			g.Fail(g.noRule())
		}
	}
}

// historyIsFiltered is false for the series of the cluster and its clients. These need a permission on the cluster.
func historyIsFiltered(t api.ResourceType) bool {
	return t != api.ResourceCluster && t != api.ResourceUser
}

// hide removes the items whose resource the caller may not describe.
func hide[T any](g guard, list *[]T, t api.ResourceType, name func(T) string) {
	*list = slices.DeleteFunc(*list, func(item T) bool { return !g.may(api.OpDescribe, t, name(item)) })
}

// filterMetadata leaves out hidden topics if the caller asked for all. Those that the caller named are Denied.
func (g guard) filterMetadata(m *api.Metadata, allTopics bool) {
	hidden := func(t api.TopicMetadata) bool { return !g.may(api.OpDescribe, api.ResourceTopic, t.Name) }
	if !slices.ContainsFunc(m.Topics, hidden) {
		return
	}
	m.Topics = slices.Clone(m.Topics)
	if allTopics {
		m.Topics = slices.DeleteFunc(m.Topics, hidden)
		return
	}
	for i, t := range m.Topics {
		if hidden(t) {
			g.refused(*g.Caller(), api.OpDescribe, api.ResourceTopic, t.Name)
			m.Topics[i] = api.TopicMetadata{Name: t.Name, Denied: true}
		}
	}
}

// filterOffsets leaves out hidden topics if the caller asked for all. Those that the caller named get an error.
func (g guard) filterOffsets(commits *[]api.OffsetCommit, allTopics bool) {
	if allTopics {
		hide(g, commits, api.ResourceTopic, func(c api.OffsetCommit) string { return c.Topic })
		return
	}
	for i, c := range *commits {
		if err := g.topic(api.OpDescribe, c.Topic); err != nil {
			(*commits)[i] = api.OffsetCommit{TopicPartition: c.TopicPartition, Offset: -1, LeaderEpoch: -1, Err: err}
		}
	}
}

func (g guard) filterSubscriptions(list *[]api.SubscriptionDescription) {
	hide(g, list, api.ResourceGroup, func(s api.SubscriptionDescription) string { return s.Name })
	for i := range *list {
		g.hideSecrets(&(*list)[i])
	}
}

// hideSecrets leaves only the scheme and host of a push endpoint, unless the caller may see the group's settings. Who
// may alter them sees all in any case, since a change of one field writes the others back.
func (g guard) hideSecrets(s *api.SubscriptionDescription) {
	if catalog.Endpoint(s.Settings) == "" || g.may(api.OpDescribeConfigs, api.ResourceGroup, s.Name) ||
		g.may(api.OpAlterConfigs, api.ResourceGroup, s.Name) {
		return
	}
	s.Settings = catalog.Redacted(s.Settings)
}

// hidePartitions leaves out those of topics that the caller may not see.
func (g guard) hidePartitions(d *api.TransactionDescription) {
	d.Partitions = slices.DeleteFunc(slices.Clone(d.Partitions),
		func(tp api.TopicPartition) bool { return !g.may(api.OpDescribe, api.ResourceTopic, tp.Topic) })
}
