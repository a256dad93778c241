package queues

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/proto/record"
)

// What brokers ask one another about queues.
//
// methodTake takes messages from the partitions that a broker leads, and methodReady waits until it has any.
var (
	methodTake = calls.Method[api.ReceiveRequest, []api.Delivery]{
		Number: peercall.QueuesTake, Request: receiveFields, Response: calls.ListOf(deliveryFields),
	}
	methodSettle = calls.Method[settleRequest, []*api.Error]{Number: peercall.QueuesSettle, Request: settleFields,
		Response: calls.Errors}
	methodReady = calls.Method[api.QueueRef, int]{Number: peercall.QueuesReady, Request: queueRefFields,
		Response: calls.Int[int]}
	methodAdmin = calls.Method[adminRequest, adminReply]{Number: peercall.QueuesAdmin, Request: adminRequestFields,
		Response: adminReplyFields}
	// methodPositions asks where a share group stands in the partitions that a broker leads.
	methodPositions = calls.Method[string, []api.SharePosition]{Number: peercall.QueuesPositions,
		Request:  calls.String[string],
		Response: calls.ListOf(positionFields)}
)

func queueRefFields(f *calls.Fields, r *api.QueueRef) {
	calls.String(f, &r.Queue)
	calls.String(f, &r.Subscription)
}

func receiveFields(f *calls.Fields, r *api.ReceiveRequest) {
	queueRefFields(f, &r.QueueRef)
	calls.Int(f, &r.Max)
	calls.Int(f, &r.MaxBytes)
	calls.Int(f, &r.Lock)
	calls.Bool(f, &r.Subscribed)
	calls.String(f, &r.Worker)
	calls.Bool(f, &r.OneOfKey)
	calls.Bool(f, &r.Sweep)
	calls.Int(f, &r.Wait)
	calls.Bool(f, &r.Fit)
}

func deliveryFields(f *calls.Fields, d *api.Delivery) {
	calls.CopiedBytes(f, (*[]byte)(&d.Token)) // a stream keeps it until the message is settled
	calls.Int(f, &d.Partition)
	calls.Int(f, &d.Offset)
	calls.Int(f, &d.Timestamp)
	nullableFields(f, &d.Key)
	nullableFields(f, &d.Value)
	calls.List(f, &d.Headers, func(f *calls.Fields, h *record.HeaderField) {
		calls.String(f, &h.Key)
		nullableFields(f, &h.Value)
	})
	calls.Int(f, &d.Count)
	calls.Time(f, &d.First)
	calls.Time(f, &d.Until)
	calls.Bool(f, &d.Locked)
	calls.String(f, &d.Worker)
}

// nullableFields keeps null and empty apart, as records do.
func nullableFields(f *calls.Fields, b *[]byte) {
	there := *b != nil
	calls.Bool(f, &there)
	if calls.Bytes(f, b); there && *b == nil {
		*b = []byte{}
	}
}

func settleFields(f *calls.Fields, r *settleRequest) {
	queueRefFields(f, &r.QueueRef)
	calls.Int(f, &r.Partition)
	calls.List(f, &r.Settlements, func(f *calls.Fields, s *api.Settlement) {
		calls.Bytes(f, (*[]byte)(&s.Token))
		calls.Int(f, &s.Delay)
		calls.Int(f, &s.Lock)
		calls.String(f, &s.Reason)
		calls.Bool(f, &s.Strict)
		verb := uint16(s.Verb)
		calls.Uint(f, &verb)
		s.Verb = api.SettleVerb(verb)
		calls.Bool(f, &s.InTurn)
		calls.Bool(f, &s.Again)
	})
	calls.Bool(f, &r.Again)
}

func adminRequestFields(f *calls.Fields, r *adminRequest) {
	calls.String(f, &r.Op)
	queueRefFields(f, &r.Browse.QueueRef)
	calls.Int(f, &r.Browse.Partition)
	calls.Int(f, &r.Browse.From)
	calls.Int(f, &r.Browse.Max)
	calls.Int(f, &r.To.Kind)
	calls.Int(f, &r.To.Timestamp)
	calls.String(f, &r.To.Like)
	calls.Bool(f, &r.To.Begin)
	calls.Uint(f, &r.ID)
	calls.List(f, &r.Terms, termFields)
	calls.Uint(f, &r.Purge.Call.ID)
	calls.Int(f, &r.Purge.Call.Partitions)
	calls.Int(f, &r.Purge.From)
	calls.Int(f, &r.Purge.To)
	calls.Bool(f, &r.OnlyNamed)
	calls.String(f, &r.Nonce)
}

func termFields(f *calls.Fields, t *leaderTerm) {
	calls.Uint(f, &t.Partition)
	calls.Uint(f, &t.Term)
}

func positionFields(f *calls.Fields, p *api.SharePosition) {
	calls.TopicPartition(f, &p.TopicPartition)
	calls.Int(f, &p.Offset)
	calls.Int(f, &p.Left)
}

func adminReplyFields(f *calls.Fields, r *adminReply) {
	calls.List(f, &r.Partitions, calls.Int)
	calls.Int(f, &r.Counts.Ready)
	calls.Int(f, &r.Counts.Locked)
	calls.Int(f, &r.Counts.Waiting)
	calls.Int(f, &r.Counts.Dead)
	calls.Time(f, &r.Counts.Oldest)
	calls.List(f, &r.Messages, deliveryFields)
	calls.Int(f, &r.Counts.Later)
	calls.List(f, &r.Subscribers, calls.String)
	calls.List(f, &r.Terms, termFields)
	calls.Int(f, &r.PurgePartitions)
}
