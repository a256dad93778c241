package acl

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/listing"
)

// paged has two pages, and the caller may see nothing of the first.
type paged struct{ api.Broker }

func twoPages[T any](r listing.Range, hidden, visible T) (listing.Page[T], error) {
	if r.From == "" {
		return listing.Page[T]{Items: []T{hidden}, Next: "b"}, nil
	}
	return listing.Page[T]{Items: []T{visible}}, nil
}

func (paged) PageTopics(_ context.Context, r listing.Range) (listing.Page[api.TopicSummary], error) {
	return twoPages(r, api.TopicSummary{Name: "audit"}, api.TopicSummary{Name: "orders"})
}

func (paged) PageSubscriptions(_ context.Context, r listing.Range) (listing.Page[api.SubscriptionDescription], error) {
	return twoPages(r, api.SubscriptionDescription{Name: "audit"}, api.SubscriptionDescription{Name: "billing"})
}

func TestPagesLeaveOutHiddenNames(t *testing.T) {
	rules := rulesOf(t, "allow User:ada * read topic orders", "allow User:ada * describe group billing")
	for _, behind := range []api.Broker{paged{}, lists{}} { // lists has no pages
		b := Guard(api.Open(behind), func() *Rules { return rules }, unheard)(api.Caller{Principal: ada, Host: "h"})
		var got []string
		for topic, err := range listing.Topics(t.Context(), b, listing.Range{}) {
			got = append(got, fmt.Sprint(topic.Name, err))
		}
		for s, err := range listing.Subscriptions(t.Context(), b, listing.Range{}) {
			got = append(got, fmt.Sprint(s.Name, err))
		}
		if !slices.Equal(got, []string{"orders<nil>", "billing<nil>"}) {
			t.Errorf("%T: got %q", behind, got)
		}
	}
}
