package kafka

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/regexlimit"
)

// ListTransactions, versions 0 to 2 (KIP-664), lists the transactions that this broker coordinates. v1: filter by
// duration (KIP-994); v2: filter by pattern (KIP-1152).

func (s *service) listTransactions(ctx context.Context, _ *request, req *kmsg.ListTransactionsRequest) reply {
	resp := req.ResponseKind().(*kmsg.ListTransactionsResponse)
	pattern, err := regexlimit.CompileWhole(orEmpty(req.TransactionalIDPattern))
	if err != nil {
		resp.ErrorCode = errInvalidRegexp
		return resp
	}
	for _, state := range req.StateFilters {
		if !slices.Contains(api.TransactionStates, state) {
			resp.UnknownStateFilters = append(resp.UnknownStateFilters, state)
		}
	}
	list, err := s.broker.ListTransactionsHere(ctx)
	resp.ErrorCode = codeOf(err, transaction)
	if err != nil && api.CodeOf(err).Retriable() {
		resp.ErrorCode = errCoordinatorLoading // Java's client tries again only after this one
	}
	for _, d := range list {
		switch {
		case len(req.StateFilters) > 0 && !slices.Contains(req.StateFilters, d.State),
			len(req.ProducerIDFilters) > 0 && !slices.Contains(req.ProducerIDFilters, d.Producer.ID),
			req.DurationFilterMillis >= 0 &&
				(d.Began.IsZero() || time.Since(d.Began).Milliseconds() <= req.DurationFilterMillis),
			orEmpty(req.TransactionalIDPattern) != "" && !pattern.MatchString(d.TransactionalID):
			continue
		}
		t := kmsg.NewListTransactionsResponseTransactionState()
		t.TransactionalID, t.ProducerID, t.TransactionState = d.TransactionalID, d.Producer.ID, d.State
		resp.TransactionStates = append(resp.TransactionStates, t)
	}
	return resp
}
