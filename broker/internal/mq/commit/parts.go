package commit

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/publish"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// callTimeout bounds one request.
	callTimeout = 10 * time.Second
	// leaderCheck is how often an unanswered request checks whether its leader was replaced.
	leaderCheck = 200 * time.Millisecond
)

// prepare stores the acknowledgements for one queue. With doubtful, they may be stored in spite of an error.
func (s *Service) prepare(ctx context.Context, part *acks, req prepareRequest) (doubtful bool, err error) {
	req.target, req.deliveries = target{part.queue.Topic, part.queue.ID}, part.deliveries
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
	req := appendRequest{target: target{q.Topic, q.ID}, transactionalID: ref.TransactionalID, sizes: part.sizes()}
	options := record.BuilderOptions{ProducerID: ref.Producer.ID, ProducerEpoch: ref.Producer.Epoch}
	if ref.TransactionalID != "" {
		options.Attributes = record.Transactional
	}
	for _, batch := range part.batches {
		if req.batch, err = encode(batch, options, s.cfg.Now().UnixMilli()); err != nil {
			return doubtful, api.Errorf(api.CodeInvalidRecord, "encoding a message: %w", err)
		}
		var fits bool
		err = s.ask(ctx, req.partition(), func(ctx context.Context, to raft.ServerAddress) (err error) {
			fits, err = methodAppend.Call(ctx, s.route.Peers, to, req)
			if err != nil && !route.NotStored(s.route.CallError(err, nil)) {
				doubtful, req.sizes = true, nil // a batch that may be stored already must not be refused
			}
			return err
		})
		if err == nil && !fits {
			err = mq.Refuse(mq.Full, "queue '%s' in vhost '%s' is at its length limit", q.Name.Name, q.Name.VHost)
		}
		if err != nil {
			return doubtful, err
		}
		options.BaseSequence, req.sizes = options.BaseSequence+int32(len(batch)), nil
	}
	return false, nil
}

func encode(batch []entry, options record.BuilderOptions, now int64) ([]byte, error) {
	builder := record.NewBuilder(options)
	for _, e := range batch {
		if err := builder.Append(publish.Record(e.message, e.to, now)); err != nil {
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
	var final error
	_, err := route.AskLeader(ctx, s.route, tp, func(ctx context.Context, to raft.ServerAddress) (struct{}, error) {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		defer time.AfterFunc(leaderCheck, func() { s.awaitReplaced(ctx, tp, to); cancel() }).Stop()
		err := call(ctx, to)
		if now, _ := s.route.Identify(tp); err != nil && (now != id || api.CodeOf(err) == api.CodeStorageFull) {
			final, err = s.route.CallError(err, &tp), nil
		}
		return struct{}{}, err
	})
	if final != nil {
		return final
	}
	return err
}

// awaitReplaced returns when ctx ends, or a partition has another leader. A broker that is cut off never answers.
func (s *Service) awaitReplaced(ctx context.Context, tp api.TopicPartition, asked raft.ServerAddress) {
	for ctx.Err() == nil {
		if p := s.route.Metadata.Latest().Find(tp); p != nil {
			if leader := s.route.Leader(p); leader != api.NoBroker && metadata.ServerAddress(leader) != asked {
				return
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(leaderCheck):
		}
	}
}
