package records

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/proto/record"
)

// What brokers ask one another about records.
var (
	methodListOffset = calls.Method[listOffsetRequest, api.ListedOffset]{
		Number: peercall.RecordsListOffset, Request: listOffsetFields, Response: listedOffsetFields,
	}
	methodAppend = calls.Method[api.AppendRequest, api.AppendResult]{Number: peercall.RecordsAppend,
		Request:  appendFields,
		Response: appendedFields}
	methodFetch = calls.Method[api.FetchAnywhereRequest, api.FetchResult]{Number: peercall.RecordsFetch,
		Request:  fetchFields,
		Response: fetchedFields}
	methodLease = calls.Method[[]leaseOffer, []leaseReply]{Number: peercall.RecordsLease,
		Request:  calls.ListOf(leaseOfferFields),
		Response: calls.ListOf(leaseReplyFields)}
)

func leaseOfferFields(f *calls.Fields, o *leaseOffer) {
	calls.Uint(f, &o.Group)
	calls.String(f, &o.ServerID)
	calls.Uint(f, &o.Term)
	calls.Int(f, &o.HighWatermark)
}

func leaseReplyFields(f *calls.Fields, r *leaseReply) {
	calls.Bool(f, &r.Accepted)
	calls.Bool(f, &r.Used)
}

func listOffsetFields(f *calls.Fields, r *listOffsetRequest) {
	calls.TopicPartition(f, &r.TP)
	calls.Int(f, &r.Position.Kind)
	calls.Int(f, &r.Position.Timestamp)
	calls.Int(f, &r.Position.Isolation)
}

func listedOffsetFields(f *calls.Fields, o *api.ListedOffset) {
	calls.Int(f, &o.Offset)
	calls.Int(f, &o.Timestamp)
	calls.Int(f, &o.LeaderEpoch)
	calls.Uint(f, &o.PartitionID)
	calls.Int(f, &o.LocalStart)
	calls.Int(f, &o.ArchivedEnd)
}

func appendFields(f *calls.Fields, r *api.AppendRequest) {
	calls.TopicPartition(f, &r.TopicPartition)
	calls.Bytes(f, &r.Batch)
	calls.Optional(f, &r.Expected, calls.Int)
	calls.String(f, &r.TransactionalID)
	calls.Bool(f, &r.Registered)
	calls.Bytes(f, &r.TopicID)
	calls.Bool(f, &r.SkipValidation)
	calls.Uint(f, &r.ShardEpoch)
	calls.Int(f, &r.MaxBytes)
}

func appendedFields(f *calls.Fields, r *api.AppendResult) {
	calls.Int(f, &r.BaseOffset)
	calls.Int(f, &r.LogAppendTime)
	calls.Int(f, &r.LogStart)
	calls.Bool(f, &r.Duplicate)
	calls.Int(f, &r.LeaderEpoch)
}

func fetchFields(f *calls.Fields, r *api.FetchAnywhereRequest) {
	calls.TopicPartition(f, &r.TopicPartition)
	calls.Int(f, &r.Offset)
	calls.Int(f, &r.MaxBytes)
	calls.Int(f, &r.Isolation)
}

func fetchedFields(f *calls.Fields, r *api.FetchResult) {
	calls.TopicPartition(f, &r.TopicPartition)
	calls.List(f, &r.Batches, calls.Bytes)
	calls.Int(f, &r.Bytes)
	calls.Int(f, &r.Next)
	calls.List(f, &r.Aborted, abortedFields)
	calls.Int(f, &r.LogStart)
	calls.Int(f, &r.Stable)
	calls.Int(f, &r.HighWatermark)
	calls.Int(f, &r.LeaderEpoch)
}

func abortedFields(f *calls.Fields, a *record.AbortedTransaction) {
	calls.Int(f, &a.ProducerID)
	calls.Int(f, &a.FirstOffset)
}
