package account

import (
	"regexp"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// defaultExchange is the name under which permissions know the default exchange.
const defaultExchange = "amq.default"

// Permits reports whether the permissions of a user cover an access, by RabbitMQ's rules. Both names are stored names.
// It does not know whether the name of a queue is that of a plain topic. The account may be nil.
func (a *Account) Permits(user string, need destination.Access) bool {
	tenant, vhost := tenancy.Split(need.Name.VHost)
	p := a.In(vhost)
	if p == nil || tenant != tenancy.Of(user) || need.Use == destination.ACLsOnly {
		return false
	}
	if need.Op == api.OpDescribe {
		return true
	}
	expression, ok := p.expressionFor(need.Op)
	if !ok {
		return false
	}
	name := need.Name.Name
	switch {
	case need.Scope == destination.OneTopic, need.Scope == destination.TopicsLike:
		anyKey := need.Scope == destination.TopicsLike && need.Op == api.OpWrite
		return matches(expression, destination.TopicExchange) &&
			a.permitsKey(user, need, destination.TopicExchange, name, anyKey)
	case need.Use == destination.ExchangeWithKey, need.Use == destination.ExchangeWithAnyKey:
		return matches(expression, name) &&
			a.permitsKey(user, need, name, need.Key, need.Use == destination.ExchangeWithAnyKey)
	case need.Scope == destination.EveryQueue && need.Op == api.OpWrite:
		// In the default virtual host, the default exchange also leads to all plain topics.
		return vhost != destination.DefaultVHost && matches(expression, defaultExchange)
	case need.Op == api.OpWrite && (need.Use == destination.Queue || need.Use == destination.DurableQueue):
		return matches(expression, defaultExchange)
	}
	return matches(expression, name)
}

func (p *Permission) expressionFor(op api.Operation) (expression string, ok bool) {
	switch op {
	case api.OpCreate, api.OpDelete:
		return p.Configure, true
	case api.OpWrite:
		return p.Write, true
	case api.OpRead:
		return p.Read, true
	}
	return "", false
}

// permitsKey applies the topic permission of an exchange. Without one, all keys are permitted.
func (a *Account) permitsKey(user string, need destination.Access, exchange, key string, anyKey bool) bool {
	vhost := tenancy.Local(need.Name.VHost)
	p := find(a.Topics, TopicPermission{VHost: vhost, Exchange: exchange}, TopicPermission.compare)
	if p == nil || need.Op != api.OpRead && need.Op != api.OpWrite {
		return true
	}
	expression := p.Read
	if need.Op == api.OpWrite {
		expression = p.Write
	}
	if anyKey {
		return matchesAll(expression)
	}
	if strings.Contains(expression, "{") {
		expression = strings.ReplaceAll(expression, "{username}", regexp.QuoteMeta(tenancy.Local(user)))
		expression = strings.ReplaceAll(expression, "{vhost}", regexp.QuoteMeta(vhost))
	}
	return matches(expression, key)
}

// matchesAll recognises the usual ways to write an expression that matches every name.
func matchesAll(expression string) bool {
	return slices.Contains([]string{".*", "^.*", "^.*$", ".*$", "^"}, expression)
}
