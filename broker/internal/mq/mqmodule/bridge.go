package mqmodule

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// Attach implements mq.BridgeEnd. It must be called after Open.
func (m *Module) Attach(b mq.Bridge) { m.publisher.Attach(b) }

// TopicsBound implements mq.BridgeEnd.
func (m *Module) TopicsBound(ctx context.Context, vhost string) (bool, error) {
	return m.topology.TopicsBound(ctx, vhost)
}

// PublishBridged implements mq.BridgeEnd.
func (m *Module) PublishBridged(ctx context.Context, p mq.Publish) (int, error) {
	return m.publisher.PublishBridged(ctx, p)
}
