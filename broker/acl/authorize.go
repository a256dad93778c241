package acl

import (
	"context"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// authorize checks the permission in the table of operations, and then those on the other resources of the call. The
// cases here check another resource first, or accept another permission instead. The rules are those of Kafka.
func (g guard) authorize() error {
	if g.Op.Resource == api.ResourceSubject {
		return g.authorizeSchemas()
	}
	if g.Op.Resource == api.ResourceMQTTTopic {
		return g.authorizeMQTT()
	}
	if g.Op.Check == ops.Public || g.Op.Check == ops.Filter {
		return nil
	}
	if handled, err := g.messaging(); handled {
		return err
	}
	mayOnCluster := func(op api.Operation) bool { return g.may(op, api.ResourceCluster, api.ClusterName) }
	var err error
	waived := false
	switch g.Op {
	case ops.Append, ops.AppendAsync, ops.AppendAnywhere:
		if id := g.Arg.(*api.AppendRequest).TransactionalID; id != "" {
			err = g.check(api.OpWrite, api.ResourceTransactionalID, id)
		}
	case ops.SeekShareGroup:
		return g.subscriber(api.OpRead, api.QueueRef{Queue: g.Arg2.(*api.SharePosition).Topic,
			Subscription: *g.Arg.(*string)})
	case ops.PurgeQueue:
		if q := g.Arg.(*api.QueueRef); q.Subscription != "" {
			return g.subscriber(api.OpDelete, *q)
		}
	case ops.InitProducer: // KIP-679
		who := g.Caller()
		if mayOnCluster(g.Op.Permission) || g.rules().AllowsSome(who.Principal, who.Host, api.OpWrite, api.ResourceTopic) {
			return nil
		}
		g.refused(*who, g.Op.Permission, api.ResourceCluster, api.ClusterName)
		return api.Errorf(api.CodeClusterNotAuthorized, "%s may not write to any topic", who.Principal)
	case ops.CreateTopic:
		waived = mayOnCluster(api.OpCreate)
	case ops.WriteMarker: // KIP-1037
		waived = mayOnCluster(api.OpClusterAction)
	case ops.History:
		waived = historyIsFiltered(g.Arg.(*api.HistoryRequest).Type)
	}
	if err == nil && !waived {
		err = g.target()
	}
	if err != nil {
		return err
	}
	return g.otherResources()
}

// target checks the permission in the table. An incomplete entry is refused.
func (g guard) target() error {
	name, ok := api.ClusterName, true
	if g.Op.Resource != api.ResourceCluster {
		name, ok = g.Target()
	}
	if !ok || g.Op.Resource == 0 || g.Op.Permission == 0 {
		return g.noRule()
	}
	return g.check(g.Op.Permission, g.Op.Resource, name)
}

func (g guard) noRule() error {
	return api.Errorf(api.CodeInternal, "operation %s has no authorization rule", g.Op.Name)
}

// otherResources checks the resources that a call involves besides its target.
func (g guard) otherResources() error {
	switch g.Op {
	case ops.ReceiveMessages:
		return g.optionalGroup(api.OpRead, g.Arg.(*api.ReceiveRequest).Subscription)
	case ops.BrowseMessages:
		return g.optionalGroup(api.OpRead, g.Arg.(*api.BrowseRequest).Subscription)
	case ops.AlterPulsarSubscription:
		req := g.Arg.(*pulsar.AlterRequest)
		if req.Subscription == "" { // concerns all subscriptions
			return g.topic(api.OpAlter, req.Topic)
		}
		return g.group(api.OpRead, req.Subscription)
	case ops.DescribeLocks, ops.SubscribePulsar, ops.ConsumePulsar:
		return g.optionalGroup(api.OpRead, g.Arg.(interface{ Group() string }).Group())
	case ops.SettleMessages:
		return g.optionalGroup(api.OpRead, g.Arg.(*api.QueueRef).Subscription)
	case ops.DropSubscription:
		return g.optionalGroup(api.OpDelete, g.Arg.(*api.QueueRef).Subscription)
	case ops.SeekQueue:
		if err := g.optionalGroup(api.OpRead, g.Arg.(*api.QueueRef).Subscription); err != nil {
			return err
		}
		return g.optionalGroup(api.OpRead, g.Arg2.(*api.QueuePosition).Like)
	case ops.JoinAndSync: // it returns the partitions of the topics, as with KIP-848
		return g.topics(api.OpDescribe, g.Arg.(*api.NativeJoinRequest).Topics)
	case ops.ConsumerHeartbeat:
		return g.topics(api.OpDescribe, g.Arg.(*api.ConsumerHeartbeat).Topics)
	case ops.CommitOffsets:
		return g.commits(*g.Arg2.(*[]api.OffsetCommit))
	case ops.ResetOffsets:
		return g.resets(g.Arg.(*api.ResetOffsetsRequest))
	case ops.AddPartitions:
		for _, tp := range *g.Arg2.(*[]api.TopicPartition) {
			if err := g.topic(api.OpWrite, tp.Topic); err != nil {
				return err
			}
		}
	case ops.AddGroup:
		return g.group(api.OpRead, *g.Arg2.(*string))
	case ops.CommitTransactionOffsets:
		req := g.Arg.(*api.TransactionOffsetsRequest)
		if err := g.group(api.OpRead, req.Member.Group); err != nil {
			return err
		}
		return g.commits(req.Offsets)
	case ops.CreateTopic:
		req := g.Arg.(*api.CreateTopicRequest)
		return g.sets(req.Settings, func() error { return g.topic(api.OpRead, req.Name) })
	case ops.AlterTopic:
		req := g.Arg.(*api.AlterTopicRequest)
		if err := g.removesMQTTFilters(req); err != nil {
			return err
		}
		return g.sets(req.Set, func() error { return g.topic(api.OpRead, req.Name) })
	case ops.AlterGroup:
		req := g.Arg.(*api.AlterGroupRequest)
		if err := g.sets(req.Set, func() error { return g.readsAsGroup(g.Context, req) }); err != nil {
			return err
		}
		if err := g.extendsRetention(g.Context, req); err != nil {
			return err
		}
		return g.subscribes(g.Context, req)
	}
	return nil
}

// optionalGroup protects a subscription with a name like the consumer group of that name.
func (g guard) optionalGroup(op api.Operation, name string) error {
	if name == "" {
		return nil
	}
	return g.group(op, name)
}

func (g guard) subscriber(op api.Operation, q api.QueueRef) error {
	if err := g.topic(api.OpRead, q.Queue); err != nil {
		return err
	}
	return g.optionalGroup(op, q.Subscription)
}

func (g guard) topics(op api.Operation, names []string) (err error) {
	for i := 0; i < len(names) && err == nil; i++ {
		err = g.topic(op, names[i])
	}
	return err
}

// commits names the refused partition in its error, so that the others can be committed without it.
func (g guard) commits(offsets []api.OffsetCommit) error {
	for i := range offsets {
		if !g.may(api.OpRead, api.ResourceTopic, offsets[i].Topic) {
			err := g.refuse(api.OpRead, api.ResourceTopic, offsets[i].Topic)
			err.TP = &offsets[i].TopicPartition
			return err
		}
	}
	return nil
}

// resets asks for the same permissions as a commit.
func (g guard) resets(req *api.ResetOffsetsRequest) error {
	topics := slices.Clone(req.Topics)
	for _, tp := range req.Partitions {
		topics = append(topics, tp.Topic)
	}
	if len(topics) == 0 {
		commits, err := g.Rest().FetchOffsets(g.Context, req.Group, nil)
		if err != nil {
			return err
		}
		for _, c := range commits {
			topics = append(topics, c.Topic)
		}
		// Topics in which the group commits only now were not checked, and are left alone.
		req.Topics = slices.Compact(slices.Sorted(slices.Values(topics)))
	}
	return g.topics(api.OpRead, topics)
}

// sets: the broker writes to a dead-letter topic for whoever rejects messages, so who names one must be allowed to
// write to it, and to read where the messages come from. Brokers reach what their clients may not, so who has them send
// messages to a URL must be allowed to alter the cluster.
func (g guard) sets(settings map[string]string, readsSource func() error) (err error) {
	for _, key := range []string{"queue.dead.letter.topic", "errors.deadletterqueue.topic.name"} {
		if topic := settings[key]; err == nil && topic != "" {
			if err = g.topic(api.OpWrite, topic); err == nil {
				err = readsSource()
			}
		}
	}
	if err == nil && settings[mqtt.FiltersSetting] != "" { // a rule diverts the messages of other users
		err = g.cluster(api.OpAlterConfigs)
	}
	if err == nil && catalog.Endpoint(settings) != "" {
		if g.tenant() != tenancy.Default {
			return g.refuse(api.OpAlter, api.ResourceCluster, api.ClusterName)
		}
		err = g.cluster(api.OpAlter)
	}
	return err
}

// subscription describes the group of a request, which may be no subscription. This broker's metadata may lag, and the
// group may change. So from now on the request holds only while the group has the topic that is described.
func (g guard) subscription(ctx context.Context, req *api.AlterGroupRequest) (api.SubscriptionDescription, error) {
	s, err := g.Rest().DescribeSubscription(ctx, req.Group)
	if err != nil && api.CodeOf(err) != api.CodeUnknownGroup {
		return s, err
	}
	topic := s.Settings[api.SubscriptionTopic]
	req.IfTopic = &topic
	return s, nil
}

// subscribes checks that the caller may read a topic that the request gives to a group. The group may have a push
// endpoint or a dead-letter topic already, and brokers then send the messages of the new topic there.
func (g guard) subscribes(ctx context.Context, req *api.AlterGroupRequest) error {
	named := req.Set[api.SubscriptionTopic]
	topic, _, _ := strings.Cut(named, "/")
	if named == "" || g.may(api.OpRead, api.ResourceTopic, topic) {
		return nil
	}
	s, err := g.subscription(ctx, req)
	if err != nil {
		return err
	}
	if s.Settings[api.SubscriptionTopic] == named {
		return nil
	}
	return g.refuse(api.OpRead, api.ResourceTopic, topic)
}

// extendsRetention asks for the permission to change a topic's retention, unless the group has that extension already.
func (g guard) extendsRetention(ctx context.Context, req *api.AlterGroupRequest) error {
	topic, age := catalog.ParseExtension(req.Set[catalog.RetentionExtension])
	if age == 0 || g.may(api.OpAlterConfigs, api.ResourceTopic, topic) {
		return nil
	}
	s, err := g.subscription(ctx, req)
	if of, had := catalog.ParseExtension(s.Settings[catalog.RetentionExtension]); err != nil || of == topic && had >= age {
		return err
	}
	return g.refuse(api.OpAlterConfigs, api.ResourceTopic, topic)
}

// readsAsGroup checks that the caller may read with a group. Of a subscription, the caller must also be allowed to read
// the topic: the one that it has, and the one that the request names.
func (g guard) readsAsGroup(ctx context.Context, req *api.AlterGroupRequest) error {
	if err := g.group(api.OpRead, req.Group); err != nil {
		return err
	}
	s, err := g.subscription(ctx, req)
	if err != nil {
		return err
	}
	named, _, _ := strings.Cut(req.Set[api.SubscriptionTopic], "/")
	for _, topic := range []string{s.Topic, named} {
		if topic != "" && !g.may(api.OpRead, api.ResourceTopic, topic) {
			return g.refuse(api.OpRead, api.ResourceTopic, topic)
		}
	}
	return nil
}
