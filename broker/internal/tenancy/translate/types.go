package translate

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/listing"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// value translates what a pointer refers to. It returns false for a type that it does not know.
func (t *translator) value(v any) bool {
	if own, ok := v.(tenancy.Translatable); ok {
		t.lend(own.Translate)
		return true
	}
	return t.records(v) || t.queues(v) || t.groups(v) || t.transactions(v) || t.topics(v) || t.administration(v)
}

// lend calls a feature's function. The function gets a copy, so that only such calls put a translator on the heap.
func (t *translator) lend(translate func(*tenancy.Translator)) {
	lent := t.Translator
	translate(&lent)
	t.Foreign = lent.Foreign
}

func (t *translator) records(value any) bool {
	switch v := value.(type) {
	case *string:
		t.Name(v)
	case *[]string:
		list(t, v)
	case *error:
		t.Err(v)
	case *[]error:
		list(t, v)
	case *api.TopicPartition:
		t.Name(&v.Topic)
	case *[]api.TopicPartition:
		list(t, v)
	case *api.AppendRequest:
		t.Name(&v.Topic)
		t.Name(&v.TransactionalID)
	case *api.FetchRequest:
		list(t, &v.Partitions)
	case *api.FetchPartition:
		t.Name(&v.Topic)
	case *api.FetchAnywhereRequest:
		t.Name(&v.Topic)
	case *api.FetchResult:
		t.Name(&v.Topic)
		t.Err(&v.Err)
	case *[]api.FetchResult:
		list(t, v)
	case *ops.FoundTopic:
		t.Name(&v.Name)
		if t.Foreign {
			v.OK, t.Foreign = false, false
		}
	default:
		return false
	}
	return true
}

func (t *translator) topics(value any) bool {
	switch v := value.(type) {
	case *api.CreateTopicRequest:
		t.Name(&v.Name)
		t.settings(&v.Settings)
	case *api.DeleteTopicRequest:
		t.Name(&v.Name)
	case *api.AlterTopicRequest:
		t.Name(&v.Name)
		t.settings(&v.Set)
	case *api.CreatePartitionsRequest:
		t.Name(&v.Name)
	case *api.TopicDescription:
		t.Name(&v.Name)
		list(t, &v.Settings)
		list(t, &v.Partitions)
	case *api.PartitionDescription:
		t.Text(&v.Problem)
	case *api.TopicSetting:
		t.describedSetting(v.Key, &v.Value, &v.Synonyms)
	case *[]api.TopicSetting:
		list(t, v)
	case *api.TopicSummary:
		t.Name(&v.Name)
	case *[]api.TopicSummary:
		list(t, v)
	case *listing.Page[api.TopicSummary]:
		list(t, &v.Items)
	case *api.Metadata:
		list(t, &v.Topics)
	case *api.TopicMetadata:
		t.Name(&v.Name)
	default:
		return false
	}
	return true
}

func (t *translator) queues(value any) bool {
	switch v := value.(type) {
	case *api.QueueRef:
		t.Name(&v.Queue)
		t.Name(&v.Subscription)
	case *api.ReceiveRequest:
		t.value(&v.QueueRef)
	case *api.BrowseRequest:
		t.value(&v.QueueRef)
	case *api.QueuePosition:
		t.Name(&v.Like)
	case *api.SentMessage:
		t.Err(&v.Err)
	case *[]api.SentMessage:
		list(t, v)
	case *api.Delivery:
		t.Text(&v.Worker)
	case *[]api.Delivery:
		list(t, v)
	case *api.SharedRequest:
		t.Name(&v.Group)
		list(t, &v.Partitions)
	case *api.SharedMessages:
		list(t, &v.Partitions)
	case *api.SharedPartition:
		t.Name(&v.Topic)
		list(t, &v.Messages)
		t.Err(&v.Err)
	case *api.SharePosition:
		t.Name(&v.Topic)
	case *[]api.SharePosition:
		list(t, v)
	case *api.QueueDescription:
		t.Name(&v.Name)
		t.Reference(&v.DeadLetter)
		t.Reference(&v.Topic)
	case *[]api.QueueDescription:
		list(t, v)
	case *api.SubscriptionDescription:
		t.Name(&v.Name)
		t.settings(&v.Settings)
		t.Text(&v.PushPaused)
		t.Reference(&v.Topic)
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
		t.Name(&v.Group)
	case *api.JoinRequest:
		t.Name(&v.Group)
	case *api.SyncRequest:
		t.Name(&v.Group)
	case *api.NativeJoinRequest:
		t.Name(&v.Group)
		list(t, &v.Topics)
		list(t, &v.Owned)
	case *api.NativeJoinResult:
		list(t, &v.Assignment)
	case *api.ConsumerHeartbeat:
		t.Name(&v.Group)
		list(t, &v.Topics)
		list(t, &v.Owned)
	case *api.ConsumerPlace:
		list(t, &v.Assignment)
	case *api.OffsetCommit:
		t.Name(&v.Topic)
		t.Err(&v.Err)
	case *[]api.OffsetCommit:
		list(t, v)
	case *api.GroupSummary:
		t.Name(&v.Group)
	case *[]api.GroupSummary:
		list(t, v)
	case *api.GroupDescription:
		t.Name(&v.Group)
		list(t, &v.Members)
		list(t, &v.Offsets)
		t.Err(&v.AssignmentErr)
	case *api.GroupMember:
		list(t, &v.Topics)
		list(t, &v.Assigned)
		list(t, &v.Target)
	case *api.GroupOffset:
		t.value(&v.OffsetCommit)
	case *api.ResetOffsetsRequest:
		t.Name(&v.Group)
		list(t, &v.Topics)
		list(t, &v.Partitions)
	case *api.OffsetReset:
		t.Name(&v.Topic)
	case *[]api.OffsetReset:
		list(t, v)
	case *api.AlterGroupRequest:
		t.Name(&v.Group)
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
		t.Name(&v.TransactionalID)
	case *api.TransactionRef:
		t.Name(&v.TransactionalID)
	case *api.EndTransactionRequest:
		t.Name(&v.TransactionalID)
	case *api.TransactionOffsetsRequest:
		t.Name(&v.TransactionalID)
		t.Name(&v.Member.Group)
		list(t, &v.Offsets)
	case *api.TransactionDescription:
		t.Name(&v.TransactionalID)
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
		t.Name(&v.Name)
	case *api.User:
		t.Name(&v.Name)
	case *[]api.User:
		list(t, v)
	case *api.ACL:
		t.acl(v)
	case *[]api.ACL:
		list(t, v)
	case *[][]api.ACL:
		list(t, v)
	case *api.HistoryRequest:
		t.Name(&v.Name)
	case *api.Series:
		t.Name(&v.Topic)
		if v.Topic != "" && v.Measure == api.ProducedBytes {
			t.Text(&v.Name) // describes a client
		} else {
			t.Name(&v.Name)
		}
	case *[]api.Series:
		list(t, v)
	case *api.LogDir:
		list(t, &v.Replicas)
		v.TotalBytes, v.UsableBytes = -1, -1
	case *api.LocalReplica:
		t.Name(&v.Topic)
	case *api.Reassignment:
		t.Name(&v.Topic)
	case *[]api.Reassignment:
		list(t, v)
	default:
		return false
	}
	return true
}
