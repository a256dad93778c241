package acl

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Refused is told of each refusal: who may not do what with which resource. It must be quick.
type Refused func(who api.Caller, op api.Operation, t api.ResourceType, name string)

// Guard keeps callers to what the rules allow them. rules gives those in force now; it is asked at each call and must
// be quick.
func Guard(access api.Access, rules func() *Rules, refused Refused) api.Access {
	return func(c api.Caller) api.Broker { return &guard{next: access(c), who: c, rules: rules, refused: refused} }
}

// guard checks a call and passes it on. It names every method of api.Broker, so that a new one cannot pass by
// unchecked.
//
// Each method's comment, or its first line, says what Kafka asks for the same thing. A resource that the caller may
// not see and one that does not exist are answered alike.
type guard struct {
	next  api.Broker
	who   api.Caller
	rules func() *Rules

	refused Refused
}

func (g *guard) may(op api.Operation, t api.ResourceType, name string) bool {
	return g.rules().Allows(g.who.Principal, g.who.Host, op, t, name)
}

// verbs are for messages.
var verbs = map[api.Operation]string{
	api.OpRead: "read", api.OpWrite: "write to", api.OpCreate: "create", api.OpDelete: "delete", api.OpAlter: "alter",
	api.OpDescribe:        "describe",
	api.OpDescribeConfigs: "see the settings of", api.OpAlterConfigs: "alter the settings of",
	api.OpClusterAction: "act for",
}

// refusals say which code a type of resource has, and what it is called.
var refusals = map[api.ResourceType]struct {
	code api.Code
	noun string
}{
	api.ResourceTopic:           {api.CodeTopicNotAuthorized, "topic"},
	api.ResourceGroup:           {api.CodeGroupNotAuthorized, "group"},
	api.ResourceCluster:         {api.CodeClusterNotAuthorized, "the cluster"},
	api.ResourceTransactionalID: {api.CodeTransactionalIDNotAuthorized, "transactional ID"},
}

// check is an error unless the caller may do it.
func (g *guard) check(op api.Operation, t api.ResourceType, name string) error {
	if g.may(op, t, name) {
		return nil
	}
	return g.refuse(op, t, name)
}

func (g *guard) refuse(op api.Operation, t api.ResourceType, name string) *api.Error {
	g.refused(g.who, op, t, name)
	r := refusals[t]
	if t == api.ResourceCluster {
		return api.Errorf(r.code, "%s may not %s %s", g.who.Principal, verbs[op], r.noun)
	}
	return api.Errorf(r.code, "%s may not %s %s %q", g.who.Principal, verbs[op], r.noun, name)
}

func (g *guard) topic(op api.Operation, name string) error {
	return g.check(op, api.ResourceTopic, name)
}
func (g *guard) group(op api.Operation, name string) error {
	return g.check(op, api.ResourceGroup, name)
}
func (g *guard) transactions(op api.Operation, id string) error {
	return g.check(op, api.ResourceTransactionalID, id)
}
func (g *guard) cluster(op api.Operation) error {
	return g.check(op, api.ResourceCluster, api.ClusterName)
}

// checked returns err, or runs f if err is nil.
func checked[T any](err error, f func() (T, error)) (T, error) {
	if err != nil {
		var none T
		return none, err
	}
	return f()
}

// appends: a batch of a transaction needs the right to its transactional ID, too.
func (g *guard) appends(req *api.AppendRequest) error {
	if req.TransactionalID != "" {
		if err := g.transactions(api.OpWrite, req.TransactionalID); err != nil {
			return err
		}
	}
	return g.topic(api.OpWrite, req.Topic)
}

func (g *guard) Append(ctx context.Context, req api.AppendRequest) (api.AppendResult, error) {
	return checked(g.appends(&req), func() (api.AppendResult, error) { return g.next.Append(ctx, req) })
}

func (g *guard) AppendAsync(ctx context.Context, req api.AppendRequest, done func(api.AppendResult, error)) {
	if err := g.appends(&req); err != nil {
		go done(api.AppendResult{}, err)
		return
	}
	g.next.AppendAsync(ctx, req, done)
}

func (g *guard) ListOffset(ctx context.Context, tp api.TopicPartition, pos api.Position) (api.ListedOffset, error) {
	return checked(g.topic(api.OpDescribe, tp.Topic),
		func() (api.ListedOffset, error) { return g.next.ListOffset(ctx, tp, pos) })
}

func (g *guard) AppendAnywhere(ctx context.Context, req api.AppendRequest) (api.AppendResult, error) {
	return checked(g.appends(&req), func() (api.AppendResult, error) { return g.next.AppendAnywhere(ctx, req) })
}

func (g *guard) ListOffsetAnywhere(
	ctx context.Context, tp api.TopicPartition, pos api.Position,
) (api.ListedOffset, error) {
	return checked(g.topic(api.OpDescribe, tp.Topic),
		func() (api.ListedOffset, error) { return g.next.ListOffsetAnywhere(ctx, tp, pos) })
}

// History leaves out what the caller may not describe. Who writes is for those who may know of all clients.
func (g *guard) History(ctx context.Context, req api.HistoryRequest) ([]api.Series, error) {
	if req.Type == api.ResourceCluster || req.Type == api.ResourceUser {
		return checked(g.cluster(api.OpDescribe), func() ([]api.Series, error) { return g.next.History(ctx, req) })
	}
	list, err := g.next.History(ctx, req)
	return slices.DeleteFunc(list, func(s api.Series) bool {
		return !g.may(api.OpDescribe, req.Type, s.Name) || s.Topic != "" && !g.may(api.OpDescribe, api.ResourceTopic, s.Topic)
	}), err
}

// Diagnose is for administrators: the log names topics, groups and clients.
func (g *guard) Diagnose(ctx context.Context, req api.DiagnoseRequest) ([]api.DiagnosticFile, error) {
	return checked(g.cluster(api.OpAlter), func() ([]api.DiagnosticFile, error) { return g.next.Diagnose(ctx, req) })
}

func (g *guard) DeleteRecords(ctx context.Context, tp api.TopicPartition, before record.Offset) (record.Offset, error) {
	return checked(g.topic(api.OpDelete, tp.Topic),
		func() (record.Offset, error) { return g.next.DeleteRecords(ctx, tp, before) })
}

// InitProducer is for whoever may write to any topic (KIP-679), or has IdempotentWrite on the cluster.
func (g *guard) InitProducer(ctx context.Context) (api.ProducerID, error) {
	if !g.may(api.OpIdempotentWrite, api.ResourceCluster, api.ClusterName) &&
		!g.rules().AllowsSome(g.who.Principal, g.who.Host, api.OpWrite, api.ResourceTopic) {
		g.refused(g.who, api.OpIdempotentWrite, api.ResourceCluster, api.ClusterName)
		return api.ProducerID{}, api.Errorf(api.CodeClusterNotAuthorized, "%s may not write to any topic", g.who.Principal)
	}
	return g.next.InitProducer(ctx)
}

func (g *guard) FindCoordinator(ctx context.Context, group string) (api.Endpoint, error) {
	return checked(g.group(api.OpDescribe, group),
		func() (api.Endpoint, error) { return g.next.FindCoordinator(ctx, group) })
}

func (g *guard) Heartbeat(ctx context.Context, m api.MemberRef) error {
	if err := g.group(api.OpRead, m.Group); err != nil {
		return err
	}
	return g.next.Heartbeat(ctx, m)
}

// CheckMember is a part of reading offsets.
func (g *guard) CheckMember(ctx context.Context, m api.MemberRef) error {
	if err := g.group(api.OpDescribe, m.Group); err != nil {
		return err
	}
	return g.next.CheckMember(ctx, m)
}

func (g *guard) LeaveGroup(ctx context.Context, m api.MemberRef) error {
	if err := g.group(api.OpRead, m.Group); err != nil {
		return err
	}
	return g.next.LeaveGroup(ctx, m)
}

// CommitOffsets names the partition that is in the way, so that others can be committed without it.
func (g *guard) CommitOffsets(ctx context.Context, m api.MemberRef, offsets []api.OffsetCommit) error {
	if err := g.commits(m.Group, offsets); err != nil {
		return err
	}
	return g.next.CommitOffsets(ctx, m, offsets)
}

func (g *guard) commits(group string, offsets []api.OffsetCommit) error {
	if err := g.group(api.OpRead, group); err != nil {
		return err
	}
	for i := range offsets {
		if g.may(api.OpRead, api.ResourceTopic, offsets[i].Topic) {
			continue
		}
		err := g.refuse(api.OpRead, api.ResourceTopic, offsets[i].Topic)
		err.TP = &offsets[i].TopicPartition
		return err
	}
	return nil
}

// FetchOffsets leaves out topics that the caller may not see, if it asks for all topics. Topics that it names come with
// an error instead.
func (g *guard) FetchOffsets(ctx context.Context, group string, tps []api.TopicPartition) ([]api.OffsetCommit, error) {
	if err := g.group(api.OpDescribe, group); err != nil {
		return nil, err
	}
	commits, err := g.next.FetchOffsets(ctx, group, tps)
	if tps == nil {
		return slices.DeleteFunc(commits,
			func(c api.OffsetCommit) bool { return !g.may(api.OpDescribe, api.ResourceTopic, c.Topic) }), err
	}
	for i := range commits {
		if err := g.topic(api.OpDescribe, commits[i].Topic); err != nil {
			commits[i] = api.OffsetCommit{TopicPartition: commits[i].TopicPartition, Offset: -1, LeaderEpoch: -1, Err: err}
		}
	}
	return commits, err
}

// creates: whoever may create on the cluster may create any topic.
func (g *guard) creates(topic string) error {
	if g.may(api.OpCreate, api.ResourceCluster, api.ClusterName) {
		return nil
	}
	return g.topic(api.OpCreate, topic)
}

// sets: the broker writes to a dead-letter topic for whoever rejects messages, so who names one must be allowed to
// write to it, and to read where the messages come from. Brokers reach what their clients may not, so who has them send
// messages to a URL must be allowed to alter the cluster.
func (g *guard) sets(err error, settings map[string]string, readsSource func() error) error {
	for _, key := range []string{"queue.dead.letter.topic", "errors.deadletterqueue.topic.name"} {
		if topic := settings[key]; err == nil && topic != "" {
			if err = g.topic(api.OpWrite, topic); err == nil {
				err = readsSource()
			}
		}
	}
	if err == nil && settings[api.PushEndpoint] != "" {
		err = g.cluster(api.OpAlter)
	}
	return err
}

func (g *guard) CreateTopic(ctx context.Context, req api.CreateTopicRequest) (api.TopicDescription, error) {
	err := g.sets(g.creates(req.Name), req.Settings, func() error { return g.topic(api.OpRead, req.Name) })
	return checked(err, func() (api.TopicDescription, error) { return g.next.CreateTopic(ctx, req) })
}

func (g *guard) DeleteTopic(ctx context.Context, req api.DeleteTopicRequest) error {
	if err := g.topic(api.OpDelete, req.Name); err != nil {
		return err
	}
	return g.next.DeleteTopic(ctx, req)
}

func (g *guard) AlterTopic(ctx context.Context, req api.AlterTopicRequest) (api.TopicDescription, error) {
	err := g.sets(g.topic(api.OpAlterConfigs, req.Name), req.Set, func() error { return g.topic(api.OpRead, req.Name) })
	return checked(err, func() (api.TopicDescription, error) { return g.next.AlterTopic(ctx, req) })
}

func (g *guard) CreatePartitions(ctx context.Context, req api.CreatePartitionsRequest) (api.TopicDescription, error) {
	return checked(g.topic(api.OpAlter, req.Name),
		func() (api.TopicDescription, error) { return g.next.CreatePartitions(ctx, req) })
}

// DescribeTopic tells the settings only to those who may see them.
func (g *guard) DescribeTopic(ctx context.Context, name string) (api.TopicDescription, error) {
	d, err := checked(g.topic(api.OpDescribe, name),
		func() (api.TopicDescription, error) { return g.next.DescribeTopic(ctx, name) })
	if !g.may(api.OpDescribeConfigs, api.ResourceTopic, name) {
		d.Settings = nil
	}
	return d, err
}

func (g *guard) TopicSettings(ctx context.Context, name string) ([]api.TopicSetting, error) {
	return checked(g.topic(api.OpDescribeConfigs, name),
		func() ([]api.TopicSetting, error) { return g.next.TopicSettings(ctx, name) })
}

func (g *guard) ListTopics(ctx context.Context, internal bool) ([]api.TopicSummary, error) {
	list, err := g.next.ListTopics(ctx, internal)
	return slices.DeleteFunc(list,
		func(t api.TopicSummary) bool { return !g.may(api.OpDescribe, api.ResourceTopic, t.Name) }), err
}

func (g *guard) ListGroups(ctx context.Context) ([]api.GroupSummary, error) {
	return g.groupsShown(g.next.ListGroups(ctx))
}

func (g *guard) ListGroupsHere(ctx context.Context) ([]api.GroupSummary, error) {
	return g.groupsShown(g.next.ListGroupsHere(ctx))
}

// groupsShown shows all groups to those who may describe the cluster.
func (g *guard) groupsShown(list []api.GroupSummary, err error) ([]api.GroupSummary, error) {
	if g.may(api.OpDescribe, api.ResourceCluster, api.ClusterName) {
		return list, err
	}
	return slices.DeleteFunc(list,
		func(s api.GroupSummary) bool { return !g.may(api.OpDescribe, api.ResourceGroup, s.Group) }), err
}

// DescribeGroup leaves out the offsets in topics that the caller may not see.
func (g *guard) DescribeGroup(ctx context.Context, group string) (api.GroupDescription, error) {
	d, err := checked(g.group(api.OpDescribe, group),
		func() (api.GroupDescription, error) { return g.next.DescribeGroup(ctx, group) })
	d.Offsets = slices.DeleteFunc(d.Offsets,
		func(o api.GroupOffset) bool { return !g.may(api.OpDescribe, api.ResourceTopic, o.Topic) })
	return d, err
}

func (g *guard) DeleteGroup(ctx context.Context, group string) error {
	if err := g.group(api.OpDelete, group); err != nil {
		return err
	}
	return g.next.DeleteGroup(ctx, group)
}

// ResetOffsets commits offsets, and so asks for the same as CommitOffsets.
func (g *guard) ResetOffsets(ctx context.Context, req api.ResetOffsetsRequest) ([]api.OffsetReset, error) {
	if err := g.group(api.OpRead, req.Group); err != nil {
		return nil, err
	}
	topics := slices.Clone(req.Topics)
	for _, tp := range req.Partitions {
		topics = append(topics, tp.Topic)
	}
	if len(topics) == 0 {
		commits, err := g.next.FetchOffsets(ctx, req.Group, nil)
		if err != nil {
			return nil, err
		}
		for _, c := range commits {
			topics = append(topics, c.Topic)
		}
		// Topics in which the group commits only now were not checked, and are left alone.
		req.Topics = slices.Compact(slices.Sorted(slices.Values(topics)))
	}
	for _, t := range topics {
		if err := g.topic(api.OpRead, t); err != nil {
			return nil, err
		}
	}
	return g.next.ResetOffsets(ctx, req)
}

func (g *guard) DeleteOffsets(ctx context.Context, group string, tps []api.TopicPartition) ([]error, error) {
	if err := g.group(api.OpDelete, group); err != nil {
		return nil, err
	}
	return each(tps, func(tp api.TopicPartition) error { return g.topic(api.OpRead, tp.Topic) },
		func(some []api.TopicPartition) ([]error, error) { return g.next.DeleteOffsets(ctx, group, some) })
}

// each calls f with the items that check lets pass, and puts the errors of all in their order.
func each[T any](items []T, check func(T) error, f func([]T) ([]error, error)) ([]error, error) {
	errs := make([]error, len(items))
	var passed []T
	var places []int
	for i, item := range items {
		if errs[i] = check(item); errs[i] == nil {
			passed, places = append(passed, item), append(places, i)
		}
	}
	if len(passed) == 0 && len(items) > 0 {
		return errs, nil
	}
	got, err := f(passed)
	for i := range got {
		errs[places[i]] = got[i]
	}
	return errs, err
}

func (g *guard) DescribeQueue(ctx context.Context, queue string) (api.QueueDescription, error) {
	return checked(g.topic(api.OpDescribe, queue),
		func() (api.QueueDescription, error) { return g.next.DescribeQueue(ctx, queue) })
}

func (g *guard) ListQueues(ctx context.Context) ([]api.QueueDescription, error) {
	list, err := g.next.ListQueues(ctx)
	return slices.DeleteFunc(list,
		func(q api.QueueDescription) bool { return !g.may(api.OpDescribe, api.ResourceTopic, q.Name) }), err
}

func (g *guard) SendMessages(ctx context.Context, queue string, messages []api.Message) ([]api.SentMessage, error) {
	return checked(g.topic(api.OpWrite, queue),
		func() ([]api.SentMessage, error) { return g.next.SendMessages(ctx, queue, messages) })
}

// subscriber: a subscription with a name is protected like a consumer group of that name.
func (g *guard) subscriber(op api.Operation, q api.QueueRef) error {
	err := g.topic(api.OpRead, q.Queue)
	if err == nil && q.Subscription != "" {
		err = g.group(op, q.Subscription)
	}
	return err
}

func (g *guard) SettleMessages(ctx context.Context, q api.QueueRef, list []api.Settlement) ([]error, error) {
	return checked(g.subscriber(api.OpRead, q), func() ([]error, error) { return g.next.SettleMessages(ctx, q, list) })
}

func (g *guard) CountMessages(ctx context.Context, q api.QueueRef) (api.QueueCounts, error) {
	return checked(g.topic(api.OpDescribe, q.Queue),
		func() (api.QueueCounts, error) { return g.next.CountMessages(ctx, q) })
}

// PurgeQueue asks for the same as DeleteRecords, and for the subscription if it has a name.
func (g *guard) PurgeQueue(ctx context.Context, q api.QueueRef) error {
	err := g.topic(api.OpDelete, q.Queue)
	if q.Subscription != "" {
		err = g.subscriber(api.OpDelete, q)
	}
	if err != nil {
		return err
	}
	return g.next.PurgeQueue(ctx, q)
}

func (g *guard) ListSubscribers(ctx context.Context, topic string) ([]string, error) {
	names, err := checked(g.topic(api.OpDescribe, topic),
		func() ([]string, error) { return g.next.ListSubscribers(ctx, topic) })
	return slices.DeleteFunc(names, func(name string) bool { return !g.may(api.OpDescribe, api.ResourceGroup, name) }), err
}

func (g *guard) DropSubscription(ctx context.Context, q api.QueueRef) error {
	if err := g.subscriber(api.OpDelete, q); err != nil {
		return err
	}
	return g.next.DropSubscription(ctx, q)
}

// SeekQueue gives out again what was settled, so it is for who receives.
func (g *guard) SeekQueue(ctx context.Context, q api.QueueRef, to api.QueuePosition) error {
	err := g.subscriber(api.OpRead, q)
	if err == nil && to.Like != "" {
		err = g.group(api.OpRead, to.Like)
	}
	if err != nil {
		return err
	}
	return g.next.SeekQueue(ctx, q, to)
}

func (g *guard) DescribeSubscription(ctx context.Context, name string) (api.SubscriptionDescription, error) {
	s, err := checked(g.group(api.OpDescribe, name),
		func() (api.SubscriptionDescription, error) { return g.next.DescribeSubscription(ctx, name) })
	g.hideSecrets(&s)
	return s, err
}

// hideSecrets leaves only the scheme and host of a push endpoint, unless the caller may see the group's settings. Who
// may alter them sees all in any case, since a change of one field writes the others back.
func (g *guard) hideSecrets(s *api.SubscriptionDescription) {
	endpoint := s.Settings[api.PushEndpoint]
	if endpoint == "" || g.may(api.OpDescribeConfigs, api.ResourceGroup, s.Name) ||
		g.may(api.OpAlterConfigs, api.ResourceGroup, s.Name) {
		return
	}
	s.Settings = maps.Clone(s.Settings)
	s.Settings[api.PushEndpoint] = api.EndpointShown(endpoint)
}

func (g *guard) ListSubscriptions(ctx context.Context) ([]api.SubscriptionDescription, error) {
	list, err := g.next.ListSubscriptions(ctx)
	for i := range list {
		g.hideSecrets(&list[i])
	}
	return slices.DeleteFunc(list,
		func(s api.SubscriptionDescription) bool { return !g.may(api.OpDescribe, api.ResourceGroup, s.Name) }), err
}

func (g *guard) SharePositions(ctx context.Context, group string) ([]api.SharePosition, error) {
	list, err := checked(g.group(api.OpDescribe, group),
		func() ([]api.SharePosition, error) { return g.next.SharePositions(ctx, group) })
	return slices.DeleteFunc(list,
		func(p api.SharePosition) bool { return !g.may(api.OpDescribe, api.ResourceTopic, p.Topic) }), err
}

func (g *guard) SeekShareGroup(ctx context.Context, group string, to api.SharePosition) error {
	if err := g.subscriber(api.OpRead, api.QueueRef{Queue: to.Topic, Subscription: group}); err != nil {
		return err
	}
	return g.next.SeekShareGroup(ctx, group, to)
}

// LogDir is for whoever may describe the cluster.
func (g *guard) LogDir(ctx context.Context) (api.LogDir, error) {
	return checked(g.cluster(api.OpDescribe), func() (api.LogDir, error) { return g.next.LogDir(ctx) })
}

func (g *guard) Producers(ctx context.Context, tp api.TopicPartition) ([]api.ProducerState, error) {
	return checked(g.topic(api.OpRead, tp.Topic), func() ([]api.ProducerState, error) { return g.next.Producers(ctx, tp) })
}

// ElectLeaders gives a caller without the permission one error for each partition that it names, or a single one if it
// names none.
func (g *guard) ElectLeaders(ctx context.Context, req api.ElectRequest) []api.ElectResult {
	err := g.cluster(api.OpAlter)
	if err == nil {
		return g.next.ElectLeaders(ctx, req)
	}
	if req.Partitions == nil {
		req.Partitions = []api.TopicPartition{{Partition: -1}}
	}
	var out []api.ElectResult
	for _, tp := range req.Partitions {
		out = append(out, api.ElectResult{TopicPartition: tp, Err: err})
	}
	return out
}

func (g *guard) Reassign(ctx context.Context, req api.ReassignRequest) []error {
	err := g.cluster(api.OpAlter)
	if err == nil {
		return g.next.Reassign(ctx, req)
	}
	return slices.Repeat([]error{err}, len(req.Partitions))
}

func (g *guard) Reassignments(ctx context.Context, tps []api.TopicPartition) ([]api.Reassignment, error) {
	return checked(g.cluster(api.OpDescribe), func() ([]api.Reassignment, error) { return g.next.Reassignments(ctx, tps) })
}

func (g *guard) BrokerSettings(ctx context.Context, id api.BrokerID) ([]api.BrokerSetting, error) {
	return checked(g.cluster(api.OpDescribeConfigs),
		func() ([]api.BrokerSetting, error) { return g.next.BrokerSettings(ctx, id) })
}

func (g *guard) GroupSettings(ctx context.Context, group string) ([]api.BrokerSetting, error) {
	return checked(g.group(api.OpDescribeConfigs, group),
		func() ([]api.BrokerSetting, error) { return g.next.GroupSettings(ctx, group) })
}

func (g *guard) GroupsWithSettings(ctx context.Context) ([]string, error) {
	return checked(g.cluster(api.OpDescribeConfigs), func() ([]string, error) { return g.next.GroupsWithSettings(ctx) })
}

func (g *guard) AlterGroup(ctx context.Context, req api.AlterGroupRequest) error {
	err := g.sets(g.group(api.OpAlterConfigs, req.Group), req.Set, func() error { return g.readsAsGroup(ctx, &req) })
	if err == nil {
		err = g.subscribes(ctx, &req)
	}
	if err != nil {
		return err
	}
	return g.next.AlterGroup(ctx, req)
}

// subscription describes the group of a request, which may be no subscription. This broker's metadata may lag, and the
// group may change. So from now on the request holds only while the group has the topic that is described.
func (g *guard) subscription(ctx context.Context, req *api.AlterGroupRequest) (api.SubscriptionDescription, error) {
	s, err := g.next.DescribeSubscription(ctx, req.Group)
	if err != nil && api.CodeOf(err) != api.CodeUnknownGroup {
		return s, err
	}
	topic := s.Settings[api.SubscriptionTopic]
	req.IfTopic = &topic
	return s, nil
}

// subscribes checks that the caller may read a topic that the request gives to a group. The group may have a push
// endpoint or a dead-letter topic already, and brokers then send the messages of the new topic there.
func (g *guard) subscribes(ctx context.Context, req *api.AlterGroupRequest) error {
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

// readsAsGroup checks that the caller may read with a group. Of a subscription, the caller must also be allowed to read
// the topic: the one that it has, and the one that the request names.
func (g *guard) readsAsGroup(ctx context.Context, req *api.AlterGroupRequest) error {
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

func (g *guard) AlterBroker(ctx context.Context, req api.AlterBrokerRequest) error {
	if err := g.cluster(api.OpAlterConfigs); err != nil {
		return err
	}
	return g.next.AlterBroker(ctx, req)
}

// AutoCreateTopics is no secret: CreateTopic checks who may.
func (g *guard) AutoCreateTopics() bool { return g.next.AutoCreateTopics() }

func (g *guard) ListClients(ctx context.Context) (api.ClientList, error) {
	return checked(g.cluster(api.OpDescribe), func() (api.ClientList, error) { return g.next.ListClients(ctx) })
}

// Metadata tells everybody where brokers are, and of topics only what the caller may see. Those that it names and may
// not see are Denied.
func (g *guard) Metadata(topics []string) api.Metadata {
	m := g.next.Metadata(topics)
	hidden := func(t api.TopicMetadata) bool { return !g.may(api.OpDescribe, api.ResourceTopic, t.Name) }
	if !slices.ContainsFunc(m.Topics, hidden) {
		return m
	}
	m.Topics = slices.Clone(m.Topics)
	if topics == nil {
		m.Topics = slices.DeleteFunc(m.Topics, hidden)
		return m
	}
	for i, t := range m.Topics {
		if hidden(t) {
			g.refused(g.who, api.OpDescribe, api.ResourceTopic, t.Name)
			m.Topics[i] = api.TopicMetadata{Name: t.Name, Denied: true}
		}
	}
	return m
}

// MetadataChanged tells nothing but that something has changed.
func (g *guard) MetadataChanged() <-chan struct{} { return g.next.MetadataChanged() }

// SyncMetadata tells nothing.
func (g *guard) SyncMetadata(ctx context.Context) bool { return g.next.SyncMetadata(ctx) }

// AwaitCurrent tells nothing.
func (g *guard) AwaitCurrent(ctx context.Context) error { return g.next.AwaitCurrent(ctx) }

func (g *guard) TopicName(id [16]byte) (name string, ok bool) {
	if name, ok = g.next.TopicName(id); !ok || !g.may(api.OpDescribe, api.ResourceTopic, name) {
		return "", false
	}
	return name, true
}

func (g *guard) Quorum(ctx context.Context) (api.Quorum, error) {
	return checked(g.cluster(api.OpDescribe), func() (api.Quorum, error) { return g.next.Quorum(ctx) })
}

func (g *guard) MayAlterCluster(ctx context.Context) error {
	if err := g.cluster(api.OpAlter); err != nil {
		return err
	}
	return g.next.MayAlterCluster(ctx)
}

func (g *guard) Status(ctx context.Context) (api.ClusterStatus, error) {
	return checked(g.cluster(api.OpDescribe), func() (api.ClusterStatus, error) { return g.next.Status(ctx) })
}

func (g *guard) Decommission(ctx context.Context, id api.BrokerID, dryRun bool) (int, error) {
	return checked(g.cluster(api.OpAlter), func() (int, error) { return g.next.Decommission(ctx, id, dryRun) })
}

func (g *guard) Recommission(ctx context.Context, id api.BrokerID) error {
	if err := g.cluster(api.OpAlter); err != nil {
		return err
	}
	return g.next.Recommission(ctx, id)
}

func (g *guard) Rebalance(ctx context.Context, dryRun bool) (api.RebalancePlan, error) {
	return checked(g.cluster(api.OpAlter), func() (api.RebalancePlan, error) { return g.next.Rebalance(ctx, dryRun) })
}

func (g *guard) DescribeUsers(ctx context.Context, names []string) ([]api.User, error) {
	return checked(g.cluster(api.OpDescribe), func() ([]api.User, error) { return g.next.DescribeUsers(ctx, names) })
}

func (g *guard) AlterUser(ctx context.Context, req api.AlterUserRequest) error {
	if err := g.cluster(api.OpAlter); err != nil {
		return err
	}
	return g.next.AlterUser(ctx, req)
}

func (g *guard) DescribeACLs(ctx context.Context, f api.ACLFilter) ([]api.ACL, error) {
	return checked(g.cluster(api.OpDescribe), func() ([]api.ACL, error) { return g.next.DescribeACLs(ctx, f) })
}

func (g *guard) CreateACLs(ctx context.Context, acls []api.ACL) []error {
	if err := g.cluster(api.OpAlter); err != nil {
		return slices.Repeat([]error{err}, len(acls))
	}
	return g.next.CreateACLs(ctx, acls)
}

func (g *guard) DeleteACLs(ctx context.Context, filters []api.ACLFilter) ([][]api.ACL, error) {
	return checked(g.cluster(api.OpAlter), func() ([][]api.ACL, error) { return g.next.DeleteACLs(ctx, filters) })
}

func (g *guard) DescribeQuotas(ctx context.Context, f api.QuotaFilter) ([]api.Quota, error) {
	return checked(g.cluster(api.OpDescribeConfigs), func() ([]api.Quota, error) { return g.next.DescribeQuotas(ctx, f) })
}

func (g *guard) AlterQuotas(ctx context.Context, changes []api.QuotaChange, validateOnly bool) []error {
	if err := g.cluster(api.OpAlterConfigs); err != nil {
		return slices.Repeat([]error{err}, len(changes))
	}
	return g.next.AlterQuotas(ctx, changes, validateOnly)
}

// Throttled tells the caller about himself.
func (g *guard) Throttled(u api.Usage) time.Duration { return g.next.Throttled(u) }

// Busy tells nothing.
func (g *guard) Busy() func() { return g.next.Busy() }

// AuthorizedOperations are what the other methods let pass. Those on the cluster are told only to callers who may
// describe it.
func (g *guard) AuthorizedOperations(t api.ResourceType, name string) api.Operations {
	if t == api.ResourceCluster && !g.may(api.OpDescribe, t, name) {
		return 0
	}
	return Operations(t, func(op api.Operation) bool { return g.may(op, t, name) })
}
