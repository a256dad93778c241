package ops

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Topics.
var (
	CreateTopic = declare(&Op{Name: "CreateTopic", Resource: topic, Permission: create,
		Authorize: authorizeNewTopic, Also: checkNewTopicSettings, Tenant: InArg | InResult,
		Quota: Mutations, Mutations: func(c *Call) int {
			req := c.Arg.(*api.CreateTopicRequest)
			if req.ValidateOnly {
				return 0
			}
			return max(1, int(req.Partitions), len(req.Assignment))
		},
		Audited: true, Audit: func(c *Call) Event {
			req, d := c.Arg.(*api.CreateTopicRequest), c.Result.(*api.TopicDescription)
			return Event{Details: Details{"partitions": len(d.Partitions), "replication_factor": d.ReplicationFactor,
				"set": req.Settings, "validate_only": req.ValidateOnly}.withObjects(req.Objects)}
		}})

	DeleteTopic = declare(&Op{Name: "DeleteTopic", Resource: topic, Permission: remove, Tenant: InArg, Audited: true,
		Quota: Mutations, Mutations: func(c *Call) int {
			return max(1, c.Partitions(c.Arg.(*api.DeleteTopicRequest).Name))
		}})

	AlterTopic = declare(&Op{Name: "AlterTopic", Resource: topic, Permission: alterConfigs, Also: checkTopicSettings,
		Tenant: InArg | InResult, Audited: true, Audit: func(c *Call) Event {
			req := c.Arg.(*api.AlterTopicRequest)
			return Event{Details: Details{"set": req.Set, "unset": req.Unset,
				"validate_only": req.ValidateOnly}.withObjects(req.Objects)}
		}})

	CreatePartitions = declare(&Op{Name: "CreatePartitions", Resource: topic, Permission: alter,
		Tenant: InArg | InResult, Quota: Mutations, Mutations: func(c *Call) int {
			req := c.Arg.(*api.CreatePartitionsRequest)
			if req.ValidateOnly {
				return 0
			}
			return max(1, int(req.Total)-c.Partitions(req.Name))
		},
		Audited: true, Audit: func(c *Call) Event {
			req := c.Arg.(*api.CreatePartitionsRequest)
			return Event{Details: Details{"total": req.Total, "validate_only": req.ValidateOnly}}
		}})

	DescribeTopic = declare(&Op{Name: "DescribeTopic", Resource: topic, Permission: describe, Hide: hideTopicSettings,
		Tenant: InArg | InResult})
	TopicSettings = declare(&Op{Name: "TopicSettings", Resource: topic, Permission: describeConfigs,
		Tenant: InArg | InResult})
	ListTopics = declare(&Op{Name: "ListTopics", Resource: topic, Permission: describe, Check: Filter,
		Hide:   func(g Guard) { HideTopics(g, g.Result.(*[]api.TopicSummary), *g.Arg.(*bool)) },
		Tenant: InResult})
	TopicName = declare(&Op{Name: "TopicName", Resource: topic, Permission: describe, Check: Filter,
		Hide: hideTopicName, Tenant: InResult, Uncounted: true})
	Metadata = declare(&Op{Name: "Metadata", Resource: topic, Permission: describe, Check: Filter,
		Hide: hideMetadata, Tenant: InArg | InResult, Quota: RequestTime, Uncounted: true})
)

func authorizeNewTopic(g Guard) error { return g.createsTopic(g.Arg.(*api.CreateTopicRequest).Name) }

// createsTopic also accepts the permission on the cluster, for a topic in the caller's own tenant.
func (g Guard) createsTopic(name string) error {
	if tenancy.Of(name) == g.Tenant() && g.MayOnCluster(create) {
		return nil
	}
	return g.Topic(create, name)
}

func hideTopicSettings(g Guard) {
	if !g.May(describeConfigs, topic, *g.Arg.(*string)) {
		g.Result.(*api.TopicDescription).Settings = nil
	}
}

// HideTopics removes the topics that the caller may not describe. An operator gets those of other tenants only in a
// list with the internal topics.
func HideTopics(g Guard, list *[]api.TopicSummary, withInternal bool) {
	if !withInternal {
		*list = slices.DeleteFunc(*list, func(t api.TopicSummary) bool { return tenancy.Of(t.Name) != g.Tenant() })
	}
	HideItems(g, list, topic, func(t api.TopicSummary) string { return t.Name })
}

func hideTopicName(g Guard) {
	if r := g.Result.(*FoundTopic); !r.OK || !g.May(describe, topic, r.Name) {
		*r = FoundTopic{}
	}
}

// hideMetadata leaves out hidden topics if the caller asked for all. Those that the caller named are Denied.
func hideMetadata(g Guard) {
	m, allTopics, own := g.Result.(*api.Metadata), *g.Arg.(*[]string) == nil, g.Tenant()
	hidden := func(t api.TopicMetadata) bool {
		// This includes operators, whose consumers would match their patterns against the topics of tenants.
		return allTopics && tenancy.Of(t.Name) != own || !g.May(describe, topic, t.Name)
	}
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
			g.Refused(*g.Who, describe, topic, t.Name)
			m.Topics[i] = api.TopicMetadata{Name: t.Name, Denied: true}
		}
	}
}
