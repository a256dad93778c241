package mqttmodule

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Reconcile ends all connections if the state is recovered, because they may know more of their sessions than it does.
func (m *Module) Reconcile(ctx context.Context, _ *metadata.Recovery) ([]string, error) {
	if recovered, err := m.service.Reconcile(ctx); !recovered || err != nil {
		return nil, err
	}
	return []string{"the latest changes to MQTT sessions and retained messages may be missing"}, nil
}
