package metadata

import (
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// The settings that pause deliveries. They need feature.Readers, because older brokers would go on delivering.
const (
	// DeliveryPaused is the topic setting for a queue's own workers.
	DeliveryPaused = "delivery.paused"
	// PausedTopics is the group setting for a subscription or share group, whose name may be in use in several topics.
	// It lists topics without their tenant's prefix.
	PausedTopics = "delivery.paused.topics"
)

var pausedTopicsSetting = GroupSettingDef{Key: PausedTopics, Type: api.ConfigList,
	Doc: "Comma-separated topics from which this subscription or share group gets no messages. Flotilla-specific.",
	parse: func(value string) error {
		if len(value) > pausedTopicsBytes {
			return fmt.Errorf("it must have at most %d bytes", pausedTopicsBytes)
		}
		return nil
	}}

const pausedTopicsBytes = 16 << 10

// Paused reports whether deliveries are paused for a subscription, or for the queue's own workers if group is empty.
func (s *State) Paused(t *Topic, group string) bool {
	if group == "" {
		return t.Settings[DeliveryPaused] == "true"
	}
	list := s.Group(group)[PausedTopics]
	return list != "" && slices.Contains(strings.Split(list, ","), pausedName(t))
}

// SetPaused returns the command that pauses or resumes a subscription to a topic, or nil if nothing would change.
func (s *State) SetPaused(t *Topic, group string, paused bool) *AlterGroup {
	if s.Paused(t, group) == paused {
		return nil
	}
	names := slices.DeleteFunc(strings.Split(s.Group(group)[PausedTopics], ","),
		func(name string) bool { return name == "" || name == pausedName(t) })
	if paused {
		names = append(names, pausedName(t))
	}
	cmd := &AlterGroup{Group: group, If: s.GroupFingerprint(group)}
	if len(names) == 0 {
		cmd.Unset = []string{PausedTopics}
	} else {
		cmd.Set = map[string]string{PausedTopics: strings.Join(names, ",")}
	}
	return cmd
}

// pausedName stays the same when a deleted topic is retained for its subscriptions.
func pausedName(t *Topic) string { return tenancy.Local(api.OriginalTopic(t.Name)) }
