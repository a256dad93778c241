package anywhere

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Fetcher reads a partition at its leader.
type Fetcher interface {
	FetchAnywhere(context.Context, api.FetchAnywhereRequest) (api.FetchResult, error)
}

// ReadFunc reads one batch of a partition at a time, for the searches of package record.
func ReadFunc(ctx context.Context, f Fetcher, tp api.TopicPartition) record.ReadFunc {
	return func(from record.Offset) (record.Read, error) {
		res, err := f.FetchAnywhere(ctx, api.FetchAnywhereRequest{TopicPartition: tp, Offset: from, MaxBytes: 1})
		return res.Read, err
	}
}
