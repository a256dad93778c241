package e2e

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/server/delivery"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// This file calls the methods of api.Broker for TestEveryOperationNeedsOnlyAMajority.

// filledTopic creates a topic with the default replication factor, and writes two records to it.
func (m *majority) filledTopic(name string, settings map[string]string) api.TopicPartition {
	tp := api.TopicPartition{Topic: name}
	m.call(ops.CreateTopic, api.CreateTopicRequest{Name: name, Partitions: 1, Settings: settings})
	m.call(ops.AppendAnywhere, api.AppendRequest{TopicPartition: tp, Batch: recordtest.Batch(2, 10)})
	return tp
}

func (m *majority) topics() {
	byHand := [][]api.BrokerID{{absent, 1, 2}}
	m.call(ops.CreateTopic, api.CreateTopicRequest{Name: "t", Assignment: byHand})
	m.call(ops.CreatePartitions, api.CreatePartitionsRequest{Name: "t", Total: 2})
	m.call(ops.CreatePartitions, api.CreatePartitionsRequest{Name: "t", Total: 3, Assignment: byHand})
	for p := range int32(3) {
		m.Produce("t", p, "a")
	}
	m.call(ops.AlterTopic, api.AlterTopicRequest{Name: "t", Set: map[string]string{"retention.ms": "3600000"}})
	m.call(ops.TopicName, m.call(ops.DescribeTopic, "t").(api.TopicDescription).ID)
	m.call(ops.TopicSettings, "t")
	m.call(ops.ListTopics)
	m.call(ops.DeleteTopic, api.DeleteTopicRequest{Name: m.filledTopic("deleted", nil).Topic})
}

func (m *majority) records() {
	tp := m.filledTopic("records", nil)
	m.call(ops.InitProducer)
	m.call(ops.Append, api.AppendRequest{TopicPartition: tp, Batch: recordtest.Batch(1, 10)})
	m.try(ops.AppendAsync, func(ctx context.Context, b api.Broker) error {
		done := make(chan error, 1)
		b.AppendAsync(ctx, api.AppendRequest{TopicPartition: tp, Batch: recordtest.Batch(1, 10)},
			func(_ api.AppendResult, err error) { done <- err })
		return <-done
	})
	m.call(ops.Fetch, api.FetchRequest{Partitions: []api.FetchPartition{{TopicPartition: tp}}})
	m.call(ops.FetchAnywhere, api.FetchAnywhereRequest{TopicPartition: tp})
	m.call(ops.ListOffset, tp, api.Position{Kind: api.PositionLatest})
	m.call(ops.ListOffsetAnywhere, tp, api.Position{Kind: api.PositionLatest})
	m.call(ops.Producers, tp)
	m.call(ops.DeleteRecords, tp, 1)
}

func (m *majority) groups() {
	tp, member := m.filledTopic("consumed", nil), api.MemberRef{Group: "g"}
	topics := []string{tp.Topic}
	m.call(ops.FindCoordinator, "g")
	joined := m.call(ops.JoinGroup, api.JoinRequest{MemberRef: member, SessionTimeout: time.Minute,
		RebalanceTimeout: time.Minute, ProtocolType: "consumer", Protocols: []api.GroupProtocol{{Name: "range"}},
	}).(api.JoinResult)
	member.MemberID, member.Generation = joined.MemberID, joined.Generation
	m.call(ops.SyncGroup, api.SyncRequest{MemberRef: member})
	m.call(ops.Heartbeat, member)
	m.call(ops.CommitOffsets, member, []api.OffsetCommit{{TopicPartition: tp, Offset: 1}})
	m.call(ops.CheckMember, member)
	m.call(ops.LeaveGroup, member)
	m.call(ops.FetchOffsets, "g")
	m.call(ops.DescribeGroup, "g")
	m.call(ops.ResetOffsets, api.ResetOffsetsRequest{Group: "g", Topics: []string{"t"}, Kind: api.ResetLatest})
	m.call(ops.DeleteOffsets, "g", []api.TopicPartition{tp})
	m.call(ops.DeleteGroup, "g")
	m.call(ops.JoinAndSync, api.NativeJoinRequest{MemberRef: api.MemberRef{Group: "native"}, Topics: topics,
		SessionTimeout: time.Minute, RebalanceTimeout: time.Minute, Strategies: []string{"range"}})
	m.call(ops.ConsumerHeartbeat, api.ConsumerHeartbeat{MemberRef: api.MemberRef{Group: "consumer", MemberID: "a"},
		Topics: topics, RebalanceTimeout: time.Minute, Owned: []api.TopicPartition{}})
	m.call(ops.ListGroups)
	m.call(ops.ListGroupsHere)
}

func (m *majority) transactions() {
	tp, ref := m.filledTopic("transactional", nil), api.TransactionRef{TransactionalID: "x"}
	m.call(ops.FindTransactionCoordinator, "x")
	ref.Producer = m.call(ops.InitTransactions,
		api.InitTransactionsRequest{TransactionalID: "x", Timeout: time.Minute}).(api.ProducerID)
	write := func(sequence int32) {
		m.call(ops.AddPartitions, ref, []api.TopicPartition{tp})
		producer := recordtest.Producer(ref.Producer.ID, ref.Producer.Epoch, sequence)
		m.call(ops.Append, api.AppendRequest{TopicPartition: tp, TransactionalID: "x",
			Batch: recordtest.Batch(1, 10, producer, recordtest.Transactional())})
	}
	write(0)
	m.call(ops.AddGroup, ref, "copier")
	m.call(ops.CommitTransactionOffsets, api.TransactionOffsetsRequest{TransactionRef: ref,
		Member: api.MemberRef{Group: "copier", Generation: -1}, Offsets: []api.OffsetCommit{{TopicPartition: tp}}})
	m.call(ops.EndTransaction, api.EndTransactionRequest{TransactionRef: ref, Commit: true})
	write(1)
	m.call(ops.DescribeTransaction, "x")
	m.call(ops.ListTransactions)
	m.call(ops.ListTransactionsHere)
	m.call(ops.AbortTransaction, "x")
	m.call(ops.WriteMarker, tp, api.TransactionMarker{Producer: m.call(ops.InitProducer).(api.ProducerID)})
}

func (m *majority) queues() {
	tp, q := m.filledTopic("jobs", map[string]string{"queue": "true"}), api.QueueRef{Queue: "jobs"}
	m.call(ops.SendMessages, "jobs", []api.Message{{Value: []byte("a")}})
	m.call(ops.BrowseMessages, api.BrowseRequest{QueueRef: q, Max: 1})
	receive := api.ReceiveRequest{QueueRef: q, Max: 1, Wait: 20 * time.Second}
	for _, d := range m.call(ops.ReceiveMessages, receive).([]api.Delivery) {
		invokeAt(m, delivery.OpDescribeLocks, delivery.LockReader.DescribeLocks,
			delivery.LocksRequest{QueueRef: q, Tokens: []api.MessageToken{d.Token}})
		m.call(ops.SettleMessages, q, []api.Settlement{{Token: d.Token, Verb: api.SettleAccept}})
	}
	m.call(ops.CountMessages, q)
	m.call(ops.DescribeQueue, "jobs")
	m.call(ops.ListQueues)
	m.call(ops.SeekQueue, q, api.QueuePosition{Kind: api.PositionEarliest})
	m.call(ops.PurgeQueue, q)

	m.call(ops.AlterGroup, api.AlterGroupRequest{Group: "s", Set: map[string]string{api.SubscriptionTopic: "jobs"}})
	m.call(ops.GroupSettings, "s")
	m.call(ops.GroupsWithSettings)
	m.call(ops.DescribeSubscription, "s")
	m.call(ops.ListSubscriptions)
	m.call(ops.SeekShareGroup, "shared", api.SharePosition{TopicPartition: tp, Offset: 3})
	m.call(ops.ReceiveShared, api.SharedRequest{Group: "shared", Partitions: []api.TopicPartition{tp}, Max: 1})
	m.call(ops.SharePositions, "shared")
	m.call(ops.ListSubscribers, "jobs")
	m.call(ops.DropSubscription, api.QueueRef{Queue: "jobs", Subscription: "shared"})
}

func someCredentials() []api.NewCredential {
	return []api.NewCredential{
		{Mechanism: api.ScramSHA256, Iterations: 4096, Salt: make([]byte, 16), SaltedPassword: make([]byte, 32)}}
}

func (m *majority) security() {
	m.call(ops.AlterUser, api.AlterUserRequest{Name: "ann", Set: someCredentials()})
	m.call(ops.DescribeUsers)
	m.call(ops.CreateACLs, []api.ACL{{Type: api.ResourceTopic, Name: "t", Pattern: api.PatternLiteral,
		Principal: "User:ann", Host: "*", Operation: api.OpRead, Permission: api.Allow}})
	filter := api.ACLFilter{Type: api.ResourceTopic, Pattern: api.PatternLiteral, Operation: api.OpRead,
		Permission: api.Allow}
	m.call(ops.DescribeACLs, filter)
	m.call(ops.DeleteACLs, []api.ACLFilter{filter})
	m.call(ops.AuthorizedOperations, api.ResourceTopic, "t")
	m.call(ops.AlterQuotas, []api.QuotaChange{{Entity: api.QuotaEntity{User: api.QuotaName{Name: "ann"}},
		Set: map[string]float64{"producer_byte_rate": 1e6}}})
	m.call(ops.DescribeQuotas)
}

func (m *majority) cluster() {
	for _, op := range []*ops.Op{ops.Status, ops.Quorum, ops.LogDir, ops.ListClients, ops.MayAlterCluster, ops.Metadata,
		ops.MetadataChanged, ops.SyncMetadata, ops.AwaitCurrent, ops.AutoCreateTopics, ops.Throttled, ops.Reassignments} {
		m.call(op)
	}
	m.call(ops.Busy).(func())()
	m.call(ops.History, api.HistoryRequest{Type: api.ResourceTopic, Name: "t"})
	m.call(ops.Diagnose, api.DiagnoseRequest{Broker: 2})
	m.call(ops.AlterBroker, api.AlterBrokerRequest{Broker: api.NoBroker, Set: map[string]string{"num.partitions": "2"}})
	m.call(ops.BrokerSettings, api.NoBroker)

	tp, leader := api.TopicPartition{Topic: "t"}, m.Leader("t", 0)
	follower := 1 + leader%2
	m.call(ops.Reassign, api.ReassignRequest{Partitions: []api.ReassignPartition{
		{TopicPartition: tp, Replicas: []api.BrokerID{follower, 1 + follower%2, absent}}}})
	m.try(ops.ElectLeaders, func(ctx context.Context, b api.Broker) error {
		err := b.ElectLeaders(ctx, api.ElectRequest{Partitions: []api.TopicPartition{tp}})[0].Err
		if api.CodeOf(err) == api.CodeElectionNotNeeded { // the leader hands over by itself too
			return nil
		}
		return err
	})
}

// fourthBroker uses another cluster, because a broker that joins takes replicas from the others.
func (m *majority) fourthBroker() {
	grown := m.another()
	defer grown.StopAll()
	grown.filledTopic("t", nil)
	grown.Add(4)
	grown.call(ops.Rebalance)
	grown.call(ops.Decommission, 4)
	grown.call(ops.Recommission, 4)
}
