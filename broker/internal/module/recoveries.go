package module

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Recoveries is a module's part in a recovery from a lost quorum. Each Raft group may have lost the end of its log, so
// the module's state may be ahead of or behind the metadata, the records, and what clients and brokers remember.
// Positions in partitions need no change, because no offset is used twice. Nor is a partition ID or a producer ID.
type Recoveries interface {
	// Reconcile adapts the module's state in the partitions for which Host.Route.Recovering returns a replica. It runs
	// on each broker that leads any partition, while clients are kept off the recovered ones. It is repeated after any
	// failure, so it must be idempotent. The findings are sentences for the operator's report.
	Reconcile(context.Context, *metadata.Recovery) (findings []string, _ error)
}

// Reconcile returns the findings of all modules.
func (s *Set) Reconcile(ctx context.Context, r *metadata.Recovery) (all []string, _ error) {
	err := s.each(func(m Module) error {
		findings, err := m.Reconcile(ctx, r)
		all = append(all, findings...)
		return err
	})
	return all, err
}
