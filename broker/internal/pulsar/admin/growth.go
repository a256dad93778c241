package admin

import "github.com/flotilla-log/flotilla/broker/internal/catalog"

// TopicKind reads a topic's catalog objects. It reports whether the topic was created through Pulsar, and whether as a
// partitioned topic.
func TopicKind(objects catalog.Objects) (own, partitioned bool) {
	e, _ := topicObjects.Get(objects, "") // it was checked
	return e.Version != 0 && !e.Value.Foreign, e.Value.Partitioned
}
