package sessions

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/fanout"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/filter"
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
	ends, err := x.allEnds(ctx)
	if err != nil {
		return nil, err
	}
	errs, replies := make([]error, len(subs)), make([]<-chan result, len(subs))
	for i, sub := range subs {
		replies[i], errs[i] = x.subscribe(sub, ends)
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

func (x *session) maySubscribe(name string) error {
	if len(name) > mqtt.MaxFilter {
		return api.Errorf(api.CodeInvalidRequest, "a topic filter must not exceed %d bytes", mqtt.MaxFilter)
	}
	if x.req.Permissions == nil {
		return nil
	}
	return x.req.Permissions.Subscribe(filter.SplitShared(name))
}

func (x *session) subscribe(options mqtt.Subscription, ends state.Positions) (reply <-chan result, _ error) {
	if err := x.maySubscribe(options.Filter); err != nil {
		return nil, err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	sub := state.Subscription{Subscription: options, Since: ends}
	existed, shared := x.filters[sub.Filter], isShared(sub.Filter)
	if x.err != nil {
		return nil, x.err
	}
	if !existed && len(x.filters) >= mqtt.MaxSubscriptions {
		return nil, fmt.Errorf("%w: a session has at most %d subscriptions", mqtt.ErrLimit, mqtt.MaxSubscriptions)
	}
	if x.filters[sub.Filter] = true; !shared {
		sub.Since = x.subscriber.Subscribe(options, ends)
		if sub.RetainHandling == 0 || sub.RetainHandling == 1 && !existed {
			x.dropLookup(sub.Filter)
			x.lookups = append(x.lookups, &lookup{Subscription: sub})
		}
	}
	if x.persistent || shared {
		reply = x.link.call(x.conn, &state.Subscribe{Subscription: sub})
	}
	return reply, nil
}

func (x *session) dropLookup(name string) {
	x.lookups = slices.DeleteFunc(x.lookups, func(l *lookup) bool { return l.Filter == name })
}

func (x *session) Unsubscribe(ctx context.Context, filters []string) ([]bool, error) {
	found := make([]bool, len(filters))
	var last <-chan result
	x.locked(func() {
		for i, name := range filters {
			if found[i] = x.filters[name]; !found[i] {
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
	delete(x.filters, name)
	x.dropLookup(name)
	if x.subscriber.Unsubscribe(name); x.persistent || isShared(name) {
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

// loadRetained fetches retained messages until enough of them wait.
func (x *session) loadRetained(ctx context.Context) error {
	x.loading.Lock()
	defer x.loading.Unlock()
	for l := x.nextLookup(); l != nil; l = x.nextLookup() {
		page, err := x.retained(ctx, l.Filter, l.from)
		if err != nil {
			return err
		}
		x.addRetained(l, page)
	}
	return nil
}

func (x *session) nextLookup() *lookup {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.lookups) == 0 || x.retainedBytes >= roundBytes {
		return nil
	}
	return x.lookups[0]
}

func (x *session) addRetained(l *lookup, page state.Page) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !slices.Contains(x.lookups, l) {
		return
	}
	for _, r := range page.Messages {
		if since, ok := l.Since[r.Ref.Partition]; ok && r.Ref.Offset >= since {
			continue // the subscription gets it from the log
		}
		if l.NoLocal && r.Message.ClientID == x.req.ClientID {
			continue
		}
		o := &outgoing{Item: fanout.Item{Message: r.Message, Ref: r.Ref, Retain: true}, retainedTopic: r.Message.Topic,
			loaded: true}
		o.Add(&l.Subscription.Subscription)
		x.first, x.retainedBytes = append(x.first, o), x.retainedBytes+state.MessageBytes(r.Message)
	}
	if l.from = page.Next; l.from == "" {
		x.dropLookup(l.Filter)
	}
}
