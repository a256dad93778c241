package broker

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/listing"
)

var (
	_ listing.Operations = (*Broker)(nil)
	_ listing.Measurer   = (*Broker)(nil)
)

// MeasureTopics implements listing.Measurer.
func (b *Broker) MeasureTopics(ctx context.Context, req listing.MeasureRequest) ([]listing.Extent, error) {
	return b.topics.MeasureTopics(ctx, req)
}

// PageTopics implements listing.Operations.
func (b *Broker) PageTopics(_ context.Context, r listing.Range) (listing.Page[api.TopicSummary], error) {
	return b.topics.PageTopics(r), nil
}

// PageSubscriptions implements listing.Operations.
func (b *Broker) PageSubscriptions(
	_ context.Context, r listing.Range,
) (listing.Page[api.SubscriptionDescription], error) {
	page := b.queues.PageSubscriptions(r)
	b.markPaused(page.Items)
	return page, nil
}

// FollowPushes serves listing.FollowPushes.
func (b *Broker) FollowPushes() listing.PushFeed {
	next := b.queues.FollowPushes()
	return func(context.Context) ([]api.SubscriptionDescription, error) {
		list := next()
		b.markPaused(list)
		return list, nil
	}
}

func (b *Broker) markPaused(list []api.SubscriptionDescription) {
	s := b.node.Latest()
	for i := range list {
		list[i].PushPaused = b.admin.PushPaused(s, list[i].Name, list[i].Topic)
	}
}
