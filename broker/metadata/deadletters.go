package metadata

import (
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
)

// CheckDeadLetterCircle returns CodeInvalidConfig if dead letters that go from a topic to another one could come back,
// by the settings of topics and of the subscriptions that belong to one topic.
func (s *State) CheckDeadLetterCircle(from, to string) error {
	seen := map[string]bool{}
	for next := []string{to}; len(next) > 0; next = next[1:] {
		if next[0] == from {
			return api.Errorf(api.CodeInvalidConfig, "%s=%s: dead letters would loop back to %s",
				DeadLetterTopic, to, from)
		}
		if t := s.Topic(next[0]); t != nil && !seen[t.Name] {
			seen[t.Name] = true
			next = append(append(next, t.Settings[DeadLetterTopic]), keysOf(subscribersOf(s, t).deadLetters.All())...)
		}
	}
	return nil
}

// MayGetDeadLetters is false if no setting of a topic, group or broker names the topic as a dead-letter topic.
func (s *State) MayGetDeadLetters(topic string) bool {
	for range s.DeadLetterSources(topic) {
		return true
	}
	for _, set := range s.BrokerSettings {
		for _, value := range set {
			if value == topic {
				return true
			}
		}
	}
	return s.GetsDeadLettersOfGroups(topic)
}

// GetsDeadLettersOfGroups reports whether the settings of a group or subscription name a topic as a dead-letter topic.
func (s *State) GetsDeadLettersOfGroups(topic string) bool {
	return tablesOf(s).deadLetterUses.At(topic) > 0
}

// SubscribedTopic is the topic that a value of api.SubscriptionTopic names; empty: there is none, or not any more.
func (s *State) SubscribedTopic(id string) string {
	name, _, _ := strings.Cut(id, "/")
	if t := s.Topic(name); t == nil || api.TopicAndID(name, t.ID) != id {
		return s.retainedTopic(id)
	}
	return name
}
