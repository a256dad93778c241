package console

import (
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// topicParam returns the topic that a parameter names, which may be by the name that applications use.
func (q *request) topicParam(name string) string { return topicname.Stored(q.FormValue(name)) }

// bothNames is the text in which a search for a topic or queue looks.
func bothNames(topic string) string {
	if shown := topicname.Shown(topic); shown != topic {
		return shown + "\n" + topic
	}
	return topic
}

// storeNames replaces the names that applications use for existing topics and queues with the stored ones.
func (a *action) storeNames(f form) {
	if strings.HasPrefix(a.Name, "create-") {
		return
	}
	for _, one := range a.Fields {
		namesReader := one.Name == readerField.Name && readers.Kind(f[readerKindField.Name]).NamedAsTopic()
		namesTarget := a.Name == "redrive" && one.Name == "to"
		if one.Label == topicField.Label || one.Label == queueField.Label || namesReader || namesTarget {
			f[one.Name] = topicname.Stored(f[one.Name])
		}
	}
}
