package metrics

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Observe counts what the callers of one front end ask for, by operation and by the code of errors. An operation's name
// is the method's.
func (s *Set) Observe(access api.Access, listener string) api.Access {
	return func(c api.Caller) api.Broker {
		next := access(c)
		c.Listener, c.ClientID = "", c.ClientID[:min(len(c.ClientID), clientIDMax)]
		return &observed{next: next, set: s, listener: listener, caller: c}
	}
}

// observed counts. It names every method of api.Broker, so that a new one cannot pass by unnoticed. Methods that cannot
// fail are not counted: they only look at what this broker has in memory.
type observed struct {
	next     api.Broker
	set      *Set
	listener string
	caller   api.Caller // as writers know it
}

// saw counts one operation and returns its error.
func (o *observed) saw(operation string, err error) error {
	o.set.operations.WithLabelValues(o.listener, operation).Inc()
	o.failed(operation, err)
	return err
}

func (o *observed) failed(operation string, err error) {
	if err == nil {
		return
	}
	code := api.CodeOf(err)
	o.set.errors.WithLabelValues(o.listener, operation, code.String()).Inc()
	if !ordinary(code) {
		o.set.refusals.Add(1)
	}
}

// ordinary are the errors by which clients find their way: they come also when nothing is wrong.
func ordinary(c api.Code) bool {
	switch c {
	case api.CodeNotLeader, api.CodeNotCoordinator, api.CodeRebalanceInProgress, api.CodeMemberIDRequired:
		return true
	}
	return false
}

// appended counts an append of so many bytes.
func (o *observed) appended(operation, topic string, bytes int, err error) error {
	if err == nil {
		o.set.writers.wrote(o.caller, topic, bytes)
	}
	return o.saw(operation, err)
}

func (o *observed) Append(ctx context.Context, req api.AppendRequest) (api.AppendResult, error) {
	res, err := o.next.Append(ctx, req)
	return res, o.appended("Append", req.Topic, len(req.Batch), err)
}

func (o *observed) AppendAsync(ctx context.Context, req api.AppendRequest, done func(api.AppendResult, error)) {
	topic, bytes := req.Topic, len(req.Batch)
	o.next.AppendAsync(ctx, req, func(res api.AppendResult, err error) {
		done(res, o.appended("Append", topic, bytes, err))
	})
}

// Fetch counts one operation, and the errors of all partitions.
func (o *observed) Fetch(ctx context.Context, req api.FetchRequest) ([]api.FetchResult, error) {
	results, err := o.next.Fetch(ctx, req)
	for _, r := range results {
		o.failed("Fetch", r.Err)
	}
	return results, o.saw("Fetch", err)
}

func (o *observed) ListOffset(ctx context.Context, tp api.TopicPartition, pos api.Position) (api.ListedOffset, error) {
	res, err := o.next.ListOffset(ctx, tp, pos)
	return res, o.saw("ListOffset", err)
}

func (o *observed) AppendAnywhere(ctx context.Context, req api.AppendRequest) (api.AppendResult, error) {
	res, err := o.next.AppendAnywhere(ctx, req)
	return res, o.appended("AppendAnywhere", req.Topic, len(req.Batch), err)
}

func (o *observed) FetchAnywhere(ctx context.Context, req api.FetchAnywhereRequest) (api.FetchResult, error) {
	res, err := o.next.FetchAnywhere(ctx, req)
	return res, o.saw("FetchAnywhere", err)
}

func (o *observed) ListOffsetAnywhere(
	ctx context.Context, tp api.TopicPartition, pos api.Position,
) (api.ListedOffset, error) {
	res, err := o.next.ListOffsetAnywhere(ctx, tp, pos)
	return res, o.saw("ListOffsetAnywhere", err)
}

func (o *observed) History(ctx context.Context, req api.HistoryRequest) ([]api.Series, error) {
	res, err := o.next.History(ctx, req)
	return res, o.saw("History", err)
}

func (o *observed) Diagnose(ctx context.Context, req api.DiagnoseRequest) ([]api.DiagnosticFile, error) {
	res, err := o.next.Diagnose(ctx, req)
	return res, o.saw("Diagnose", err)
}

func (o *observed) DeleteRecords(
	ctx context.Context, tp api.TopicPartition, before record.Offset,
) (record.Offset, error) {
	res, err := o.next.DeleteRecords(ctx, tp, before)
	return res, o.saw("DeleteRecords", err)
}

func (o *observed) InitProducer(ctx context.Context) (api.ProducerID, error) {
	res, err := o.next.InitProducer(ctx)
	return res, o.saw("InitProducer", err)
}

func (o *observed) FindCoordinator(ctx context.Context, group string) (api.Endpoint, error) {
	res, err := o.next.FindCoordinator(ctx, group)
	return res, o.saw("FindCoordinator", err)
}

func (o *observed) DescribeQueue(ctx context.Context, queue string) (api.QueueDescription, error) {
	res, err := o.next.DescribeQueue(ctx, queue)
	return res, o.saw("DescribeQueue", err)
}

func (o *observed) ListQueues(ctx context.Context) ([]api.QueueDescription, error) {
	res, err := o.next.ListQueues(ctx)
	return res, o.saw("ListQueues", err)
}

func (o *observed) SendMessages(ctx context.Context, queue string, messages []api.Message) ([]api.SentMessage, error) {
	res, err := o.next.SendMessages(ctx, queue, messages)
	bytes := 0
	for i := range res {
		o.failed("SendMessages", res[i].Err)
		if res[i].Err == nil {
			bytes += len(messages[i].Key) + len(messages[i].Value)
		}
	}
	return res, o.appended("SendMessages", queue, bytes, err)
}

func (o *observed) ReceiveMessages(ctx context.Context, req api.ReceiveRequest) ([]api.Delivery, error) {
	res, err := o.next.ReceiveMessages(ctx, req)
	return res, o.saw("ReceiveMessages", err)
}

func (o *observed) SettleMessages(ctx context.Context, q api.QueueRef, list []api.Settlement) ([]error, error) {
	res, err := o.next.SettleMessages(ctx, q, list)
	for _, e := range res {
		o.failed("SettleMessages", e)
	}
	return res, o.saw("SettleMessages", err)
}

func (o *observed) CountMessages(ctx context.Context, q api.QueueRef) (api.QueueCounts, error) {
	res, err := o.next.CountMessages(ctx, q)
	return res, o.saw("CountMessages", err)
}

func (o *observed) BrowseMessages(ctx context.Context, req api.BrowseRequest) ([]api.Delivery, error) {
	res, err := o.next.BrowseMessages(ctx, req)
	return res, o.saw("BrowseMessages", err)
}

func (o *observed) PurgeQueue(ctx context.Context, q api.QueueRef) error {
	return o.saw("PurgeQueue", o.next.PurgeQueue(ctx, q))
}

func (o *observed) ListSubscribers(ctx context.Context, topic string) ([]string, error) {
	res, err := o.next.ListSubscribers(ctx, topic)
	return res, o.saw("ListSubscribers", err)
}

func (o *observed) DropSubscription(ctx context.Context, q api.QueueRef) error {
	return o.saw("DropSubscription", o.next.DropSubscription(ctx, q))
}

func (o *observed) SeekQueue(ctx context.Context, q api.QueueRef, to api.QueuePosition) error {
	return o.saw("SeekQueue", o.next.SeekQueue(ctx, q, to))
}

func (o *observed) DescribeSubscription(ctx context.Context, name string) (api.SubscriptionDescription, error) {
	res, err := o.next.DescribeSubscription(ctx, name)
	return res, o.saw("DescribeSubscription", err)
}

func (o *observed) ListSubscriptions(ctx context.Context) ([]api.SubscriptionDescription, error) {
	res, err := o.next.ListSubscriptions(ctx)
	return res, o.saw("ListSubscriptions", err)
}

func (o *observed) ReceiveShared(ctx context.Context, req api.SharedRequest) (api.SharedMessages, error) {
	res, err := o.next.ReceiveShared(ctx, req)
	for i := range res.Partitions {
		o.failed("ReceiveShared", res.Partitions[i].Err)
	}
	return res, o.saw("ReceiveShared", err)
}

func (o *observed) SharePositions(ctx context.Context, group string) ([]api.SharePosition, error) {
	res, err := o.next.SharePositions(ctx, group)
	return res, o.saw("SharePositions", err)
}

func (o *observed) SeekShareGroup(ctx context.Context, group string, to api.SharePosition) error {
	return o.saw("SeekShareGroup", o.next.SeekShareGroup(ctx, group, to))
}

func (o *observed) JoinGroup(ctx context.Context, req api.JoinRequest) (api.JoinResult, error) {
	res, err := o.next.JoinGroup(ctx, req)
	return res, o.saw("JoinGroup", err)
}

func (o *observed) SyncGroup(ctx context.Context, req api.SyncRequest) (api.SyncResult, error) {
	res, err := o.next.SyncGroup(ctx, req)
	return res, o.saw("SyncGroup", err)
}

func (o *observed) JoinAndSync(ctx context.Context, req api.NativeJoinRequest) (api.NativeJoinResult, error) {
	res, err := o.next.JoinAndSync(ctx, req)
	return res, o.saw("JoinAndSync", err)
}

func (o *observed) Heartbeat(ctx context.Context, m api.MemberRef) error {
	return o.saw("Heartbeat", o.next.Heartbeat(ctx, m))
}

func (o *observed) ConsumerHeartbeat(ctx context.Context, req api.ConsumerHeartbeat) (api.ConsumerPlace, error) {
	res, err := o.next.ConsumerHeartbeat(ctx, req)
	return res, o.saw("ConsumerHeartbeat", err)
}

func (o *observed) CheckMember(ctx context.Context, m api.MemberRef) error {
	return o.saw("CheckMember", o.next.CheckMember(ctx, m))
}

func (o *observed) LeaveGroup(ctx context.Context, m api.MemberRef) error {
	return o.saw("LeaveGroup", o.next.LeaveGroup(ctx, m))
}

func (o *observed) CommitOffsets(ctx context.Context, m api.MemberRef, offsets []api.OffsetCommit) error {
	return o.saw("CommitOffsets", o.next.CommitOffsets(ctx, m, offsets))
}

func (o *observed) FetchOffsets(
	ctx context.Context, group string, tps []api.TopicPartition,
) ([]api.OffsetCommit, error) {
	res, err := o.next.FetchOffsets(ctx, group, tps)
	return res, o.saw("FetchOffsets", err)
}

func (o *observed) CreateTopic(ctx context.Context, req api.CreateTopicRequest) (api.TopicDescription, error) {
	res, err := o.next.CreateTopic(ctx, req)
	return res, o.saw("CreateTopic", err)
}

func (o *observed) DeleteTopic(ctx context.Context, req api.DeleteTopicRequest) error {
	return o.saw("DeleteTopic", o.next.DeleteTopic(ctx, req))
}

func (o *observed) AlterTopic(ctx context.Context, req api.AlterTopicRequest) (api.TopicDescription, error) {
	res, err := o.next.AlterTopic(ctx, req)
	return res, o.saw("AlterTopic", err)
}

func (o *observed) CreatePartitions(
	ctx context.Context, req api.CreatePartitionsRequest,
) (api.TopicDescription, error) {
	res, err := o.next.CreatePartitions(ctx, req)
	return res, o.saw("CreatePartitions", err)
}

func (o *observed) DescribeTopic(ctx context.Context, name string) (api.TopicDescription, error) {
	res, err := o.next.DescribeTopic(ctx, name)
	return res, o.saw("DescribeTopic", err)
}

func (o *observed) ListTopics(ctx context.Context, internal bool) ([]api.TopicSummary, error) {
	res, err := o.next.ListTopics(ctx, internal)
	return res, o.saw("ListTopics", err)
}

func (o *observed) ListGroups(ctx context.Context) ([]api.GroupSummary, error) {
	res, err := o.next.ListGroups(ctx)
	return res, o.saw("ListGroups", err)
}

func (o *observed) ListGroupsHere(ctx context.Context) ([]api.GroupSummary, error) {
	res, err := o.next.ListGroupsHere(ctx)
	return res, o.saw("ListGroupsHere", err)
}

func (o *observed) DescribeGroup(ctx context.Context, group string) (api.GroupDescription, error) {
	res, err := o.next.DescribeGroup(ctx, group)
	return res, o.saw("DescribeGroup", err)
}

func (o *observed) DeleteGroup(ctx context.Context, group string) error {
	return o.saw("DeleteGroup", o.next.DeleteGroup(ctx, group))
}

func (o *observed) ResetOffsets(ctx context.Context, req api.ResetOffsetsRequest) ([]api.OffsetReset, error) {
	res, err := o.next.ResetOffsets(ctx, req)
	return res, o.saw("ResetOffsets", err)
}

func (o *observed) DeleteOffsets(ctx context.Context, group string, tps []api.TopicPartition) ([]error, error) {
	errs, err := o.next.DeleteOffsets(ctx, group, tps)
	return errs, o.saw("DeleteOffsets", err)
}

func (o *observed) Quorum(ctx context.Context) (api.Quorum, error) {
	res, err := o.next.Quorum(ctx)
	return res, o.saw("Quorum", err)
}

func (o *observed) MayAlterCluster(ctx context.Context) error {
	return o.saw("MayAlterCluster", o.next.MayAlterCluster(ctx))
}

func (o *observed) Status(ctx context.Context) (api.ClusterStatus, error) {
	res, err := o.next.Status(ctx)
	return res, o.saw("Status", err)
}

func (o *observed) Decommission(ctx context.Context, id api.BrokerID, dryRun bool) (int, error) {
	res, err := o.next.Decommission(ctx, id, dryRun)
	return res, o.saw("Decommission", err)
}

func (o *observed) Recommission(ctx context.Context, id api.BrokerID) error {
	return o.saw("Recommission", o.next.Recommission(ctx, id))
}

func (o *observed) Rebalance(ctx context.Context, dryRun bool) (api.RebalancePlan, error) {
	res, err := o.next.Rebalance(ctx, dryRun)
	return res, o.saw("Rebalance", err)
}

func (o *observed) Reassign(ctx context.Context, req api.ReassignRequest) []error {
	errs := o.next.Reassign(ctx, req)
	for _, err := range errs {
		o.failed("Reassign", err)
	}
	_ = o.saw("Reassign", nil)
	return errs
}

func (o *observed) Reassignments(ctx context.Context, tps []api.TopicPartition) ([]api.Reassignment, error) {
	res, err := o.next.Reassignments(ctx, tps)
	return res, o.saw("Reassignments", err)
}

func (o *observed) LogDir(ctx context.Context) (api.LogDir, error) {
	res, err := o.next.LogDir(ctx)
	return res, o.saw("LogDir", err)
}

func (o *observed) Producers(ctx context.Context, tp api.TopicPartition) ([]api.ProducerState, error) {
	res, err := o.next.Producers(ctx, tp)
	return res, o.saw("Producers", err)
}

func (o *observed) ElectLeaders(ctx context.Context, req api.ElectRequest) []api.ElectResult {
	results := o.next.ElectLeaders(ctx, req)
	for _, r := range results {
		o.failed("ElectLeaders", r.Err)
	}
	_ = o.saw("ElectLeaders", nil)
	return results
}

func (o *observed) BrokerSettings(ctx context.Context, id api.BrokerID) ([]api.BrokerSetting, error) {
	res, err := o.next.BrokerSettings(ctx, id)
	return res, o.saw("BrokerSettings", err)
}

func (o *observed) AlterBroker(ctx context.Context, req api.AlterBrokerRequest) error {
	return o.saw("AlterBroker", o.next.AlterBroker(ctx, req))
}

func (o *observed) ListClients(ctx context.Context) (api.ClientList, error) {
	res, err := o.next.ListClients(ctx)
	return res, o.saw("ListClients", err)
}

func (o *observed) FindTransactionCoordinator(ctx context.Context, transactionalID string) (api.Endpoint, error) {
	res, err := o.next.FindTransactionCoordinator(ctx, transactionalID)
	return res, o.saw("FindTransactionCoordinator", err)
}

func (o *observed) InitTransactions(ctx context.Context, req api.InitTransactionsRequest) (api.ProducerID, error) {
	res, err := o.next.InitTransactions(ctx, req)
	return res, o.saw("InitTransactions", err)
}

func (o *observed) AddPartitions(ctx context.Context, ref api.TransactionRef, tps []api.TopicPartition) error {
	return o.saw("AddPartitions", o.next.AddPartitions(ctx, ref, tps))
}

func (o *observed) AddGroup(ctx context.Context, ref api.TransactionRef, group string) error {
	return o.saw("AddGroup", o.next.AddGroup(ctx, ref, group))
}

func (o *observed) CommitTransactionOffsets(ctx context.Context, req api.TransactionOffsetsRequest) error {
	return o.saw("CommitTransactionOffsets", o.next.CommitTransactionOffsets(ctx, req))
}

func (o *observed) EndTransaction(ctx context.Context, req api.EndTransactionRequest) (api.ProducerID, error) {
	res, err := o.next.EndTransaction(ctx, req)
	return res, o.saw("EndTransaction", err)
}

func (o *observed) ListTransactions(ctx context.Context) ([]api.TransactionDescription, error) {
	res, err := o.next.ListTransactions(ctx)
	return res, o.saw("ListTransactions", err)
}

func (o *observed) ListTransactionsHere(ctx context.Context) ([]api.TransactionDescription, error) {
	res, err := o.next.ListTransactionsHere(ctx)
	return res, o.saw("ListTransactions", err)
}

func (o *observed) DescribeTransaction(
	ctx context.Context, transactionalID string,
) (api.TransactionDescription, error) {
	res, err := o.next.DescribeTransaction(ctx, transactionalID)
	return res, o.saw("DescribeTransaction", err)
}

func (o *observed) AbortTransaction(ctx context.Context, transactionalID string) error {
	return o.saw("AbortTransaction", o.next.AbortTransaction(ctx, transactionalID))
}

func (o *observed) WriteMarker(ctx context.Context, tp api.TopicPartition, m api.TransactionMarker) error {
	return o.saw("WriteMarker", o.next.WriteMarker(ctx, tp, m))
}

func (o *observed) DescribeUsers(ctx context.Context, names []string) ([]api.User, error) {
	res, err := o.next.DescribeUsers(ctx, names)
	return res, o.saw("DescribeUsers", err)
}

func (o *observed) AlterUser(ctx context.Context, req api.AlterUserRequest) error {
	return o.saw("AlterUser", o.next.AlterUser(ctx, req))
}

func (o *observed) GroupSettings(ctx context.Context, group string) ([]api.BrokerSetting, error) {
	res, err := o.next.GroupSettings(ctx, group)
	return res, o.saw("GroupSettings", err)
}

func (o *observed) GroupsWithSettings(ctx context.Context) ([]string, error) {
	res, err := o.next.GroupsWithSettings(ctx)
	return res, o.saw("GroupsWithSettings", err)
}

func (o *observed) AlterGroup(ctx context.Context, req api.AlterGroupRequest) error {
	return o.saw("AlterGroup", o.next.AlterGroup(ctx, req))
}

func (o *observed) TopicSettings(ctx context.Context, topic string) ([]api.TopicSetting, error) {
	res, err := o.next.TopicSettings(ctx, topic)
	return res, o.saw("TopicSettings", err)
}

func (o *observed) DescribeACLs(ctx context.Context, f api.ACLFilter) ([]api.ACL, error) {
	res, err := o.next.DescribeACLs(ctx, f)
	return res, o.saw("DescribeACLs", err)
}

func (o *observed) CreateACLs(ctx context.Context, acls []api.ACL) []error {
	errs := o.next.CreateACLs(ctx, acls)
	for _, err := range errs {
		o.failed("CreateACLs", err)
	}
	_ = o.saw("CreateACLs", nil)
	return errs
}

func (o *observed) DeleteACLs(ctx context.Context, filters []api.ACLFilter) ([][]api.ACL, error) {
	res, err := o.next.DeleteACLs(ctx, filters)
	return res, o.saw("DeleteACLs", err)
}

func (o *observed) DescribeQuotas(ctx context.Context, f api.QuotaFilter) ([]api.Quota, error) {
	res, err := o.next.DescribeQuotas(ctx, f)
	return res, o.saw("DescribeQuotas", err)
}

func (o *observed) AlterQuotas(ctx context.Context, changes []api.QuotaChange, validateOnly bool) []error {
	errs := o.next.AlterQuotas(ctx, changes, validateOnly)
	for _, err := range errs {
		o.failed("AlterQuotas", err)
	}
	_ = o.saw("AlterQuotas", nil)
	return errs
}

func (o *observed) Throttled(u api.Usage) time.Duration { return o.next.Throttled(u) }

func (o *observed) Busy() func() { return o.next.Busy() }

func (o *observed) AuthorizedOperations(t api.ResourceType, name string) api.Operations {
	return o.next.AuthorizedOperations(t, name)
}

func (o *observed) AutoCreateTopics() bool { return o.next.AutoCreateTopics() }

func (o *observed) Metadata(topics []string) api.Metadata { return o.next.Metadata(topics) }

func (o *observed) MetadataChanged() <-chan struct{} { return o.next.MetadataChanged() }

func (o *observed) SyncMetadata(ctx context.Context) bool { return o.next.SyncMetadata(ctx) }

func (o *observed) AwaitCurrent(ctx context.Context) error { return o.next.AwaitCurrent(ctx) }

func (o *observed) TopicName(id [16]byte) (name string, ok bool) { return o.next.TopicName(id) }
