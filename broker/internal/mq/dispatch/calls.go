package dispatch

import (
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

var (
	methodStatus = calls.Method[statusRequest, []statusReply]{
		Number: peercall.MessagingStatus, Request: statusRequestFields, Response: calls.ListOf(statusReplyFields),
	}
	methodPurge = calls.Method[purgeRequest, int64]{Number: peercall.MessagingPurge, Request: purgeFields,
		Response: calls.Int[int64]}
)

type statusRequest struct {
	queues []mq.QueueID
	use    bool
}

type statusReply struct {
	found         bool
	ready, locked int64
	consumers     []mq.ConsumerInfo
	purgeTicket   uint64
	consumerCount int
	dead, delayed int64
	statistics    mq.QueueStatistics
}

type purgeRequest struct {
	queue  mq.QueueID
	ticket uint64
}

func queueIDFields(f *calls.Fields, id *mq.QueueID) {
	b := id[:]
	calls.Bytes(f, &b)
	copy(id[:], b)
}

func statusRequestFields(f *calls.Fields, r *statusRequest) {
	calls.List(f, &r.queues, queueIDFields)
	calls.Bool(f, &r.use)
}

func statusReplyFields(f *calls.Fields, r *statusReply) {
	calls.Bool(f, &r.found)
	calls.Int(f, &r.ready)
	calls.Int(f, &r.locked)
	calls.List(f, &r.consumers, ConsumerFields)
	calls.Uint(f, &r.purgeTicket)
	calls.Int(f, &r.consumerCount)
	calls.Int(f, &r.dead)
	calls.Int(f, &r.delayed)
	calls.Part(f, &r.statistics, statisticsFields)
}

// ConsumerFields describes a consumer between brokers.
func ConsumerFields(f *calls.Fields, c *mq.ConsumerInfo) {
	calls.Int(f, &c.Owner.Broker)
	calls.Uint(f, &c.Owner.Epoch)
	calls.Uint(f, &c.Owner.Serial)
	calls.Uint(f, &c.Channel)
	calls.String(f, &c.Tag)
	calls.Int(f, &c.Priority)
	calls.Int(f, &c.Prefetch)
	calls.Bool(f, &c.NoAck)
	calls.Bool(f, &c.Exclusive)
	calls.Bool(f, &c.Active)
	calls.String(f, &c.Selector)
	calls.Bool(f, &c.Pull)
	calls.Bool(f, &c.Sole)
}

func purgeFields(f *calls.Fields, r *purgeRequest) {
	queueIDFields(f, &r.queue)
	calls.Uint(f, &r.ticket)
}
