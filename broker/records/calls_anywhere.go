package records

import (
	"errors"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/proto/record"
)

// The calls behind package anywhere.
var (
	methodRound = calls.Method[[]api.AppendRequest, roundReply]{Number: peercall.RecordsAppendBatches,
		Request:  calls.ListOf(appendFields),
		Response: roundReplyFields}
	methodGather = calls.Method[gatherRequest, []api.FetchResult]{Number: peercall.RecordsGather, Request: gatherFields,
		Response: calls.ListOf(gatheredFields)}
	methodWatch = calls.Method[watchRequest, []watchKey]{Number: peercall.RecordsWatch, Request: watchFields,
		Response: calls.ListOf(watchKeyFields)}
)

type roundReply struct {
	Stored []api.AppendResult
	Err    *api.Error // of the batch after those
	Sealed bool       // Err is partition.ErrSealed
}

func roundReplyFields(f *calls.Fields, r *roundReply) {
	calls.List(f, &r.Stored, appendedFields)
	calls.Optional(f, &r.Err, calls.Error)
	calls.Bool(f, &r.Sealed)
}

type gatherRequest struct {
	Partitions []api.FetchPartition
	MaxBytes   int
	Isolation  record.Isolation
	Wait       time.Duration // for a record; earlier releases ignore it, and the caller then waits with a watch
}

func gatherFields(f *calls.Fields, r *gatherRequest) {
	calls.List(f, &r.Partitions, func(f *calls.Fields, p *api.FetchPartition) {
		calls.TopicPartition(f, &p.TopicPartition)
		calls.Uint(f, &p.ID)
		calls.Int(f, &p.Offset)
		calls.Int(f, &p.MaxBytes)
		calls.Int(f, &p.MaxRecords)
	})
	calls.Int(f, &r.MaxBytes)
	calls.Int(f, &r.Isolation)
	calls.Int(f, &r.Wait)
}

func gatheredFields(f *calls.Fields, r *api.FetchResult) {
	calls.Part(f, r, fetchedFields)
	failure, _ := errors.AsType[*api.Error](r.Err)
	if calls.Optional(f, &failure, calls.Error); failure != nil {
		r.Err = failure
	}
}

type watchRequest struct {
	From api.BrokerID
	Keys []watchKey
}

func watchFields(f *calls.Fields, r *watchRequest) {
	calls.Int(f, &r.From)
	calls.List(f, &r.Keys, watchKeyFields)
}

func watchKeyFields(f *calls.Fields, k *watchKey) {
	calls.TopicPartition(f, &k.TopicPartition)
	calls.Int(f, &k.Offset)
	calls.Int(f, &k.Isolation)
}
