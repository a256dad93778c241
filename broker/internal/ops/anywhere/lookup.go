package anywhere

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/replay"
)

// OffsetLister is the part of a broker that Lookup needs.
type OffsetLister interface {
	ListOffsetAnywhere(context.Context, api.TopicPartition, api.Position) (api.ListedOffset, error)
}

// Lookup finds offsets in a partition for the checks of package replay.
func Lookup(ctx context.Context, b OffsetLister, tp api.TopicPartition) replay.Lookup {
	return func(ms int64) (int64, error) {
		at := api.Position{Kind: api.PositionTimestamp, Timestamp: ms}
		switch ms {
		case replay.LogStart:
			at = api.Position{Kind: api.PositionEarliest}
		case replay.LogEnd:
			at = api.Position{Kind: api.PositionLatest}
		}
		listed, err := b.ListOffsetAnywhere(ctx, tp, at)
		return int64(listed.Offset), err
	}
}
