package schemasmodule

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Reconcile only reports. The registry sees the recovery in the metadata, and issues none of the IDs that it may have
// lost. The brokers' caches follow the registry by its contents.
func (m *Module) Reconcile(context.Context, *metadata.Recovery) ([]string, error) {
	if m.host.Route.Recovering(api.TopicPartition{Topic: schemas.Topic}) == nil {
		return nil, nil
	}
	return []string{"the latest schemas may be missing: import them again under their IDs, which no new schema gets"}, nil
}
