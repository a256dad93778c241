package backup

import (
	"maps"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// moveTaskPrefix begins the settings that describe an SQS message move task.
const moveTaskPrefix = api.SQSPrefix + "MoveTask"

// settingsOfCopy returns the settings for a topic that is restored into a live cluster. They attract no traffic that
// belongs to another topic.
func (e *Engine) settingsOfCopy(original *metadata.Topic, name string) map[string]string {
	set := maps.Clone(original.Settings)
	maps.DeleteFunc(set, func(key, _ string) bool { return strings.HasPrefix(key, moveTaskPrefix) })
	if dead := set[metadata.DeadLetterTopic]; dead != "" { // the new name may be in another tenant
		set[metadata.DeadLetterTopic] = tenancy.Of(name).Qualify(tenancy.Local(dead))
	}
	e.cfg.Modules.AdaptCopy(module.Copy{Live: e.route.Metadata.Latest(), Original: original, Name: name, Settings: set})
	return set
}
