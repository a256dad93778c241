package topics

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// checkTable refuses a client's request for settings with which the topic's Iceberg table cannot be right. Earlier
// releases accepted them, so a topic that has them keeps them, and mirrors and restores copy them unchecked.
func checkTable(before, after *metadata.Topic) error {
	switch {
	case hasRawEnvelope(after) && !hasRawEnvelope(before):
		return api.Errorf(api.CodeInvalidConfig, "topic %q: %v", after.Name, settings.ErrRawEnvelope)
	case growsWithUpserts(after) && !growsWithUpserts(before):
		return metadata.GrowthConflict(after.Name, settings.UpsertKey+"=true")
	}
	return nil
}

func hasRawEnvelope(t *metadata.Topic) bool {
	table := settings.Of(t.Settings)
	return table.Debezium && table.Mode == settings.Raw
}

func growsWithUpserts(t *metadata.Topic) bool {
	return t.Grows() && settings.Enabled(t.Settings) && settings.Of(t.Settings).Upsert
}
