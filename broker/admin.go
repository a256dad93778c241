package broker

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// openAdmin connects the administrative API to the other parts.
func (b *Broker) openAdmin(context.Context) error {
	c := &b.cfg
	if b.security != nil {
		b.security.TakeTenants(b.loginTenant)
	}
	b.admin.Init(b.route, admin.Config{
		Settings: c.settings(), Defaults: new(DefaultConfig()).settings(), FixedSettings: b.fixedSettings,
		Version: c.Version, DataDir: c.DataDir, FS: c.Seams.PartitionFS, BootstrapExpect: c.BootstrapExpect,
		MaxMessageBytes: c.Memory.MaxMessageBytes, SuperUsers: c.SuperUsers, Guarded: b.guarded(),
		Identity: b.identity, Gate: b.gate, Metrics: b.metrics, RecentLog: c.RecentLog,
		View: b.view, Answers: b.answers, Clients: b.clients, LocalProblems: b.onProblems,
		DeleteUserLimits: b.deleteUserLimits, Health: b.healthView, Retired: b.logins.Retired,
	})
	return nil
}

func (b *Broker) deleteUserLimits(ctx context.Context, user string) error {
	limits, started := ops.Find[mq.UserLimits](b)
	if !started {
		return api.Errorf(api.CodeControllerNotAvailable, "the broker is still starting")
	}
	return limits.DeleteUserLimits(ctx, user)
}

// DescribeSubscription implements api.Queues.
func (b *Broker) DescribeSubscription(ctx context.Context, name string) (api.SubscriptionDescription, error) {
	d, err := b.served.DescribeSubscription(ctx, name)
	d.PushPaused = b.admin.PushPaused(b.node.Latest(), d.Name, d.Topic)
	return d, err
}

// ListSubscriptions implements api.Queues.
func (b *Broker) ListSubscriptions(ctx context.Context) ([]api.SubscriptionDescription, error) {
	list, err := b.served.ListSubscriptions(ctx)
	b.markPaused(list)
	return list, err
}
