package readersmodule

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/metrics"
)

// tablesOf returns those of the topics that have an Iceberg table, and for each a list with that reader.
func (m *Service) tablesOf(
	ctx context.Context, topics []*metadata.Topic, withAges bool,
) ([]*metadata.Topic, []readers.List) {
	topics = slices.DeleteFunc(slices.Clone(topics), func(t *metadata.Topic) bool { return !settings.Enabled(t.Settings) })
	lists, sources := make([]readers.List, len(topics)), m.sourcesOf(readers.IcebergTable)
	var g panics.Group
	g.SetLimit(callsAtOnce)
	for i, t := range topics {
		g.Go(func() error {
			lists[i] = m.ask(ctx, sources, module.ReaderQuery{Topic: t}).List
			if withAges {
				m.fillAges(ctx, t, lists[i].Readers)
			}
			return nil
		})
	}
	_ = g.Wait() // there are no errors
	return topics, lists
}

func (m *Service) addTables(ctx context.Context, d *readers.Directory, topics []*metadata.Topic, f readers.Filter) {
	topics = slices.DeleteFunc(slices.Clone(topics), func(t *metadata.Topic) bool {
		return !f.Selects(t.Name, readers.IcebergTable, t.Name)
	})
	topics, lists := m.tablesOf(ctx, topics, false)
	limit := len(d.Entries) + readers.ListMax
	for i := range lists {
		if len(lists[i].Unavailable) > 0 {
			d.Incomplete++
		}
		addEntries(d, topics[i].Name, &lists[i], f, limit)
	}
}

// tableBacklogs leaves out a table whose backlog is unknown.
func (m *Service) tableBacklogs(ctx context.Context, topics []*metadata.Topic) (backlogs []metrics.Backlog) {
	topics, lists := m.tablesOf(ctx, topics, true)
	for i, list := range lists {
		for _, r := range list.Readers {
			if r.Backlog != readers.Unknown {
				backlogs = append(backlogs, metrics.Backlog{Topic: topics[i].Name, Kind: string(r.Kind), Reader: r.Name,
					Messages: r.Backlog, AgeMs: r.AgeMs})
			}
		}
	}
	return backlogs
}
