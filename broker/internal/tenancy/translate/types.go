package translate

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/keys"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/listing"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/server/delivery"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
)

// value translates what a pointer refers to. It returns false for a type that it does not know.
func (t *translator) value(v any) bool {
	return t.records(v) || t.queues(v) || t.messaging(v) || t.groups(v) || t.transactions(v) || t.topics(v) ||
		t.topology(v) || t.administration(v)
}

func (t *translator) records(value any) bool {
	switch v := value.(type) {
	case *string:
		t.name(v)
	case *[]string:
		list(t, v)
	case *error:
		t.err(v)
	case *[]error:
		list(t, v)
	case *api.TopicPartition:
		t.name(&v.Topic)
	case *[]api.TopicPartition:
		list(t, v)
	case *api.AppendRequest:
		t.name(&v.Topic)
		t.name(&v.TransactionalID)
	case *api.FetchRequest:
		list(t, &v.Partitions)
	case *api.FetchPartition:
		t.name(&v.Topic)
	case *api.FetchAnywhereRequest:
		t.name(&v.Topic)
	case *api.FetchResult:
		t.name(&v.Topic)
		t.err(&v.Err)
	case *[]api.FetchResult:
		list(t, v)
	case *ops.FoundTopic:
		if t.name(&v.Name); t.foreign {
			v.OK, t.foreign = false, false
		}
	default:
		return false
	}
	return true
}

func (t *translator) topics(value any) bool {
	switch v := value.(type) {
	case *api.CreateTopicRequest:
		t.name(&v.Name)
		t.settings(&v.Settings)
	case *api.DeleteTopicRequest:
		t.name(&v.Name)
	case *api.AlterTopicRequest:
		t.name(&v.Name)
		t.settings(&v.Set)
	case *keys.ReadRequest:
		t.name(&v.Topic)
	case *keys.AppendRequest:
		t.name(&v.Topic)
	case *shard.DescribeRequest:
		t.name(&v.Name)
	case *shard.AlterRequest:
		t.name(&v.Name)
	case *api.CreatePartitionsRequest:
		t.name(&v.Name)
	case *api.TopicDescription:
		t.name(&v.Name)
		list(t, &v.Settings)
		list(t, &v.Partitions)
	case *api.PartitionDescription:
		t.text(&v.Problem)
	case *api.TopicSetting:
		t.describedSetting(v.Key, &v.Value, &v.Synonyms)
	case *[]api.TopicSetting:
		list(t, v)
	case *api.TopicSummary:
		t.name(&v.Name)
	case *[]api.TopicSummary:
		list(t, v)
	case *listing.Range:
		v.Prefix = t.key.Prefix() + v.Prefix
		t.name(&v.Topic)
	case *listing.Page[api.TopicSummary]:
		list(t, &v.Items)
	case *api.Metadata:
		list(t, &v.Topics)
	case *api.TopicMetadata:
		t.name(&v.Name)
	default:
		return false
	}
	return true
}

func (t *translator) queues(value any) bool {
	switch v := value.(type) {
	case *api.QueueRef:
		t.name(&v.Queue)
		t.name(&v.Subscription)
	case *api.ReceiveRequest:
		t.value(&v.QueueRef)
	case *api.BrowseRequest:
		t.value(&v.QueueRef)
	case *delivery.LocksRequest:
		t.value(&v.QueueRef)
	case *pulsar.Ref:
		t.name(&v.Topic)
		t.name(&v.Subscription)
	case *pulsar.SubscribeRequest:
		t.value(&v.Ref)
	case *pulsar.AlterRequest:
		t.value(&v.Ref)
	case *pulsar.Use:
		t.value(&v.Ref)
	case *api.QueuePosition:
		t.name(&v.Like)
	case *api.SentMessage:
		t.err(&v.Err)
	case *[]api.SentMessage:
		list(t, v)
	case *api.Delivery:
		t.text(&v.Worker)
	case *[]api.Delivery:
		list(t, v)
	case *api.SharedRequest:
		t.name(&v.Group)
		list(t, &v.Partitions)
	case *api.SharedMessages:
		list(t, &v.Partitions)
	case *api.SharedPartition:
		t.name(&v.Topic)
		list(t, &v.Messages)
		t.err(&v.Err)
	case *api.SharePosition:
		t.name(&v.Topic)
	case *[]api.SharePosition:
		list(t, v)
	case *api.QueueDescription:
		t.name(&v.Name)
		t.reference(&v.DeadLetter)
	case *[]api.QueueDescription:
		list(t, v)
	case *api.SubscriptionDescription:
		t.name(&v.Name)
		t.settings(&v.Settings)
		t.text(&v.PushPaused)
		t.reference(&v.Topic)
	case *listing.Page[api.SubscriptionDescription]:
		list(t, &v.Items)
	case *[]api.SubscriptionDescription:
		list(t, v)
	default:
		return false
	}
	return true
}

func (t *translator) groups(value any) bool {
	switch v := value.(type) {
	case *api.MemberRef:
		t.name(&v.Group)
	case *api.JoinRequest:
		t.name(&v.Group)
	case *api.SyncRequest:
		t.name(&v.Group)
	case *api.NativeJoinRequest:
		t.name(&v.Group)
		list(t, &v.Topics)
		list(t, &v.Owned)
	case *api.NativeJoinResult:
		list(t, &v.Assignment)
	case *api.ConsumerHeartbeat:
		t.name(&v.Group)
		list(t, &v.Topics)
		list(t, &v.Owned)
	case *api.ConsumerPlace:
		list(t, &v.Assignment)
	case *api.OffsetCommit:
		t.name(&v.Topic)
		t.err(&v.Err)
	case *[]api.OffsetCommit:
		list(t, v)
	case *api.GroupSummary:
		t.name(&v.Group)
	case *[]api.GroupSummary:
		list(t, v)
	case *api.GroupDescription:
		t.name(&v.Group)
		list(t, &v.Members)
		list(t, &v.Offsets)
	case *api.GroupMember:
		list(t, &v.Topics)
		list(t, &v.Assigned)
		list(t, &v.Target)
	case *api.GroupOffset:
		t.value(&v.OffsetCommit)
	case *api.ResetOffsetsRequest:
		t.name(&v.Group)
		list(t, &v.Topics)
		list(t, &v.Partitions)
	case *api.OffsetReset:
		t.name(&v.Topic)
	case *[]api.OffsetReset:
		list(t, v)
	case *api.AlterGroupRequest:
		t.name(&v.Group)
		t.settings(&v.If)
		t.settings(&v.Set)
		pointer(t, &v.IfTopic)
	case *api.BrokerSetting:
		t.describedSetting(v.Key, &v.Value, &v.Synonyms)
	case *[]api.BrokerSetting:
		list(t, v)
	default:
		return false
	}
	return true
}

func (t *translator) transactions(value any) bool {
	switch v := value.(type) {
	case *api.InitTransactionsRequest:
		t.name(&v.TransactionalID)
	case *api.TransactionRef:
		t.name(&v.TransactionalID)
	case *api.EndTransactionRequest:
		t.name(&v.TransactionalID)
	case *api.TransactionOffsetsRequest:
		t.name(&v.TransactionalID)
		t.name(&v.Member.Group)
		list(t, &v.Offsets)
	case *api.TransactionDescription:
		t.name(&v.TransactionalID)
		list(t, &v.Partitions)
	case *[]api.TransactionDescription:
		list(t, v)
	default:
		return false
	}
	return true
}

func (t *translator) administration(value any) bool {
	switch v := value.(type) {
	case *api.AlterUserRequest:
		t.name(&v.Name)
	case *api.User:
		t.name(&v.Name)
	case *[]api.User:
		list(t, v)
	case *api.ACL:
		t.acl(v)
	case *[]api.ACL:
		list(t, v)
	case *[][]api.ACL:
		list(t, v)
	case *api.HistoryRequest:
		t.name(&v.Name)
	case *api.Series:
		t.name(&v.Topic)
		if v.Topic != "" && v.Measure == api.ProducedBytes {
			t.text(&v.Name) // describes a client
		} else {
			t.name(&v.Name)
		}
	case *[]api.Series:
		list(t, v)
	case *api.LogDir:
		list(t, &v.Replicas)
		v.TotalBytes, v.UsableBytes = -1, -1
	case *api.LocalReplica:
		t.name(&v.Topic)
	case *api.Reassignment:
		t.name(&v.Topic)
	case *[]api.Reassignment:
		list(t, v)
	default:
		return false
	}
	return true
}

func (t *translator) messaging(value any) bool {
	switch v := value.(type) {
	case *mq.Publish:
		t.name(&v.VHost)
		if v.Publisher != nil {
			v.Publisher = publisher{v.Publisher, t.key}
		}
	case *mq.Consume:
		t.name(&v.Queue.VHost)
		v.Receiver = receiver{v.Receiver, t.key}
	case *mq.Consumer:
		if *v != nil {
			*v = consumer{*v, t.key}
		}
	case *mq.GetMessage:
		t.name(&v.Queue.VHost)
	case *mq.Got:
		if v.Settler != nil {
			v.Settler = settler{v.Settler, t.key}
		}
	case *mq.Commit:
		unwrapSettlers(v)
	case *mq.Browse:
		t.name(&v.Queue.VHost)
	case *mq.PurgeReady:
		t.name(&v.Queue.VHost)
	case *mq.ConnectionRequest:
		t.name(&v.VHost)
		wrapConnection(v, t.key, t.user)
	case *mq.ConnectionInfo:
		t.name(&v.VHost)
		t.text(&v.User)
	case *[]mq.ConnectionInfo:
		list(t, v)
	default:
		return false
	}
	return true
}

// topology translates only virtual hosts. Queues, exchanges and policies are named within them.
func (t *translator) topology(value any) bool {
	switch v := value.(type) {
	case *mq.Name:
		t.name(&v.VHost)
	case *mq.Scope:
		t.name(&v.VHost)
	case *mq.DeclareQueue:
		t.name(&v.Name.VHost)
	case *mq.DeleteQueue:
		t.name(&v.Name.VHost)
	case *mq.DeclareExchange:
		t.name(&v.Name.VHost)
	case *mq.DeleteExchange:
		t.name(&v.Name.VHost)
	case *mq.AlterBinding:
		t.name(&v.VHost)
	case *mq.AlterVHost:
		t.name(&v.Name)
	case *mq.AlterPolicy:
		t.name(&v.Name.VHost)
	case *mq.Definitions:
		list(t, &v.VHosts)
		list(t, &v.Exchanges)
		list(t, &v.Queues)
		list(t, &v.Bindings)
		list(t, &v.Policies)
	case *mq.VHost:
		t.name(&v.Name)
	case *mq.Exchange:
		t.name(&v.Name.VHost)
	case *mq.Binding:
		t.name(&v.VHost)
	case *mq.Policy:
		t.name(&v.Name.VHost)
	case *mq.Queue:
		t.name(&v.Name.VHost)
		t.name(&v.Topic)
	case **mq.Queue:
		pointer(t, v)
	case *mq.QueueStatus:
		t.value(&v.Queue)
	case *[]mq.QueueStatus:
		list(t, v)
	default:
		return false
	}
	return true
}
