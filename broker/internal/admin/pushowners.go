package admin

import (
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Brokers push messages on behalf of a subscription's owner: the principal that last set its push configuration.
// Pushes pause while the owner lacks a permission, and the messages stay in the subscription.

// callerKey is the context key under which WithCaller passes the caller to AlterGroup. Requests have no field for the
// caller, so a front end cannot name another one.
type callerKey struct{}

// WithCaller tells AlterGroup who calls it.
func WithCaller(ctx context.Context, c api.Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// callerAsPushOwner returns nil if the caller is not authenticated.
func (ad *Admin) callerAsPushOwner(ctx context.Context) *metadata.PushOwner {
	c, _ := ctx.Value(callerKey{}).(api.Caller)
	if c.Principal.Type != api.UserPrincipal || c.Principal == api.Anonymous && !ad.cfg.Guarded {
		return nil
	}
	name := c.Principal.Name
	registered := ad.node.Latest().Users[name] != nil || api.CheckSession(ctx) != nil // it may just have been deleted
	return &metadata.PushOwner{User: name, Host: c.Host, Registered: registered}
}

// setsPushOwner reports whether a request makes its caller the owner. A request that replaces all settings repeats the
// endpoint even if it is about something else, such as a label. That must not resume a paused subscription.
func setsPushOwner(req *api.AlterGroupRequest, old map[string]string) bool {
	endpoint := catalog.Endpoint(req.Set)
	return endpoint != "" && (endpoint != catalog.Endpoint(old) || !req.Replace || req.OwnPush)
}

// PushPaused returns the reason why a subscription must not be pushed, or "" if there is none.
func (ad *Admin) PushPaused(s *metadata.State, subscription, topic string) string {
	owner, ok := s.PushOwner(subscription)
	if !ok || topic == "" || !ad.cfg.Guarded {
		return ""
	}
	who, rules := owner.Principal(), ad.RulesNow()
	switch {
	case owner.Deleted:
		return fmt.Sprintf("its owner %q was deleted", who)
	case !rules.Allows(who, owner.Host, api.OpRead, api.ResourceTopic, topic):
		return fmt.Sprintf("its owner %q may not read topic %q", who, topic)
	case !rules.Allows(who, owner.Host, api.OpRead, api.ResourceGroup, subscription):
		return fmt.Sprintf("its owner %q may not read group %q", who, subscription)
	case !rules.Allows(who, owner.Host, api.OpAlter, api.ResourceCluster, api.ClusterName):
		return fmt.Sprintf("its owner %q may not alter the cluster", who)
	}
	return ""
}

// pushWarningsMax bounds the subscriptions that the cluster's status lists.
const pushWarningsMax = 1000

// pushWarnings lists the push subscriptions that are paused, and then those without an owner. They are not problems of
// the cluster: a revoked permission must not hold up a rolling restart.
func (ad *Admin) pushWarnings(s *metadata.State) []string {
	if !ad.cfg.Guarded {
		return nil
	}
	var paused, unowned []string
	for _, name := range ad.pushes.in(s) {
		set := s.Group(name)
		topic := s.SubscribedTopic(set[api.SubscriptionTopic])
		if s.Catalog.Traits(catalog.Group(name)).Detached || topic == "" {
			continue
		}
		if _, owned := s.PushOwner(name); !owned {
			unowned = append(unowned, fmt.Sprintf("push subscription %q has no recorded owner, so ACLs do not apply to it; "+
				"set its push configuration again as the intended owner", name))
		} else if reason := ad.PushPaused(s, name, topic); reason != "" {
			paused = append(paused, fmt.Sprintf("push subscription %q is paused: %s", name, reason))
		}
	}
	all := slices.Concat(paused, unowned)
	if more := len(all) - pushWarningsMax; more > 0 {
		return append(all[:pushWarningsMax], fmt.Sprintf("%d more push subscriptions are paused or have no owner", more))
	}
	return all
}
