package ops

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Messages. To receive from a named subscription, the caller also needs the permission on the group of that name.
var (
	SendMessages = declare(&Op{Name: "SendMessages", Resource: topic, Permission: write,
		Tenant: InArg | InResult, Quota: ProduceBytes, Span: "send"})
	SettleMessages = declare(&Op{Name: "SettleMessages", Resource: topic, Permission: read,
		Also:   func(g Guard) error { return g.Subscription(read, g.Arg.(*api.QueueRef).Subscription) },
		Tenant: InArg | InResult, Span: "settle"})
	ReceiveMessages = declare(&Op{Name: "ReceiveMessages", Resource: topic, Permission: read, Check: Twice,
		Also:     func(g Guard) error { return g.Subscription(read, g.Arg.(*api.ReceiveRequest).Subscription) },
		GiveBack: returnReceived, Tenant: InArg | InResult, Quota: FetchBytes, Span: "receive"})
	BrowseMessages = declare(&Op{Name: "BrowseMessages", Resource: topic, Permission: read, Check: Twice,
		Also:   func(g Guard) error { return g.Subscription(read, g.Arg.(*api.BrowseRequest).Subscription) },
		Tenant: InArg | InResult, Quota: FetchBytes, Span: "browse"})
	ReceiveShared = declare(&Op{Name: "ReceiveShared", Resource: group, Permission: read, Check: Twice,
		Also:   func(g Guard) error { return g.queueNotDenied(read, g.Arg.(*api.SharedRequest).Group) },
		Narrow: narrowShared, Hide: completeShared, GiveBack: returnAllShared,
		Tenant: InArg | InResult, Quota: FetchBytes, Span: "receive"})
)

// Queues.
var (
	DescribeQueue = declare(&Op{Name: "DescribeQueue", Resource: topic, Permission: describe,
		Authorize: authorizeDescribeQueue, Hide: hideSubscriptionQueue, Tenant: InArg | InResult})
	CountMessages = declare(&Op{Name: "CountMessages", Resource: topic, Permission: describe, Tenant: InArg})

	ListQueues = declare(&Op{Name: "ListQueues", Resource: topic, Permission: describe, Check: Filter, Hide: hideQueues,
		Tenant: InResult})
	PurgeQueue = declare(&Op{Name: "PurgeQueue", Resource: topic, Permission: remove, Authorize: authorizePurge,
		Tenant: InArg, Audited: true, Audit: auditQueue})
	SeekQueue = declare(&Op{Name: "SeekQueue", Resource: topic, Permission: read, Also: checkSeek,
		Tenant: InArg | InArg2, Audited: true, Audit: auditSeek})
)

// Subscriptions and share groups.
var (
	ListSubscribers = declare(&Op{Name: "ListSubscribers", Resource: topic, Permission: describe,
		Hide:   func(g Guard) { HideItems(g, g.Result.(*[]string), group, itself) },
		Tenant: InArg | InResult})
	DescribeSubscription = declare(&Op{Name: "DescribeSubscription", Resource: group, Permission: describe,
		Hide: hideSubscription, Tenant: InArg | InResult})
	ListSubscriptions = declare(&Op{Name: "ListSubscriptions", Resource: group, Permission: describe, Check: Filter,
		Hide:   func(g Guard) { HideSubscriptions(g, g.Result.(*[]api.SubscriptionDescription)) },
		Tenant: InResult})
	DropSubscription = declare(&Op{Name: "DropSubscription", Resource: topic, Permission: read,
		Also:   func(g Guard) error { return g.Subscription(remove, g.Arg.(*api.QueueRef).Subscription) },
		Tenant: InArg, Audited: true, Audit: auditQueue})

	SharePositions = declare(&Op{Name: "SharePositions", Resource: group, Permission: describe,
		Tenant: InArg | InResult, Hide: func(g Guard) {
			HideItems(g, g.Result.(*[]api.SharePosition), topic, func(p api.SharePosition) string { return p.Topic })
		}})
	SeekShareGroup = declare(&Op{Name: "SeekShareGroup", Resource: group, Permission: read,
		Authorize: func(g Guard) error {
			return g.subscriber(read, api.QueueRef{Queue: g.Arg2.(*api.SharePosition).Topic, Subscription: *g.Arg.(*string)})
		},
		Tenant: InArg | InArg2, Audited: true, Audit: func(c *Call) Event {
			to := c.Arg2.(*api.SharePosition)
			return Event{On: append(On(group.String(), *c.Arg.(*string)), OnPartitions(to.TopicPartition)...),
				Details: Details{"offset": to.Offset}}
		}})
)

func returnReceived(g Guard) {
	api.ReturnMessages(g.Context, g.Rest(), g.Arg.(*api.ReceiveRequest).QueueRef, *g.Result.(*[]api.Delivery))
}

func narrowShared(g Guard) {
	req := g.Arg.(*api.SharedRequest)
	refusedSome := narrow(g, &req.Partitions, topicOf)
	if refusedSome {
		req.Wait = 0
	}
}

// completeShared refuses the partitions that lost their permission meanwhile, and adds those that narrowShared refused.
func completeShared(g Guard) {
	out := g.Result.(*api.SharedMessages)
	for i, p := range out.Partitions {
		if len(p.Messages) == 0 {
			continue
		}
		if refusal := g.Topic(read, p.Topic); refusal != nil {
			returnShared(g, p)
			out.Partitions[i] = api.SharedPartition{TopicPartition: p.TopicPartition, Err: refusal}
		}
	}
	if n, ok := g.State().Value.(*narrowed[api.TopicPartition]); ok {
		g.Arg.(*api.SharedRequest).Partitions = n.all
		for i, err := range n.refusals {
			if err != nil {
				out.Partitions = append(out.Partitions, api.SharedPartition{TopicPartition: n.all[i], Err: err})
			}
		}
	}
}

func returnAllShared(g Guard) {
	for _, p := range g.Result.(*api.SharedMessages).Partitions {
		returnShared(g, p)
	}
}

func returnShared(g Guard, p api.SharedPartition) {
	q := api.QueueRef{Queue: p.Topic, Subscription: g.Arg.(*api.SharedRequest).Group}
	api.ReturnMessages(g.Context, g.Rest(), q, p.Messages)
}

// hideQueues also removes the queues of other tenants from an operator's list.
func hideQueues(g Guard) {
	list := g.Result.(*[]api.QueueDescription)
	*list = slices.DeleteFunc(*list, func(q api.QueueDescription) bool {
		if tenancy.Of(q.Name) != g.Tenant() {
			return true
		}
		if q.Topic != "" {
			return !g.MayDescribeQueue(q.Ref())
		}
		return !g.May(describe, topic, q.Name)
	})
}

// authorizeDescribeQueue needs no ACL for the name of a subscription that is a queue.
func authorizeDescribeQueue(g Guard) error {
	name := *g.Arg.(*string)
	if !g.May(describe, topic, name) && g.May(describe, group, name) {
		source, err := g.SourceOfQueue(name)
		if err != nil || source != "" && g.MayDescribeQueue(api.QueueRef{Queue: source, Subscription: name}) {
			return err
		}
	}
	return g.CheckTarget()
}

// hideSubscriptionQueue refuses a subscription that is a queue to a caller who may only describe its name. The refusal
// does not name the subscription's topic.
func hideSubscriptionQueue(g Guard) {
	if q := g.Result.(*api.QueueDescription); q.Topic != "" && !g.MayDescribeQueue(q.Ref()) {
		g.Fail(g.Refuse(describe, topic, q.Name))
	}
}

// subscriber checks the permission to read a topic, and another one on its subscription.
func (g Guard) subscriber(op api.Operation, q api.QueueRef) error {
	if err := g.Topic(read, q.Queue); err != nil {
		return err
	}
	return g.Subscription(op, q.Subscription)
}

// authorizePurge needs no permission to delete from the topic if only a subscription is purged. Whoever may read a
// subscription that is a queue may purge it, as over AMQP.
func authorizePurge(g Guard) error {
	q := g.Arg.(*api.QueueRef)
	if q.Subscription == "" {
		return g.CheckTarget()
	}
	if err := g.Topic(read, q.Queue); err != nil {
		return err
	}
	source, err := g.SourceOfQueue(q.Subscription)
	if err != nil {
		return err
	}
	if source == q.Queue {
		return g.Subscription(read, q.Subscription)
	}
	return g.Subscription(remove, q.Subscription)
}

func checkSeek(g Guard) error {
	if err := g.Subscription(read, g.Arg.(*api.QueueRef).Subscription); err != nil {
		return err
	}
	return g.Subscription(read, g.Arg2.(*api.QueuePosition).Like)
}

func auditQueue(c *Call) Event {
	q := c.Arg.(*api.QueueRef)
	if q.Subscription == "" {
		return Event{On: On("topic", q.Queue)}
	}
	return Event{On: append(On("topic", q.Queue), On("subscription", q.Subscription)...)}
}

func auditSeek(c *Call) Event {
	e, to := auditQueue(c), c.Arg2.(*api.QueuePosition)
	if to.Like != "" {
		e.Details = Details{"like": to.Like}
	} else {
		e.Details = Details{"position": to.Kind, "timestamp": to.Timestamp}
	}
	return e
}

// hideSubscription refuses a caller who may not know the topic. Without it, the description would say that the topic
// was deleted.
func hideSubscription(g Guard) {
	s := g.Result.(*api.SubscriptionDescription)
	if !g.MayKnowSource(s.Name, s.Topic) {
		g.Fail(g.RefuseFound(describe, s.Topic))
		return
	}
	g.hideSecrets(s)
}

// HideSubscriptions removes the subscriptions that DescribeSubscription would refuse, and the secrets of the others.
func HideSubscriptions(g Guard, list *[]api.SubscriptionDescription) {
	*list = slices.DeleteFunc(*list, func(s api.SubscriptionDescription) bool {
		return !g.May(describe, group, s.Name) || !g.MayKnowSource(s.Name, s.Topic)
	})
	for i := range *list {
		g.hideSecrets(&(*list)[i])
	}
}

// hideSecrets leaves only the scheme and host of a push endpoint, unless the caller may see the group's settings.
func (g Guard) hideSecrets(s *api.SubscriptionDescription) {
	if catalog.Endpoint(s.Settings) == "" || g.seesSettings(s.Name) {
		return
	}
	s.Settings = catalog.Redacted(s.Settings)
}
