package metadata

import (
	"encoding/hex"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
)

// Subscriptions have no copies of their messages. So they keep the topic's log: after the topic is deleted, and beyond
// its retention.ms (feature.SubscriptionLifetime).

// retainedTopic returns the name of the deleted topic for a value of api.SubscriptionTopic, or "" if it is gone.
func (s *State) retainedTopic(topicAndID string) string {
	name, text, _ := strings.Cut(topicAndID, "/")
	id, err := hex.DecodeString(text)
	if err != nil || len(id) != 16 {
		return ""
	}
	if t := s.Topic(api.RetainedTopic(name, [16]byte(id))); t != nil {
		return t.Name
	}
	return ""
}

// CurrentName returns the name that a topic of an earlier State has in this one.
func (s *State) CurrentName(name string, id [16]byte) string {
	if t := s.Topic(name); t != nil && t.ID == id {
		return name
	}
	if t := s.Topic(api.RetainedTopic(name, id)); t != nil {
		return t.Name
	}
	return name
}

// SubscribedAs is the value of api.SubscriptionTopic in the topic's subscriptions.
func (t *Topic) SubscribedAs() string { return api.TopicAndID(api.OriginalTopic(t.Name), t.ID) }

// hasSubscribers does not count snapshots and detached subscriptions, which deliver nothing.
func (s *State) hasSubscribers(t *Topic) bool { return subscribersOf(s, t).delivering > 0 }

// retain puts the partitions of a deleted topic under its internal name. TopicName ignores that name, so clients
// that address topics by ID see the deletion.
func (ch *change) retain(deleted *Topic) error {
	t := *deleted
	t.Mirror = t.Mirror.Detached()
	t.Name, t.Internal, t.Partitions = api.RetainedTopic(t.Name, t.ID), true, nil
	for _, p := range deleted.Partitions {
		moved := *p
		moved.Topic = t.Name
		t.Partitions = append(t.Partitions, &moved)
	}
	ch.putTopic(&t)
	return ch.writeObjects(catalog.Topic(t.Name), t.Settings, nil)
}

// updateRetained follows a change of a group whose settings were old.
func (ch *change) updateRetained(old map[string]string) {
	ch.indexGroups()
	if t := ch.s.Topic(ch.s.retainedTopic(old[api.SubscriptionTopic])); t != nil && !ch.s.hasSubscribers(t) {
		ch.removeTopic(t)
		ch.recordDeleted(t)
	}
}

// LogConfig is TopicConfig with the retention time that subscriptions have extended.
func (s *State) LogConfig(t *Topic, id api.BrokerID) TopicConfig {
	c := s.TopicConfig(t, id)
	if c.RetentionAge >= 0 {
		c.RetentionAge = max(c.RetentionAge, s.Extension(t))
	}
	return c
}
