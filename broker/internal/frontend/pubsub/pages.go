package pubsub

import (
	"context"
	"iter"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/listing"
	"github.com/flotilla-log/flotilla/broker/internal/server/grpcdoor"
)

// after is the lowest name that follows a page token.
func after(token string) string { return token + "\x00" }

// takePage returns the first items for which name is not empty. next is the name of the last one, if more follow.
func takePage[T any](all iter.Seq2[T, error], size int32, name func(*T) string) (items []T, next string, _ error) {
	if size <= 0 || size > pageMax {
		size = pageMax
	}
	for item, err := range all {
		switch {
		case err != nil:
			return nil, "", err
		case name(&item) == "":
		case len(items) == int(size):
			return items, name(&items[size-1]), nil
		default:
			items = append(items, item)
		}
	}
	return items, "", nil
}

// pageOfKind returns a page of the subscriptions or snapshots that keep accepts. An empty topic means all.
func pageOfKind(
	ctx context.Context, kind, topic string, size int32, token string, keep func(*api.SubscriptionDescription) bool,
) ([]api.SubscriptionDescription, string, error) {
	r := listing.Range{Prefix: groupOf(resource{kind: kind}), From: after(token), Topic: topic}
	all := listing.Subscriptions(ctx, grpcdoor.BrokerOf(ctx), r)
	return takePage(all, size, func(d *api.SubscriptionDescription) string {
		if got, name := kindOf(d.Name); got == kind && d.Settings[api.SubscriptionQueue] == "" && keep(d) {
			return name
		}
		return ""
	})
}
