package broker

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/keys"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// keysAPI has the operations by key for front ends.
type keysAPI interface{ keys.Operations }

func (b *Broker) verifyKeys(ctx context.Context, t *metadata.Topic, from map[api.PartitionID]record.Offset) error {
	return b.keys.VerifyPlacement(ctx, t, from)
}

func (b *Broker) checkKeys(t *metadata.Topic, p int32, next partition.Check) partition.Check {
	return b.keys.CheckPlacement(t, p, next)
}
