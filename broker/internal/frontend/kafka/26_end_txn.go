package kafka

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// EndTxn, versions 0 to 5. v2: PRODUCER_FENCED; v3: flexible; v5: the producer ID and epoch for the next transaction
// (KIP-890).

func (s *service) endTxn(ctx context.Context, r *request, req *kmsg.EndTxnRequest) reply {
	resp := req.ResponseKind().(*kmsg.EndTxnResponse)
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	id, err := s.broker.EndTransaction(ctx, api.EndTransactionRequest{
		TransactionRef: r.transaction(req.TransactionalID, req.ProducerID, req.ProducerEpoch), Commit: req.Commit,
		NextEpoch: req.Version >= 5,
		// Older clients register partitions by themselves, and pause for long if they come before the markers are written.
		Prompt: req.Version >= 5,
	})
	if errors.Is(err, api.ErrOldConnection) {
		r.conn.log.Info("dropping a stale EndTxn request and its connection", "error", err)
		return nil
	}
	if err != nil {
		resp.ErrorCode = orOlder(codeOf(err, transaction), req.Version, 2)
		return resp
	}
	if req.Version >= 5 {
		resp.ProducerID, resp.ProducerEpoch = id.ID, id.Epoch
	}
	return resp
}
