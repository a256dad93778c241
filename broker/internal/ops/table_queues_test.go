package ops_test

import (
	"context"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// describing has queues that are subscriptions to the topic source, unless source is empty.
type describing struct {
	stub
	source string
}

func (d describing) DescribeQueue(_ context.Context, name string) (api.QueueDescription, error) {
	return api.QueueDescription{Name: name, Topic: d.source}, nil
}

func TestPermissionOnNameDoesNotDescribeSubscription(t *testing.T) {
	describe := func(source string) (api.QueueDescription, error) {
		return ops.Chain(api.Open(describing{source: source}), allow("orders"))(ada).DescribeQueue(t.Context(), "orders")
	}
	if q, err := describe(""); err != nil || q.Name != "orders" {
		t.Errorf("an ordinary queue: %+v, %v", q, err)
	}
	if q, err := describe("secret"); err == nil || strings.Contains(err.Error(), "secret") || q.Topic != "" {
		t.Errorf("a subscription: %+v, %v", q, err)
	}
}
