package streamsmodule

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
)

// ReaderKinds are the consumers that are registered for enhanced fan-out. GetRecords leaves no state.
func (*Module) ReaderKinds() []readers.Kind { return []readers.Kind{readers.KinesisConsumer} }

// Readers has no figures, because Kinesis clients keep their own positions.
func (m *Module) Readers(_ context.Context, q module.ReaderQuery) (list readers.List, _ error) {
	for _, o := range m.host.Route.Metadata.Latest().Catalog.Of(catalog.Topic(q.Topic.Name)) {
		if o.Kind == streams.ConsumerKind && q.Selects(o.Name) {
			list.Readers = append(list.Readers, readers.New(readers.KinesisConsumer, o.Name))
		}
	}
	return list, nil
}

// AlterReader deregisters a consumer.
func (m *Module) AlterReader(ctx context.Context, c module.ReaderChange) error {
	switch c.Action {
	case readers.Delete:
		_, err := m.host.Topics.AlterTopic(ctx, api.AlterTopicRequest{Name: c.Topic.Name,
			Objects: []api.ObjectWrite{{Kind: streams.ConsumerKind, Name: c.Reader.Name}}})
		return err
	case readers.Reset:
		return c.Refuse("its application keeps the position: change the checkpoints in its lease table")
	}
	return c.Refuse("its application decides when it reads: stop or start the application")
}
