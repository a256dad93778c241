package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// DescribeTransactions, version 0 (KIP-664). Any broker answers.

func (s *service) describeTransactions(ctx context.Context, _ *request, req *kmsg.DescribeTransactionsRequest) reply {
	resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
	ids := once(req.TransactionalIDs)
	resp.TransactionStates = make([]kmsg.DescribeTransactionsResponseTransactionState, len(ids))
	each(len(ids), func(i int) {
		d, err := s.broker.DescribeTransaction(ctx, ids[i])
		resp.TransactionStates[i] = describedTransaction(ids[i], &d, err)
	})
	return resp
}

func describedTransaction(
	id string, d *api.TransactionDescription, err error,
) kmsg.DescribeTransactionsResponseTransactionState {
	out := kmsg.NewDescribeTransactionsResponseTransactionState()
	out.TransactionalID, out.ErrorCode = id, codeOf(err, transaction)
	if err != nil {
		return out
	}
	out.State, out.TimeoutMillis, out.ProducerID, out.ProducerEpoch = d.State, int32(d.Timeout.Milliseconds()),
		d.Producer.ID, d.Producer.Epoch
	out.StartTimestamp = -1
	if !d.Began.IsZero() {
		out.StartTimestamp = d.Began.UnixMilli()
	}
	for _, tp := range d.Partitions { // sorted
		if n := len(out.Topics); n == 0 || out.Topics[n-1].Topic != tp.Topic {
			t := kmsg.NewDescribeTransactionsResponseTransactionStateTopic()
			t.Topic = tp.Topic
			out.Topics = append(out.Topics, t)
		}
		t := &out.Topics[len(out.Topics)-1]
		t.Partitions = append(t.Partitions, tp.Partition)
	}
	return out
}
