package pulsar

import (
	"context"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// target is a topic, with the broker through which the client may use it.
type target struct {
	admin.Topic
	name   admin.Name
	broker api.Broker
}

func orTrue(b *bool) bool { return b == nil || *b }

func (c *conn) enter(ctx context.Context, tenant string) (api.Broker, error) {
	if level, err := c.server.host.Level(feature.Pulsar, api.CodeLeaderNotAvailable); err != nil {
		return nil, err
	} else if level < feature.Pulsar {
		return nil, refuse(wire.NotAllowed, "Pulsar needs feature level %d, and the cluster has %d: upgrade all brokers",
			feature.Pulsar, level)
	}
	b, owner, err := c.server.admin.Enter(ctx, c.caller, tenant)
	if err != nil {
		return nil, err
	}
	return b, server.AdmitTenant(c.nc, owner)
}

// parse returns a target without its Topic.
func (c *conn) parse(ctx context.Context, topic string) (t target, err error) {
	if strings.HasPrefix(topic, pulsar.CoordinatorTopic) {
		return t, refuse(wire.NotAllowed, "the topic of the transaction coordinators has no messages")
	}
	if t.name, err = admin.ParseTopic(topic); err == nil {
		t.broker, err = c.enter(ctx, t.name.Tenant)
	}
	return t, err
}

func (c *conn) resolve(ctx context.Context, topic string, create bool) (target, error) {
	return c.resolveWith(ctx, topic, func(ctx context.Context, b api.Broker, n admin.Name) (admin.Topic, error) {
		return c.server.admin.Resolve(ctx, b, n, create)
	})
}

func (c *conn) resolveWith(
	ctx context.Context, topic string, find func(context.Context, api.Broker, admin.Name) (admin.Topic, error),
) (t target, err error) {
	for {
		if t, err = c.parse(ctx, topic); err == nil {
			t.Topic, err = find(ctx, t.broker, t.name)
		}
		if !transient(err) || !server.Pause(ctx, retryPause) {
			return t, err
		}
	}
}

func transient(err error) bool { return err != nil && codeOf(err) == wire.ServiceNotReady }

// atLeader calls attach for one partition, again while this broker may be about to lead it.
func (c *conn) atLeader(ctx context.Context, topic string, create bool, attach func(target) error) error {
	for {
		t, err := c.resolve(ctx, topic, create)
		if err != nil {
			return err
		}
		if t.Partitions > 0 && t.name.Partition < 0 {
			return refuse(wire.NotAllowed, "%s is partitioned: name one of its partitions", t.name)
		}
		err = attach(t)
		if !transient(err) || t.Leader != c.server.host.ID && t.Leader != api.NoBroker || !server.Pause(ctx, retryPause) {
			return err
		}
	}
}

func (c *conn) partitions(ctx context.Context, r *wire.Partitions) (any, error) {
	if strings.HasPrefix(r.Topic, pulsar.CoordinatorTopic) {
		return c.coordinators(r)
	}
	t, err := c.resolveWith(ctx, r.Topic, func(ctx context.Context, b api.Broker, n admin.Name) (admin.Topic, error) {
		return c.server.admin.ResolvePartitions(ctx, b, n, orTrue(r.CreateTopic))
	})
	if t.name.Partition >= 0 {
		t.Partitions = 0
	}
	return &wire.PartitionsResponse{RequestID: r.RequestID, Partitions: uint32(t.Partitions)}, err
}

// lookup waits for a leader that answers. For a topic that does not exist it names this broker, where a producer or
// consumer may create it.
func (c *conn) lookup(ctx context.Context, r *wire.Lookup) (any, error) {
	if strings.HasPrefix(r.Topic, pulsar.CoordinatorTopic) {
		return c.lookupCoordinator(ctx, r)
	}
	for host := &c.server.host; ; {
		t, err := c.resolveWith(ctx, r.Topic, c.server.admin.ResolveLookup)
		if t.broker != nil && api.CodeOf(err) == api.CodeUnknownTopicOrPartition {
			t.Leader = host.ID
		} else if err != nil {
			return nil, err
		}
		switch addr, err := host.AddrOf(ctx, t.Leader, c.server.Name); {
		case addr != "":
			return &wire.LookupResponse{RequestID: r.RequestID, Outcome: c.lookupOutcome(r, t.Leader), Authoritative: true,
				URL: "pulsar://" + addr, TLSURL: "pulsar+ssl://" + addr}, nil
		case err == nil:
			return nil, refuse(wire.ServiceNotReady, "broker %d leads %s and has no --pulsar-addr", t.Leader, t.name)
		case !server.Pause(ctx, retryPause):
			return nil, refuse(wire.ServiceNotReady, "%s has no available leader", t.name)
		}
	}
}

// lookupOutcome redirects Go's client to the leader, at most once. After CloseConsumer, that client starts to reconnect
// before its connection has removed the consumer's handler. If the new handler is registered first, the connection
// removes that one, and discards all further messages. A lookup on the same connection ends only after the removal.
func (c *conn) lookupOutcome(r *wire.Lookup, leader api.BrokerID) int32 {
	if isGoClient(c.version) && !r.Authoritative && leader != c.server.host.ID {
		return wire.LookupRedirect
	}
	return wire.LookupConnect
}

func isGoClient(version string) bool {
	return strings.HasPrefix(version, "Pulsar-Go") || strings.HasPrefix(version, "Pulsar Go")
}

// listTopics leaves patterns to the client, whose dialect of regular expressions they are in.
func (c *conn) listTopics(ctx context.Context, r *wire.GetTopics) (any, error) {
	tenant, namespace, ok := strings.Cut(r.Namespace, "/")
	if !ok {
		return nil, errNamespaceForm
	}
	response := &wire.GetTopicsResponse{RequestID: r.RequestID}
	b, err := c.enter(ctx, tenant)
	if err == nil {
		response.Topics, err = c.server.admin.Topics(ctx, b, tenant, namespace,
			admin.Domains{Persistent: r.Mode != wire.NonPersistent, NonPersistent: r.Mode != wire.Persistent})
	}
	return response, err
}
