package ops

import (
	"context"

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

type acceptTagsKey struct{}

// AcceptTags returns a context in which Status accepts account.Monitoring, and MayAlterCluster account.Administrator.
// The front end must pass on no more of the result than RabbitMQ shows.
func AcceptTags(ctx context.Context) context.Context {
	return context.WithValue(ctx, acceptTagsKey{}, true)
}

// orAcceptedTag returns the Op.Authorize of an operation that AcceptTags opens to a tag.
func orAcceptedTag(tag account.Tag) func(Guard) error {
	return func(g Guard) error {
		if g.Context.Value(acceptTagsKey{}) != nil && g.HasTag(tag) {
			return nil
		}
		return g.CheckTarget()
	}
}
