package metadata

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Notes are settings whose names begin with one of notePrefixes. Most mean nothing to the brokers.
// The controller keeps them with the topic, as it keeps all settings.

const (
	noteDoc = "Annotation for clients and tools. Brokers store it without interpreting it."
	// noteKeyBytes and noteBytes bound the name and the value of a note, and notesMax the notes of a topic.
	noteKeyBytes = 256
	noteBytes    = api.NoteBytesMax
	notesMax     = 64
)

// notePrefixes are what the keys of notes begin with. groupNotePrefixes are for those of groups.
var (
	notePrefixes      = []string{api.TagPrefix, api.SQSPrefix}
	groupNotePrefixes = []string{api.TagPrefix, api.PubSubPrefix}
)

func docOfNote(key string) string {
	if key == api.SQSDropAfter {
		return "MessageRetentionPeriod of SQS: the queue drops older messages, unless queue.expire.ms is set."
	}
	return noteDoc
}

func isNote(key string) bool { return begins(key, notePrefixes) }

// isGroupNote says whether a group may have a setting without being asked what it means.
func isGroupNote(key string) bool {
	return key == api.SubscriptionTopic || begins(key, groupNotePrefixes)
}

func begins(key string, prefixes []string) bool {
	return len(key) <= noteKeyBytes && slices.ContainsFunc(prefixes,
		func(p string) bool { return len(key) > len(p) && strings.HasPrefix(key, p) })
}

func parseNote(_ *TopicConfig, value string) error {
	if len(value) > noteBytes || !utf8.ValidString(value) {
		return fmt.Errorf("it must be text of up to %d bytes", noteBytes)
	}
	return nil
}

// Notes picks the notes out of a topic's settings. The result is not nil.
func Notes(set map[string]string) map[string]string {
	out := map[string]string{}
	for key, value := range set {
		if isNote(key) {
			out[key] = value
		}
	}
	return out
}
