package topicrules

import (
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// tableSettings are the settings of a topic's Iceberg table.
func tableSettings() (list []TopicSetting) {
	for _, d := range settings.Definitions {
		list = append(list, TopicSetting{Key: d.Key, Default: d.Default, Doc: d.Doc, Check: d.Check, Since: feature.Tables})
	}
	return list
}
