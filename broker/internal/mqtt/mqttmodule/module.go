// Package mqttmodule connects MQTT's sessions and retained messages to the broker.
package mqttmodule

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/bridge"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/sessions"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// flushTimeout bounds Flush.
const flushTimeout = time.Second

// Module implements module.Module.
type Module struct {
	messaging mq.BridgeEnd
	host      *module.Host
	service   *sessions.Service
}

// New returns the module. It must open after the one that implements messaging.
func New(messaging mq.BridgeEnd) *Module { return &Module{messaging: messaging} }

// Open creates the service.
func (m *Module) Open(h *module.Host) {
	m.host = h
	toQueues := bridge.New(bridge.Config{Broker: h.Route.ID, Messaging: m.messaging, Guarded: h.Guarded, Now: h.Now,
		Rules: func() *rules.Set { return m.service.Rules() },
		Subscribed: func(ctx context.Context, tenant tenancy.Key, topic string) bool {
			return m.service.MayBeSubscribed(ctx, tenant, topic)
		}})
	m.service = sessions.New(sessions.Config{Route: h.Route, Log: h.Records, Create: m.createTopic,
		Now: h.Now, Believed: h.Believed, MemoryLimit: h.Memory.Limit, AllowsWill: h.AllowsWill, Reachable: h.Reachable,
		Total:      h.Memory.Total,
		RoutesWill: h.RoutesWill, Bridge: toQueues, Version: h.Version, Presence: h.Presence, Reach: h.Reach})
	h.Metrics.LookAtMQTT(m.service.Usage)
}

func (m *Module) createTopic(ctx context.Context, name string) error {
	if name == mqtt.StateTopic {
		return m.host.CreateStateTopic(ctx, name)
	}
	_, err := m.host.Topics.CreateTopic(ctx, api.CreateTopicRequest{Name: name, Partitions: 1})
	return err
}

// Start does nothing, because the service starts its goroutines on first use.
func (*Module) Start() {}

// Flush replicates the last commands of the connections that the shutdown has closed.
func (m *Module) Flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	m.service.Flush(ctx)
}

// Stop does nothing, because the coordinator uses the service until its replica closes.
func (*Module) Stop() {}

// Close ends all sessions at this broker.
func (m *Module) Close() { m.service.Close() }

// Operations returns mqtt.Operations.
func (m *Module) Operations() any { return m.service }

// Status describes the memory of subscriptions.
func (m *Module) Status() module.Status { return module.Status{Pools: m.service.Pools()} }
