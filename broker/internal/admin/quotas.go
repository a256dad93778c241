package admin

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/quota"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// limitsAt are the quotas of one revision.
type limitsAt struct {
	*quota.Rules
	revision uint64
}

// LimitsNow are the quotas in force. They are arranged anew when they have changed.
func (ad *Admin) LimitsNow() *quota.Rules {
	s := ad.node.Latest()
	l := ad.limits.Load()
	if l == nil || l.revision != s.QuotaRevision {
		l = &limitsAt{quota.NewRules(s.Quotas), s.QuotaRevision}
		ad.limits.Store(l)
	}
	return l.Rules
}

// DescribeQuotas implements api.Quotas.
func (ad *Admin) DescribeQuotas(ctx context.Context, f api.QuotaFilter) ([]api.Quota, error) {
	ad.route.Sync(ctx)
	var out []api.Quota
	for _, q := range ad.node.Latest().Quotas {
		if quota.Matches(f, q.Entity) {
			out = append(out, q)
		}
	}
	return out, nil
}

// AlterQuotas implements api.Quotas. Quotas are kept apart from users, as in Kafka: a user who is deleted keeps his,
// and has them again when he comes back.
func (ad *Admin) AlterQuotas(ctx context.Context, changes []api.QuotaChange, validateOnly bool) []error {
	errs := make([]error, len(changes))
	cmd := &metadata.AlterQuotas{}
	for i := range changes {
		if errs[i] = quota.Check(&changes[i]); errs[i] == nil {
			cmd.Changes = append(cmd.Changes, changes[i])
		}
	}
	if len(cmd.Changes) == 0 {
		return errs
	}
	err := ad.alterQuotas(ctx, cmd, validateOnly)
	for i := range errs {
		if errs[i] == nil {
			errs[i] = err
		}
	}
	return errs
}

func (ad *Admin) alterQuotas(ctx context.Context, cmd *metadata.AlterQuotas, validateOnly bool) error {
	s, err := ad.route.UpToDate(ctx)
	if err != nil {
		return err
	}
	if level, err := ad.route.Level(feature.Quotas, api.CodeControllerNotAvailable); err != nil {
		return err
	} else if level < feature.Quotas {
		return api.Errorf(api.CodePolicyViolation,
			"quotas need feature level %d and the cluster has %d: upgrade all brokers first", feature.Quotas, level)
	}
	if validateOnly {
		_, _, err := metadata.Next(s, s.Version+1, cmd)
		return err
	}
	return ad.route.Change(ctx, cmd)
}

// Throttled implements api.Quotas for callers without any.
func (ad *Admin) Throttled(api.Usage) time.Duration { return 0 }

// Busy implements api.Quotas for callers without any.
func (ad *Admin) Busy() func() { return idle }

func idle() {}
