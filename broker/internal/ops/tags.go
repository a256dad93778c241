package ops

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// RabbitMQ's user tags stand in for an ACL on the cluster, but only in the operations that ask for them. No tag gives
// access to a plain topic, to ACLs or to another tenant.

// Standing says what applies to a user besides its account.
type Standing struct {
	// Super says that the user needs no ACLs in its tenant.
	Super bool
	// Allowed and Denied say that an ACL of that kind names the user. Those for all users do not count.
	Allowed, Denied bool
	// AltersCluster says that such an ACL lets the user alter the cluster or its tenant, from some host.
	AltersCluster bool
}

// HasTag reports whether the caller has a tag. A user whom an ACL denies anything is no administrator, because it could
// create a user without that denial.
func (p Permissions) HasTag(tag account.Tag) bool {
	rules := p.Rules()
	if tag == account.Administrator && rules.Standing(p.Who.Principal).Denied {
		return false
	}
	return rules.Account(p.Who.Principal).Has(tag)
}

// HasTagFor is HasTag for something with a stored name, which may be empty. For account.Policymaker the name is that
// of a virtual host, in which the caller needs a permission unless it is an administrator.
func (p Permissions) HasTagFor(tag account.Tag, name string) bool {
	if name != "" && tenancy.Of(name) != p.Tenant() || !p.HasTag(tag) {
		return false
	}
	return tag != account.Policymaker || p.HasTag(account.Administrator) ||
		p.Rules().Account(p.Who.Principal).In(tenancy.Local(name)) != nil
}

// CheckTag is CheckConfined, and also passes a caller for whom HasTagFor is true.
func (g Guard) CheckTag(tag account.Tag, name string) error {
	if g.HasTagFor(tag, name) {
		return nil
	}
	return g.CheckConfined(name)
}

// tagAccepted is the argument of a call that a tag may authorize.
type tagAccepted struct{}

// StatusForMonitoring is Status, and also accepts a caller with account.Monitoring. The front end must pass on no more
// of the result than RabbitMQ shows.
func StatusForMonitoring(ctx context.Context, b api.Broker) (api.ClusterStatus, error) {
	chain, ok := b.(*chained)
	if !ok {
		return b.Status(ctx)
	}
	return call1(ctx, chain, Status, func(next api.Broker, ctx context.Context, _ tagAccepted) (api.ClusterStatus, error) {
		return StatusForMonitoring(ctx, next)
	}, tagAccepted{})
}

// MayAdminister is MayAlterCluster, and also accepts a caller with account.Administrator.
func MayAdminister(ctx context.Context, b api.Broker) error {
	chain, ok := b.(*chained)
	if !ok {
		return b.MayAlterCluster(ctx)
	}
	return do1(ctx, chain, MayAlterCluster, func(next api.Broker, ctx context.Context, _ tagAccepted) error {
		return MayAdminister(ctx, next)
	}, tagAccepted{})
}

// orAcceptedTag returns the Op.Authorize of an operation that the argument tagAccepted opens to a tag.
func orAcceptedTag(tag account.Tag) func(Guard) error {
	return func(g Guard) error {
		if _, accepted := g.Arg.(*tagAccepted); accepted && g.HasTag(tag) {
			return nil
		}
		return g.CheckTarget()
	}
}
