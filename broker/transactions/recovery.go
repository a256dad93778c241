package transactions

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/broker/txn"
)

// markFor returns txn.Config.Mark for a coordinator partition. While a recovery holds that partition, the coordinator
// writes no markers. It may have lost a commit that some participants have, so its timeout must not abort the others.
// The recovery ends those transactions in all participants, and then forgets them.
func (t *Transactions) markFor(p service.Partition) func(context.Context, []txn.Marker) error {
	h, isReplica := p.(*replicas.Replica)
	return func(ctx context.Context, markers []txn.Marker) error {
		if isReplica && t.route.Metadata.Latest().Recovering(h.Group) {
			return nil
		}
		return t.mark(ctx, markers)
	}
}
