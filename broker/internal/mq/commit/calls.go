package commit

import (
	"bytes"
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/route"
)

// target is a partition of a durable queue.
type target struct {
	topic string
	id    mq.QueueID // of the topic
	part  int32      // other than 0 from feature.TopicQueues on
}

func targetOf(q *mq.Queue) target { return target{topic: q.Topic, id: q.TopicID, part: q.Partition} }

func (t target) partition() api.TopicPartition {
	return api.TopicPartition{Topic: t.topic, Partition: t.part}
}

type appendRequest struct {
	target
	transactionalID string // empty in a one-phase commit
	batch           []byte
	sizes           []int // of all messages for the queue; nil: the length limit does not apply
}

type prepareRequest struct {
	target
	ref          api.TransactionRef // zero in a one-phase commit
	number       uint64             // of a one-phase commit
	deliveries   []queue.Item
	subscription string // other than "" from feature.TopicQueues on
}

var (
	methodInit = calls.Method[api.InitTransactionsRequest, api.ProducerID]{
		Number: peercall.MessagingTxnInit, Response: producerFields,
		Request: func(f *calls.Fields, r *api.InitTransactionsRequest) {
			calls.String(f, &r.TransactionalID)
			calls.Int(f, &r.Timeout)
		},
	}
	methodEnd = calls.Method[api.EndTransactionRequest, api.ProducerID]{
		Number: peercall.MessagingTxnEnd, Response: producerFields,
		Request: func(f *calls.Fields, r *api.EndTransactionRequest) {
			refFields(f, &r.TransactionRef)
			calls.Bool(f, &r.Commit)
			calls.Bool(f, &r.NextEpoch)
		},
	}
	// methodAppend returns false if the messages are beyond the queue's length limit.
	methodAppend = calls.Method[appendRequest, bool]{
		Number: peercall.MessagingTxnAppend, Response: calls.Bool,
		Request: func(f *calls.Fields, r *appendRequest) {
			targetFields(f, &r.target)
			calls.String(f, &r.transactionalID)
			calls.Bytes(f, &r.batch)
			calls.List(f, &r.sizes, calls.Int)
			calls.Int(f, &r.part)
		},
	}
	// methodPrepare returns false if a lock is gone.
	methodPrepare = calls.Method[prepareRequest, bool]{
		Number: peercall.MessagingTxnPrepare, Response: calls.Bool,
		Request: func(f *calls.Fields, r *prepareRequest) {
			targetFields(f, &r.target)
			refFields(f, &r.ref)
			calls.Uint(f, &r.number)
			calls.List(f, &r.deliveries, func(f *calls.Fields, it *queue.Item) {
				calls.Int(f, &it.Offset)
				calls.Uint(f, &it.Turn)
			})
			calls.Int(f, &r.part)
			calls.String(f, &r.subscription)
		},
	}
)

func targetFields(f *calls.Fields, t *target) {
	calls.String(f, &t.topic)
	id := t.id[:]
	calls.Bytes(f, &id)
	copy(t.id[:], id)
}

func producerFields(f *calls.Fields, p *api.ProducerID) {
	calls.Int(f, &p.ID)
	calls.Int(f, &p.Epoch)
}

func refFields(f *calls.Fields, r *api.TransactionRef) {
	calls.String(f, &r.TransactionalID)
	producerFields(f, &r.Producer)
}

// Serve answers other brokers from now on.
func (s *Service) Serve() {
	methodInit.Handle(s.route.Peers, route.Coded(s.route, s.cfg.Coordinators.InitTransactions))
	methodEnd.Handle(s.route.Peers, route.Coded(s.route, s.cfg.Coordinators.EndTransaction))
	methodAppend.Handle(s.route.Peers, route.Coded(s.route, s.onAppend))
	methodPrepare.Handle(s.route.Peers, route.Coded(s.route, s.onPrepare))
}

// led returns a queue that this broker leads.
func (s *Service) led(t target) (*replicas.Replica, *queue.Service, error) {
	h, err := s.route.LedHereNow(t.partition())
	if err != nil {
		return nil, nil, err
	}
	service, ok := h.Service().(*queue.Service)
	if topic, _ := h.Assigned(); !ok || mq.QueueID(topic.ID) != t.id {
		return nil, nil, route.UnknownPartition(t.partition())
	}
	return h, service, nil
}

func (s *Service) onPrepare(ctx context.Context, req prepareRequest) (bool, error) {
	h, service, err := s.led(req.target)
	if err != nil {
		return false, err
	}
	group := service.Subscription(req.subscription)
	return group.Prepare(ctx, req.ref.Producer.ID, req.deliveries, func() (uint64, error) {
		if req.ref.TransactionalID == "" {
			return req.number, nil
		}
		return s.cfg.Coordinators.Enlist(ctx, req.ref, h)
	})
}

func (s *Service) onAppend(ctx context.Context, req appendRequest) (bool, error) {
	store := func() error {
		done := make(chan error, 1)
		s.cfg.Log.AppendAsync(ctx, api.AppendRequest{TopicPartition: req.partition(), TopicID: req.id[:],
			TransactionalID: req.transactionalID, Batch: bytes.Clone(req.batch), SkipValidation: true},
			func(_ api.AppendResult, err error) { done <- err })
		select {
		case err := <-done:
			if err != nil && api.CodeOf(err) == api.CodeDuplicateSequence {
				return nil
			}
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if len(req.sizes) == 0 {
		return true, store()
	}
	_, service, err := s.led(req.target)
	if err != nil {
		return false, err
	}
	refused, err := service.Admit(ctx, req.sizes, store)
	return len(refused) == 0, err
}
