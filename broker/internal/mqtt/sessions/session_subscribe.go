package sessions

import (
	"container/list"
	"context"
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/mirroring"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
)

// lookup is a subscription's search for retained messages.
type lookup struct {
	state.Subscription
	from string
}

func (x *session) Subscribe(ctx context.Context, subs []mqtt.Subscription) ([]error, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	errs, replies := make([]error, len(subs)), make([]<-chan result, len(subs))
	ends, err := x.admit(ctx, subs, errs)
	if err != nil {
		return nil, err
	}
	for i, sub := range subs {
		if errs[i] == nil && selectsStatistics(sub.Filter) {
			x.refreshStatistics()
			break
		}
	}
	for i, sub := range subs {
		if errs[i] == nil {
			replies[i], errs[i] = x.subscribe(sub, ends[i])
		}
	}
	defer x.req.Wake()
	if err := x.loadRetained(ctx); err != nil {
		return nil, err
	}
	for i, reply := range replies {
		if err := await(ctx, reply).err; errors.Is(err, mqtt.ErrLimit) {
			errs[i] = err
			x.locked(func() { x.unsubscribe(subs[i].Filter) })
		} else if err != nil {
			return nil, err
		}
	}
	return errs, nil
}

// admit sets the refusals of subscriptions, and returns where each of the others begins.
func (x *session) admit(ctx context.Context, subs []mqtt.Subscription, refusals []error) ([]state.Positions, error) {
	since := make([]state.Positions, len(subs))
	ends := map[string]state.Positions{} // by the filter of a named topic, or ""
	for i, sub := range subs {
		named := namedPart(sub.Filter)
		inForce, err := x.service.names(named)
		if inForce {
			refusals[i] = x.checkNamedFilter(sub.Filter)
		} else {
			named = ""
		}
		if refusals[i] == nil {
			refusals[i] = x.maySubscribe(sub.Filter)
		}
		switch {
		case err != nil, refusals[i] != nil, ends[named] != nil:
		case named == "":
			ends[named], err = awaitEnds(ctx, x.ends.Do)
		case len(ends) > mqtt.MaxNamedTopics:
			refusals[i] = errTooManyNamed
		default:
			ends[named], err = x.namedEnds(ctx, named)
		}
		if err != nil {
			return nil, err
		}
		since[i] = ends[named]
		if refusals[i] == nil && x.persistent && mirroring.ReadsDemoted(x.service.Rules(), x.tenant, sub.Filter, since[i]) {
			return nil, errSwitchedOver // the target may have made its last copy
		}
	}
	return since, nil
}

func (x *session) maySubscribe(name string) error {
	if len(name) > mqtt.MaxFilter {
		return api.Errorf(api.CodeInvalidRequest, "a topic filter must not exceed %d bytes", mqtt.MaxFilter)
	}
	if x.req.Permissions == nil {
		return nil
	}
	return x.req.Permissions.Subscribe(filter.SplitShared(name))
}

func (x *session) subscribe(options mqtt.Subscription, ends state.Positions) (_ <-chan result, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	sub := state.Subscription{Subscription: options, Since: ends}
	existed, shared := x.filters[sub.Filter], isShared(sub.Filter)
	if x.err != nil {
		return nil, x.err
	}
	limit := int(x.service.setting(mqtt.MaxSubscriptionsSetting, mqtt.DefaultMaxSubscriptions))
	if !existed && len(x.filters) >= limit {
		return nil, fmt.Errorf("%w: a session has at most %d subscriptions (%s)", mqtt.ErrLimit, limit,
			mqtt.MaxSubscriptionsSetting)
	}
	if ends.Named() && !x.named[sub.Filter] {
		if len(x.named) >= mqtt.MaxNamedTopics {
			return nil, errTooManyNamed
		}
		if existed { // an ordinary subscription from below feature.MQTTCrossings, whose Since cannot change
			x.unsubscribe(sub.Filter)
		}
	}
	if !shared {
		sub, err = x.subscriber.Subscribe(options, ends)
		if err != nil {
			x.reportFull(err)
			return nil, err
		}
		x.addLookup(sub, existed)
	}
	x.addFilter(&sub)
	switch {
	case !x.persistent && !shared:
		return nil, nil
	case sub.Backlog != nil && x.service.ordered():
		return x.link.call(x.conn, &state.Resubscribe{Subscription: sub}), nil
	}
	return x.link.call(x.conn, &state.Subscribe{Subscription: sub}), nil
}

func (x *session) addFilter(sub *state.Subscription) {
	if !x.filters[sub.Filter] && isShared(sub.Filter) {
		x.sharedFilters++
	}
	x.filters[sub.Filter] = true
	x.watch(sub.Subscription)
	if !sub.Since.Named() {
		return
	}
	if x.named == nil {
		x.named = map[string]bool{}
	}
	x.named[sub.Filter] = true
}

// addLookup searches for retained messages, if the subscription asks for them. A named topic has none.
func (x *session) addLookup(sub state.Subscription, existed bool) {
	if sub.Since.Named() {
		return
	}
	if sub.RetainHandling == 0 || sub.RetainHandling == 1 && !existed {
		x.dropLookup(sub.Filter)
		if x.searches == nil {
			x.searches = map[string]*list.Element{}
		}
		x.searches[sub.Filter] = x.lookups.PushBack(&lookup{Subscription: sub})
	}
}

func (x *session) dropLookup(name string) {
	if e := x.searches[name]; e != nil {
		x.lookups.Remove(e)
		delete(x.searches, name)
	}
	if len(x.searches) == 0 {
		x.searches = nil // a map never shrinks
	}
}

func (x *session) Unsubscribe(ctx context.Context, filters []string) ([]bool, error) {
	found := make([]bool, len(filters))
	var last <-chan result
	x.locked(func() {
		for i, name := range filters {
			found[i] = x.filters[name]
			if !found[i] {
				continue
			}
			if reply := x.unsubscribe(name); reply != nil {
				last = reply
			}
		}
	})
	x.req.Wake() // messages may have waited behind a lookup
	return found, await(ctx, last).err
}

func (x *session) unsubscribe(name string) <-chan result {
	if x.filters[name] && isShared(name) {
		x.sharedFilters--
	}
	delete(x.watched, name)
	delete(x.named, name)
	delete(x.filters, name)
	x.dropLookup(name)
	x.subscriber.Unsubscribe(name)
	if x.persistent || isShared(name) {
		return x.link.call(x.conn, &state.Unsubscribe{Filter: name})
	}
	return nil
}

// leaveForbiddenShares keeps a member that has lost its permission from taking the messages of the others.
func (x *session) leaveForbiddenShares() (refusal error) {
	for name := range x.filters {
		if !isShared(name) {
			continue
		}
		if err := x.maySubscribe(name); err != nil {
			refusal = err
			x.unsubscribe(name)
		}
	}
	return refusal
}

// Subscribed implements mqtt.Session.
func (x *session) Subscribed() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.filters) > 0
}
