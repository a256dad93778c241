package commit

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/publish"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// callTimeout bounds one request.
const callTimeout = 10 * time.Second

// prepare stores the acknowledgements for one queue. With doubtful, they may be stored in spite of an error.
func (s *Service) prepare(ctx context.Context, part *acks, req prepareRequest) (doubtful bool, err error) {
	req.target, req.deliveries = targetOf(part.queue), part.deliveries
	req.subscription = part.queue.Subscription
	var held bool
	err = s.ask(ctx, req.partition(), func(ctx context.Context, to raft.ServerAddress) (err error) {
		held, err = methodPrepare.Call(ctx, s.route.Peers, to, req)
		doubtful = doubtful || err != nil && api.CodeOf(err) != api.CodeConcurrentTransactions
		return err
	})
	if err == nil && !held {
		err = errStale(part.queue)
	}
	return doubtful, err
}

// append stores the messages for one queue. With doubtful, a batch may be stored in spite of an error.
func (s *Service) append(ctx context.Context, part *sends, ref api.TransactionRef) (doubtful bool, err error) {
	q := part.queue
	req := appendRequest{target: targetOf(q), transactionalID: ref.TransactionalID, sizes: part.sizes()}
	options := record.BuilderOptions{ProducerID: ref.Producer.ID, ProducerEpoch: ref.Producer.Epoch}
	if ref.TransactionalID != "" {
		options.Attributes = record.Transactional
	}
	var inDoubt idempotent.Doubt
	for _, batch := range part.batches {
		if req.batch, err = encode(batch, options, s.cfg.Now().UnixMilli(), s.route.Metadata.Level()); err != nil {
			return bool(inDoubt), api.Errorf(api.CodeInvalidRecord, "encoding a message: %w", err)
		}
		var fits bool
		err = s.ask(ctx, req.partition(), func(ctx context.Context, to raft.ServerAddress) (err error) {
			inDoubt.Hint().Set(req.batch)
			fits, err = methodAppend.Call(ctx, s.route.Peers, to, req)
			inDoubt.Note(s.route.CallError(err, nil))
			if inDoubt {
				req.sizes = nil // a batch that may be stored already must not be refused
			}
			return err
		})
		if err == nil && !fits {
			err = mq.Refuse(mq.Full, "queue '%s' in vhost '%s' is at its length limit", q.Name.Name, q.Name.VHost)
		}
		if err != nil {
			return bool(inDoubt), err
		}
		options.BaseSequence, req.sizes = options.BaseSequence+int32(len(batch)), nil
	}
	return false, nil
}

func encode(batch []entry, options record.BuilderOptions, now int64, level feature.Level) ([]byte, error) {
	builder := record.NewBuilder(options)
	for _, e := range batch {
		if err := builder.Append(publish.Record(e.message, e.to, now, level)); err != nil {
			return nil, err
		}
	}
	return builder.Take()
}

// ask calls the leader of a partition, and again after errors that may pass, until ctx ends.
func (s *Service) ask(
	ctx context.Context, tp api.TopicPartition, call func(context.Context, raft.ServerAddress) error,
) error {
	if err := ctx.Err(); err != nil {
		return s.route.Error(err, nil)
	}
	id, _ := s.route.Identify(tp)
	c := route.LeaderCall{Partition: tp, ID: id, Idempotent: true, AttemptTimeout: callTimeout, AlsoRetry: worthWaiting}
	_, err := route.CallLeader(ctx, s.route, c, func(ctx context.Context, to raft.ServerAddress) (struct{}, error) {
		return struct{}{}, call(ctx, to)
	})
	return err
}

// worthWaiting reports whether a commit waits for an error to pass. A full disk or queue fails it at once.
func worthWaiting(err error) bool {
	return route.Retriable(err) && api.CodeOf(err) != api.CodeStorageFull
}
