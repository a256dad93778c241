package listing

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// The metrics count pages as the operations that return the whole list.
var (
	OpPageTopics = ops.Declare(Operations.PageTopics, &ops.Op{Name: "PageTopics",
		Resource: api.ResourceTopic, Permission: api.OpDescribe, Check: ops.Filter,
		Hide:   func(g ops.Guard) { ops.HideTopics(g, &g.Result.(*Page[api.TopicSummary]).Items, false) },
		Tenant: ops.InArg | ops.InResult, CountAs: "ListTopics"})
	OpPageSubscriptions = ops.Declare(Operations.PageSubscriptions, &ops.Op{Name: "PageSubscriptions",
		Resource: api.ResourceGroup, Permission: api.OpDescribe, Check: ops.Filter,
		Hide:   func(g ops.Guard) { ops.HideSubscriptions(g, &g.Result.(*Page[api.SubscriptionDescription]).Items) },
		Tenant: ops.InArg | ops.InResult, CountAs: "ListSubscriptions"})
)

// Translate confines a range to a tenant's names.
func (r *Range) Translate(t *tenancy.Translator) {
	r.Prefix = t.Key.Prefix() + r.Prefix
	t.Name(&r.Topic)
}
