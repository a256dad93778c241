package dispatch

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/partition"
)

// EnforceOnce is one round of Service.Enforce for a partition. It takes times that the admin API cannot express.
func EnforceOnce(ctx context.Context, l pulsar.Leader, p pulsar.Policies) error {
	return l.(*leader).enforce(ctx, p)
}

// ServiceOf returns the service of a leader's broker.
func ServiceOf(l pulsar.Leader) *Service { return l.(*leader).service }

// Demote makes a partition read-only, as a switchover does.
func Demote(ctx context.Context, l pulsar.Leader) error {
	_, err := l.(*leader).log.SetRole(ctx, partition.Role{Mode: partition.ModeReadOnly, Epoch: 1})
	return err
}

// CountInFlight makes it seem that so many bytes were in flight when the compaction threshold was last checked.
func CountInFlight(ctx context.Context, term pulsar.Leader, bytes int64) error {
	l := term.(*leader)
	return l.withPolicyState(ctx, func() error {
		l.policy.uncompacted.accepted += bytes
		return nil
	})
}
