// Package listing reads topics and subscriptions in name order, at a cost that depends only on how many are read. It
// also measures many topics at once.
package listing

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// PageSize is how many names the broker visits for one page.
const PageSize = 256

// Range selects the names that begin with Prefix, from Prefix+From on.
type Range struct {
	Prefix, From string
	// Topic, unless it is empty, selects only the subscriptions of that topic.
	Topic string
}

// First is the lowest name in the range.
func (r Range) First() string { return r.Prefix + r.From }

func (r Range) contains(name string) bool {
	return name >= r.First() && strings.HasPrefix(name, r.Prefix)
}

// Page is a part of a list. Any page may be empty.
type Page[T any] struct {
	Items []T
	// Next is Range.From of the next page, or empty after the last one. ACLs may hide that name, so never send it to a
	// client.
	Next string
}

// Operations is the broker's side of this package.
type Operations interface {
	PageTopics(context.Context, Range) (Page[api.TopicSummary], error)
	PageSubscriptions(context.Context, Range) (Page[api.SubscriptionDescription], error)
}

// Fill makes a page of sorted entries that start at r.First. It leaves out those for which item returns false.
func Fill[V, T any](r Range, entries iter.Seq2[string, V], item func(string, V) (T, bool)) (p Page[T]) {
	visited := 0
	for name, v := range entries {
		rest, ok := strings.CutPrefix(name, r.Prefix)
		if !ok {
			break
		}
		if visited++; visited > PageSize {
			p.Next = rest
			break
		}
		if it, ok := item(name, v); ok {
			p.Items = append(p.Items, it)
		}
	}
	return p
}

// Topics yields the topics that the caller may describe, except internal ones. An error ends the sequence.
func Topics(ctx context.Context, b api.Broker, r Range) iter.Seq2[api.TopicSummary, error] {
	return items(r, func(r Range) (Page[api.TopicSummary], error) {
		p, err := ops.Invoke(ctx, b, OpPageTopics, Operations.PageTopics, r)
		if unsupported(err) {
			p.Items, err = b.ListTopics(ctx, false)
			p.Items = slices.DeleteFunc(p.Items, func(t api.TopicSummary) bool { return !r.contains(t.Name) })
			slices.SortFunc(p.Items, func(x, y api.TopicSummary) int { return strings.Compare(x.Name, y.Name) })
		}
		return p, err
	})
}

// Subscriptions yields the subscriptions that the caller may describe, from the broker's local metadata. An error ends
// the sequence.
func Subscriptions(ctx context.Context, b api.Broker, r Range) iter.Seq2[api.SubscriptionDescription, error] {
	return items(r, func(r Range) (Page[api.SubscriptionDescription], error) {
		p, err := ops.Invoke(ctx, b, OpPageSubscriptions, Operations.PageSubscriptions, r)
		if unsupported(err) {
			p.Items, err = b.ListSubscriptions(ctx)
			p.Items = slices.DeleteFunc(p.Items, func(s api.SubscriptionDescription) bool {
				return !r.contains(s.Name) || r.Topic != "" && s.Topic != r.Topic
			})
		}
		return p, err
	})
}

// unsupported recognises a program's own api.Broker, which has only the complete lists.
func unsupported(err error) bool { return err != nil && api.CodeOf(err) == api.CodeInternal }

func items[T any](start Range, read func(Range) (Page[T], error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for r := start; ; {
			p, err := read(r)
			if err != nil {
				yield(*new(T), err)
				return
			}
			for _, item := range p.Items {
				if !yield(item, nil) {
					return
				}
			}
			if r.From = p.Next; r.From == "" {
				return
			}
		}
	}
}

// PushFeed returns at least the push subscriptions that have changed since its previous call. A description may also be
// of a subscription that is no longer pushed, and a deleted one has only its name.
type PushFeed func(context.Context) ([]api.SubscriptionDescription, error)

// FollowPushes returns a feed for one goroutine. b must be the broker itself, without interceptors.
func FollowPushes(b api.Broker) PushFeed {
	if f, ok := b.(interface{ FollowPushes() PushFeed }); ok {
		return f.FollowPushes()
	}
	var known map[string]bool
	return func(ctx context.Context) ([]api.SubscriptionDescription, error) {
		list, err := b.ListSubscriptions(ctx)
		if err != nil {
			return nil, err
		}
		deleted := known
		known = map[string]bool{}
		for _, d := range list {
			known[d.Name] = true
			delete(deleted, d.Name)
		}
		for name := range deleted {
			list = append(list, api.SubscriptionDescription{Name: name})
		}
		return list, nil
	}
}
