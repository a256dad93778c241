package transactions

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/txn"
)

// What brokers ask one another about transactions.
//
// methodRegister asks the coordinator of a transaction to add participants, or whether they have been added. methodMark
// has the leader of a partition end a transaction there.
var (
	methodRegister = calls.Method[registerRequest, txn.Registration]{Number: peercall.TransactionsRegister,
		Request:  registerFields,
		Response: registrationFields}
	methodMark = calls.Method[txn.Marker, struct{}]{Number: peercall.TransactionsMark, Request: markerFields,
		Response: calls.Nothing}
	methodAdmin = calls.Method[adminRequest, adminReply]{Number: peercall.TransactionsAdmin,
		Request:  adminRequestFields,
		Response: adminReplyFields}
)

func registerFields(f *calls.Fields, r *registerRequest) {
	calls.String(f, &r.Ref.TransactionalID)
	producerFields(f, &r.Ref.Producer)
	calls.Uint(f, &r.Ref.Connection)
	calls.List(f, &r.Participants, participantFields)
	calls.Bool(f, &r.Verify)
}

func producerFields(f *calls.Fields, p *api.ProducerID) {
	calls.Int(f, &p.ID)
	calls.Int(f, &p.Epoch)
}

func participantFields(f *calls.Fields, p *txn.Participant) {
	calls.TopicPartition(f, &p.TopicPartition)
	calls.Uint(f, &p.ID)
}

func registrationFields(f *calls.Fields, r *txn.Registration) {
	calls.Uint(f, &r.Number)
	calls.Int(f, &r.CoordinatorEpoch)
}

func markerFields(f *calls.Fields, m *txn.Marker) {
	participantFields(f, &m.Participant)
	calls.Int(f, &m.ProducerID)
	calls.Int(f, &m.Epoch)
	calls.Bool(f, &m.Commit)
	calls.Int(f, &m.CoordinatorEpoch)
	calls.Uint(f, &m.Number)
}

func adminRequestFields(f *calls.Fields, r *adminRequest) {
	calls.String(f, &r.Op)
	calls.String(f, &r.ID)
	calls.List(f, &r.Questions, questionFields)
}

func questionFields(f *calls.Fields, q *txn.Question) {
	participantFields(f, &q.Participant)
	calls.Int(f, &q.ProducerID)
	calls.Uint(f, &q.Number)
}

func adminReplyFields(f *calls.Fields, r *adminReply) {
	calls.List(f, &r.Transactions, transactionFields)
	calls.List(f, &r.Running, calls.Bool)
	calls.List(f, &r.Partitions, calls.Int)
}

func transactionFields(f *calls.Fields, t *api.TransactionDescription) {
	calls.String(f, &t.TransactionalID)
	calls.Int(f, &t.Coordinator)
	calls.String(f, &t.State)
	producerFields(f, &t.Producer)
	calls.Int(f, &t.Timeout)
	calls.Time(f, &t.Began)
	calls.List(f, &t.Partitions, calls.TopicPartition)
}
