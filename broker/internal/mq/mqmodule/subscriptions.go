package mqmodule

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin/queueadmin"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/queues"
)

// subscriptions implements topology.Subscriptions, and the queueadmin.Subscriber that it needs.
type subscriptions struct {
	*queues.Queues
	host *module.Host
}

func (s subscriptions) Create(ctx context.Context, ref api.QueueRef, latest bool) error {
	return queueadmin.CreateSubscriptionQueue(ctx, s, queueadmin.SubscriptionQueue{QueueRef: ref, Latest: latest})
}

func (s subscriptions) Drop(ctx context.Context, name string, id mq.QueueID) error {
	return s.DropSubscriptionQueue(ctx, name, id)
}

func (s subscriptions) DescribeTopic(ctx context.Context, name string) (api.TopicDescription, error) {
	return s.host.Topics.DescribeTopic(ctx, name)
}

func (s subscriptions) AlterGroup(ctx context.Context, req api.AlterGroupRequest) error {
	return s.host.AlterGroup(ctx, req)
}
