package ops

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

func (b *chained) Append(ctx context.Context, req api.AppendRequest) (api.AppendResult, error) {
	return call1(ctx, b, Append, api.Broker.Append, req)
}

func (b *chained) AppendAnywhere(ctx context.Context, req api.AppendRequest) (api.AppendResult, error) {
	return call1(ctx, b, AppendAnywhere, api.Broker.AppendAnywhere, req)
}

func (b *chained) Fetch(ctx context.Context, req api.FetchRequest) ([]api.FetchResult, error) {
	return call1(ctx, b, Fetch, api.Broker.Fetch, req)
}

func (b *chained) FetchAnywhere(ctx context.Context, req api.FetchAnywhereRequest) (api.FetchResult, error) {
	return call1(ctx, b, FetchAnywhere, api.Broker.FetchAnywhere, req)
}

func (b *chained) ListOffset(ctx context.Context, tp api.TopicPartition, pos api.Position) (api.ListedOffset, error) {
	return call2(ctx, b, ListOffset, api.Broker.ListOffset, tp, pos)
}

func (b *chained) ListOffsetAnywhere(
	ctx context.Context, tp api.TopicPartition, pos api.Position,
) (api.ListedOffset, error) {
	return call2(ctx, b, ListOffsetAnywhere, api.Broker.ListOffsetAnywhere, tp, pos)
}

func (b *chained) DeleteRecords(
	ctx context.Context, tp api.TopicPartition, before record.Offset,
) (record.Offset, error) {
	return call2(ctx, b, DeleteRecords, api.Broker.DeleteRecords, tp, before)
}

func (b *chained) InitProducer(ctx context.Context) (api.ProducerID, error) {
	return call0(ctx, b, InitProducer, api.Broker.InitProducer)
}

func (b *chained) Producers(ctx context.Context, tp api.TopicPartition) ([]api.ProducerState, error) {
	return call1(ctx, b, Producers, api.Broker.Producers, tp)
}

func (b *chained) CreateTopic(ctx context.Context, req api.CreateTopicRequest) (api.TopicDescription, error) {
	return call1(ctx, b, CreateTopic, api.Broker.CreateTopic, req)
}

func (b *chained) DeleteTopic(ctx context.Context, req api.DeleteTopicRequest) error {
	return do1(ctx, b, DeleteTopic, api.Broker.DeleteTopic, req)
}

func (b *chained) CreatePartitions(ctx context.Context, req api.CreatePartitionsRequest) (api.TopicDescription, error) {
	return call1(ctx, b, CreatePartitions, api.Broker.CreatePartitions, req)
}

func (b *chained) AlterTopic(ctx context.Context, req api.AlterTopicRequest) (api.TopicDescription, error) {
	return call1(ctx, b, AlterTopic, api.Broker.AlterTopic, req)
}

func (b *chained) DescribeTopic(ctx context.Context, name string) (api.TopicDescription, error) {
	return call1(ctx, b, DescribeTopic, api.Broker.DescribeTopic, name)
}

func (b *chained) TopicSettings(ctx context.Context, topic string) ([]api.TopicSetting, error) {
	return call1(ctx, b, TopicSettings, api.Broker.TopicSettings, topic)
}

func (b *chained) ListTopics(ctx context.Context, internal bool) ([]api.TopicSummary, error) {
	return call1(ctx, b, ListTopics, api.Broker.ListTopics, internal)
}

func (b *chained) Metadata(topics []string) api.Metadata {
	return local1(b, Metadata, api.Broker.Metadata, topics)
}

// FoundTopic is the result of TopicName.
type FoundTopic struct {
	Name string
	OK   bool
}

func (b *chained) TopicName(id [16]byte) (name string, ok bool) {
	found := local1(b, TopicName, func(b api.Broker, id [16]byte) (found FoundTopic) {
		found.Name, found.OK = b.TopicName(id)
		return found
	}, id)
	return found.Name, found.OK
}

func (b *chained) SendMessages(ctx context.Context, queue string, messages []api.Message) ([]api.SentMessage, error) {
	return call2(ctx, b, SendMessages, api.Broker.SendMessages, queue, messages)
}

func (b *chained) ReceiveMessages(ctx context.Context, req api.ReceiveRequest) ([]api.Delivery, error) {
	return call1(ctx, b, ReceiveMessages, api.Broker.ReceiveMessages, req)
}

func (b *chained) ReceiveShared(ctx context.Context, req api.SharedRequest) (api.SharedMessages, error) {
	return call1(ctx, b, ReceiveShared, api.Broker.ReceiveShared, req)
}

func (b *chained) BrowseMessages(ctx context.Context, req api.BrowseRequest) ([]api.Delivery, error) {
	return call1(ctx, b, BrowseMessages, api.Broker.BrowseMessages, req)
}

func (b *chained) SettleMessages(ctx context.Context, q api.QueueRef, list []api.Settlement) ([]error, error) {
	return call2(ctx, b, SettleMessages, api.Broker.SettleMessages, q, list)
}

func (b *chained) DescribeQueue(ctx context.Context, queue string) (api.QueueDescription, error) {
	return call1(ctx, b, DescribeQueue, api.Broker.DescribeQueue, queue)
}

func (b *chained) ListQueues(ctx context.Context) ([]api.QueueDescription, error) {
	return call0(ctx, b, ListQueues, api.Broker.ListQueues)
}

func (b *chained) CountMessages(ctx context.Context, q api.QueueRef) (api.QueueCounts, error) {
	return call1(ctx, b, CountMessages, api.Broker.CountMessages, q)
}

func (b *chained) PurgeQueue(ctx context.Context, q api.QueueRef) error {
	return do1(ctx, b, PurgeQueue, api.Broker.PurgeQueue, q)
}

func (b *chained) SeekQueue(ctx context.Context, q api.QueueRef, to api.QueuePosition) error {
	return do2(ctx, b, SeekQueue, api.Broker.SeekQueue, q, to)
}

func (b *chained) ListSubscribers(ctx context.Context, topic string) ([]string, error) {
	return call1(ctx, b, ListSubscribers, api.Broker.ListSubscribers, topic)
}

func (b *chained) DescribeSubscription(ctx context.Context, name string) (api.SubscriptionDescription, error) {
	return call1(ctx, b, DescribeSubscription, api.Broker.DescribeSubscription, name)
}

func (b *chained) ListSubscriptions(ctx context.Context) ([]api.SubscriptionDescription, error) {
	return call0(ctx, b, ListSubscriptions, api.Broker.ListSubscriptions)
}

func (b *chained) DropSubscription(ctx context.Context, q api.QueueRef) error {
	return do1(ctx, b, DropSubscription, api.Broker.DropSubscription, q)
}

func (b *chained) SharePositions(ctx context.Context, group string) ([]api.SharePosition, error) {
	return call1(ctx, b, SharePositions, api.Broker.SharePositions, group)
}

func (b *chained) SeekShareGroup(ctx context.Context, group string, to api.SharePosition) error {
	return do2(ctx, b, SeekShareGroup, api.Broker.SeekShareGroup, group, to)
}

func (b *chained) FindCoordinator(ctx context.Context, group string) (api.Endpoint, error) {
	return call1(ctx, b, FindCoordinator, api.Broker.FindCoordinator, group)
}

func (b *chained) JoinGroup(ctx context.Context, req api.JoinRequest) (api.JoinResult, error) {
	return call1(ctx, b, JoinGroup, api.Broker.JoinGroup, req)
}

func (b *chained) SyncGroup(ctx context.Context, req api.SyncRequest) (api.SyncResult, error) {
	return call1(ctx, b, SyncGroup, api.Broker.SyncGroup, req)
}

func (b *chained) JoinAndSync(ctx context.Context, req api.NativeJoinRequest) (api.NativeJoinResult, error) {
	return call1(ctx, b, JoinAndSync, api.Broker.JoinAndSync, req)
}

func (b *chained) ConsumerHeartbeat(ctx context.Context, req api.ConsumerHeartbeat) (api.ConsumerPlace, error) {
	return call1(ctx, b, ConsumerHeartbeat, api.Broker.ConsumerHeartbeat, req)
}

func (b *chained) Heartbeat(ctx context.Context, m api.MemberRef) error {
	return do1(ctx, b, Heartbeat, api.Broker.Heartbeat, m)
}

func (b *chained) CheckMember(ctx context.Context, m api.MemberRef) error {
	return do1(ctx, b, CheckMember, api.Broker.CheckMember, m)
}

func (b *chained) LeaveGroup(ctx context.Context, m api.MemberRef) error {
	return do1(ctx, b, LeaveGroup, api.Broker.LeaveGroup, m)
}

func (b *chained) CommitOffsets(ctx context.Context, m api.MemberRef, offsets []api.OffsetCommit) error {
	return do2(ctx, b, CommitOffsets, api.Broker.CommitOffsets, m, offsets)
}

func (b *chained) FetchOffsets(
	ctx context.Context, group string, tps []api.TopicPartition,
) ([]api.OffsetCommit, error) {
	return call2(ctx, b, FetchOffsets, api.Broker.FetchOffsets, group, tps)
}

func (b *chained) ListGroups(ctx context.Context) ([]api.GroupSummary, error) {
	return call0(ctx, b, ListGroups, api.Broker.ListGroups)
}

func (b *chained) ListGroupsHere(ctx context.Context) ([]api.GroupSummary, error) {
	return call0(ctx, b, ListGroupsHere, api.Broker.ListGroupsHere)
}

func (b *chained) DescribeGroup(ctx context.Context, group string) (api.GroupDescription, error) {
	return call1(ctx, b, DescribeGroup, api.Broker.DescribeGroup, group)
}

func (b *chained) DeleteGroup(ctx context.Context, group string) error {
	return do1(ctx, b, DeleteGroup, api.Broker.DeleteGroup, group)
}

func (b *chained) ResetOffsets(ctx context.Context, req api.ResetOffsetsRequest) ([]api.OffsetReset, error) {
	return call1(ctx, b, ResetOffsets, api.Broker.ResetOffsets, req)
}

func (b *chained) DeleteOffsets(ctx context.Context, group string, tps []api.TopicPartition) ([]error, error) {
	return call2(ctx, b, DeleteOffsets, api.Broker.DeleteOffsets, group, tps)
}

func (b *chained) GroupSettings(ctx context.Context, group string) ([]api.BrokerSetting, error) {
	return call1(ctx, b, GroupSettings, api.Broker.GroupSettings, group)
}

func (b *chained) GroupsWithSettings(ctx context.Context) ([]string, error) {
	return call0(ctx, b, GroupsWithSettings, api.Broker.GroupsWithSettings)
}

func (b *chained) AlterGroup(ctx context.Context, req api.AlterGroupRequest) error {
	return do1(ctx, b, AlterGroup, api.Broker.AlterGroup, req)
}

func (b *chained) FindTransactionCoordinator(ctx context.Context, id string) (api.Endpoint, error) {
	return call1(ctx, b, FindTransactionCoordinator, api.Broker.FindTransactionCoordinator, id)
}

func (b *chained) InitTransactions(ctx context.Context, req api.InitTransactionsRequest) (api.ProducerID, error) {
	return call1(ctx, b, InitTransactions, api.Broker.InitTransactions, req)
}

func (b *chained) AddPartitions(ctx context.Context, ref api.TransactionRef, tps []api.TopicPartition) error {
	return do2(ctx, b, AddPartitions, api.Broker.AddPartitions, ref, tps)
}

func (b *chained) AddGroup(ctx context.Context, ref api.TransactionRef, group string) error {
	return do2(ctx, b, AddGroup, api.Broker.AddGroup, ref, group)
}

func (b *chained) CommitTransactionOffsets(ctx context.Context, req api.TransactionOffsetsRequest) error {
	return do1(ctx, b, CommitTransactionOffsets, api.Broker.CommitTransactionOffsets, req)
}

func (b *chained) EndTransaction(ctx context.Context, req api.EndTransactionRequest) (api.ProducerID, error) {
	return call1(ctx, b, EndTransaction, api.Broker.EndTransaction, req)
}

func (b *chained) ListTransactions(ctx context.Context) ([]api.TransactionDescription, error) {
	return call0(ctx, b, ListTransactions, api.Broker.ListTransactions)
}

func (b *chained) ListTransactionsHere(ctx context.Context) ([]api.TransactionDescription, error) {
	return call0(ctx, b, ListTransactionsHere, api.Broker.ListTransactionsHere)
}

func (b *chained) DescribeTransaction(ctx context.Context, id string) (api.TransactionDescription, error) {
	return call1(ctx, b, DescribeTransaction, api.Broker.DescribeTransaction, id)
}

func (b *chained) AbortTransaction(ctx context.Context, id string) error {
	return do1(ctx, b, AbortTransaction, api.Broker.AbortTransaction, id)
}

func (b *chained) WriteMarker(ctx context.Context, tp api.TopicPartition, m api.TransactionMarker) error {
	return do2(ctx, b, WriteMarker, api.Broker.WriteMarker, tp, m)
}

func (b *chained) Status(ctx context.Context) (api.ClusterStatus, error) {
	return call0(ctx, b, Status, api.Broker.Status)
}

func (b *chained) Quorum(ctx context.Context) (api.Quorum, error) {
	return call0(ctx, b, Quorum, api.Broker.Quorum)
}

func (b *chained) History(ctx context.Context, req api.HistoryRequest) ([]api.Series, error) {
	return call1(ctx, b, History, api.Broker.History, req)
}

func (b *chained) LogDir(ctx context.Context) (api.LogDir, error) {
	return call0(ctx, b, LogDir, api.Broker.LogDir)
}

func (b *chained) ListClients(ctx context.Context) (api.ClientList, error) {
	return call0(ctx, b, ListClients, api.Broker.ListClients)
}

func (b *chained) Diagnose(ctx context.Context, req api.DiagnoseRequest) ([]api.DiagnosticFile, error) {
	return call1(ctx, b, Diagnose, api.Broker.Diagnose, req)
}

func (b *chained) MayAlterCluster(ctx context.Context) error {
	return do0(ctx, b, MayAlterCluster, api.Broker.MayAlterCluster)
}

func (b *chained) BrokerSettings(ctx context.Context, id api.BrokerID) ([]api.BrokerSetting, error) {
	return call1(ctx, b, BrokerSettings, api.Broker.BrokerSettings, id)
}

func (b *chained) AlterBroker(ctx context.Context, req api.AlterBrokerRequest) error {
	return do1(ctx, b, AlterBroker, api.Broker.AlterBroker, req)
}

func (b *chained) ElectLeaders(ctx context.Context, req api.ElectRequest) []api.ElectResult {
	return get1(ctx, b, ElectLeaders, api.Broker.ElectLeaders, req)
}

func (b *chained) Reassign(ctx context.Context, req api.ReassignRequest) []error {
	return get1(ctx, b, Reassign, api.Broker.Reassign, req)
}

func (b *chained) Reassignments(ctx context.Context, tps []api.TopicPartition) ([]api.Reassignment, error) {
	return call1(ctx, b, Reassignments, api.Broker.Reassignments, tps)
}

func (b *chained) Rebalance(ctx context.Context, dryRun bool) (api.RebalancePlan, error) {
	return call1(ctx, b, Rebalance, api.Broker.Rebalance, dryRun)
}

func (b *chained) Decommission(ctx context.Context, id api.BrokerID, dryRun bool) (int, error) {
	return call2(ctx, b, Decommission, api.Broker.Decommission, id, dryRun)
}

func (b *chained) Recommission(ctx context.Context, id api.BrokerID) error {
	return do1(ctx, b, Recommission, api.Broker.Recommission, id)
}

func (b *chained) DescribeUsers(ctx context.Context, names []string) ([]api.User, error) {
	return call1(ctx, b, DescribeUsers, api.Broker.DescribeUsers, names)
}

func (b *chained) AlterUser(ctx context.Context, req api.AlterUserRequest) error {
	return do1(ctx, b, AlterUser, api.Broker.AlterUser, req)
}

func (b *chained) DescribeACLs(ctx context.Context, f api.ACLFilter) ([]api.ACL, error) {
	return call1(ctx, b, DescribeACLs, api.Broker.DescribeACLs, f)
}

func (b *chained) CreateACLs(ctx context.Context, acls []api.ACL) []error {
	return get1(ctx, b, CreateACLs, api.Broker.CreateACLs, acls)
}

func (b *chained) DeleteACLs(ctx context.Context, filters []api.ACLFilter) ([][]api.ACL, error) {
	return call1(ctx, b, DeleteACLs, api.Broker.DeleteACLs, filters)
}

func (b *chained) DescribeQuotas(ctx context.Context, f api.QuotaFilter) ([]api.Quota, error) {
	return call1(ctx, b, DescribeQuotas, api.Broker.DescribeQuotas, f)
}

func (b *chained) AlterQuotas(ctx context.Context, changes []api.QuotaChange, validateOnly bool) []error {
	return get2(ctx, b, AlterQuotas, api.Broker.AlterQuotas, changes, validateOnly)
}

func (b *chained) AuthorizedOperations(t api.ResourceType, name string) api.Operations {
	return get2(context.Background(), b, AuthorizedOperations,
		func(b api.Broker, _ context.Context, t api.ResourceType, name string) api.Operations {
			return b.AuthorizedOperations(t, name)
		}, t, name)
}

func (b *chained) Throttled(u api.Usage) time.Duration {
	return local1(b, Throttled, api.Broker.Throttled, u)
}

func (b *chained) Busy() func() {
	if done := local0(b, Busy, api.Broker.Busy); done != nil {
		return done
	}
	return func() {} // an interceptor refused the call
}

func (b *chained) AutoCreateTopics() bool {
	return local0(b, AutoCreateTopics, api.Broker.AutoCreateTopics)
}

func (b *chained) MetadataChanged() <-chan struct{} {
	return local0(b, MetadataChanged, api.Broker.MetadataChanged)
}

func (b *chained) SyncMetadata(ctx context.Context) bool {
	return get0(ctx, b, SyncMetadata, api.Broker.SyncMetadata)
}

func (b *chained) AwaitCurrent(ctx context.Context) error {
	return do0(ctx, b, AwaitCurrent, api.Broker.AwaitCurrent)
}
