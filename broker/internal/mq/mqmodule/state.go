package mqmodule

import (
	"context"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/copier"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/mq/retention"
	"github.com/flotilla-log/flotilla/broker/internal/mq/topology"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const queueKind = "AMQP or JMS queue"

// State is the routing registry. The messages of durable queues are in ordinary topics.
func (m *Module) State() module.State {
	return module.State{Topic: mq.RegistryTopic, NewService: m.newRegistry}
}

func (m *Module) newRegistry(h *replicas.Replica) service.Service {
	return registry.NewService(h, registry.Host{Presence: m.host.Presence,
		Confirm: func(ctx context.Context, term uint64) error {
			if r := h.Open(); r != nil {
				return m.host.Route.Confirm(ctx, r, term)
			}
			return m.host.Route.LeaderElsewhere(h.TP, api.NoBroker)
		}})
}

// CheckCut accepts every cut. A durable queue comes and goes with its topic, which the backup itself notices.
func (*Module) CheckCut(_, _ *metadata.State) error { return nil }

// AdaptCopy keeps the settings. Bindings are in the registry, so none leads to the copy.
func (*Module) AdaptCopy(module.Copy) {}

// queueOf returns the queue in the registry that a topic stores, or nil.
func (m *Module) queueOf(ctx context.Context, t *metadata.Topic) (*mq.Queue, error) {
	q, err := m.topology.QueueOfTopic(ctx, t.Name)
	if mq.RefusalOf(err) == mq.NotFound {
		return nil, nil
	}
	return q, err
}

// Copier copies the durable definitions in the registry.
func (m *Module) Copier() module.Copier { return copier.New(m.host.Route.Metadata.Latest, m.topology) }

// Unmirrored lists the definitions of queues.
func (m *Module) Unmirrored(ctx context.Context, topics []*metadata.Topic) (items []module.Item, _ error) {
	for _, t := range topics {
		q, err := m.queueOf(ctx, t)
		if err != nil {
			return nil, err
		}
		if q != nil {
			items = append(items, module.Item{Topic: t.Name, Kind: queueKind, Name: q.Name.Name,
				Description: fmt.Sprintf("the definition and bindings of the %s %q", queueKind, q.Topic)})
		}
		subscribed, err := m.topology.DeclaredSubscriptions(ctx, t)
		if err != nil {
			return nil, err
		}
		for _, q := range subscribed {
			items = append(items, module.Item{Topic: t.Name, Kind: queueKind, Name: q.Name.Name,
				Description: fmt.Sprintf("the definition of the %s %q", queueKind, q.Subscription)})
		}
	}
	return items, nil
}

// CheckTenantDeletion refuses while the tenant has a queue without a topic. The topology removes the virtual hosts of
// deleted tenants.
func (m *Module) CheckTenantDeletion(ctx context.Context, k tenancy.Key) error {
	queues, err := m.topology.QueueStatuses(ctx, mq.Scope{})
	for _, q := range queues {
		if !q.Durable && tenancy.Of(q.Name.VHost) == k {
			return api.Errorf(api.CodePolicyViolation,
				"tenant %q still has the queue %q: delete it first, or force the deletion", k.Name(), q.Name.Name)
		}
	}
	return err
}

func (m *Module) isQueue(t *metadata.Topic) bool {
	return m.host.Route.Metadata.Latest().TopicConfig(t, m.host.Route.ID).Queue.Enabled
}

// CheckGrowth refuses partitions for a declared queue that needs to have one.
func (m *Module) CheckGrowth(ctx context.Context, t *metadata.Topic, automatic bool) error {
	if !m.isQueue(t) {
		return nil
	}
	q, err := m.topology.QueueOfTopic(ctx, t.Name)
	if err == nil {
		q, err = m.topology.FindQueue(ctx, mq.FindQueue{Name: q.Name})
	}
	if mq.RefusalOf(err) == mq.NotFound {
		return nil
	} else if err != nil {
		return err
	}
	what := fmt.Sprintf("an AMQP queue below feature level %d", feature.TopicQueues)
	if m.host.Route.Metadata.Level() >= feature.TopicQueues {
		key := topology.NeedsOnePartition(q.Settings)
		if key == "" {
			return nil
		}
		what = "an AMQP queue with " + key
	}
	if automatic {
		return metadata.GrowthConflict(t.Name, what)
	}
	return api.Errorf(api.CodeInvalidPartitions, "topic %q is %s, which must have one partition", t.Name, what)
}

// Inherits is false, because a topic's own queue begins at the start of every partition.
func (*Module) Inherits(*metadata.Topic) bool { return false }

// FinishGrowth has nothing to copy. See Inherits.
func (*Module) FinishGrowth(context.Context, *metadata.Topic) error { return nil }

// KeepsHistory is true if a policy has set the topic's retention.
func (*Module) KeepsHistory(s *metadata.State, t *metadata.Topic) bool {
	return retention.ByPolicy(s, t)
}
