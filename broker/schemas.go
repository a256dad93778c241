package broker

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/schemas/store"
	"github.com/flotilla-log/flotilla/broker/internal/schemas/validate"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// schemasAPI has the operations of the schema registry for front ends.
type schemasAPI interface {
	schemas.Registry
	schemas.Exporter
}

// openSchemas runs before the replicas open, because one of them may be the registry's.
func (b *Broker) openSchemas(context.Context) error {
	b.schemas = store.New(b.route,
		store.Config{Create: b.createSchemaTopic, Now: b.cfg.Seams.Now, ParsedBytes: b.plan().ParsedSchemas})
	b.validator = validate.Validator{Registry: b.schemas, Logger: b.log, Rejected: b.metrics.SchemaRejected.Add}
	b.schemasAPI = b.schemas
	b.runWhenReady("schema cache", b.schemas.Run)
	return nil
}

func (b *Broker) createSchemaTopic(ctx context.Context) error {
	return b.topics.AllowOffline().CreateInternal(ctx, api.CreateTopicRequest{
		Name: schemas.Topic, Partitions: 1, ReplicationFactor: b.admin.DefaultRF(b.cfg.OffsetsReplicationFactor),
	}, metadata.KindCoordinator)
}
