package metadata

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
)

// Notes are settings whose names begin with one of notePrefixes: tags, and the settings that present catalog
// objects.

const (
	noteDoc = "Annotation for clients and tools. Brokers store it without interpreting it."
	// noteKeyBytes and noteBytes bound the name and the value of a note, and notesMax the notes of a topic.
	noteKeyBytes = 256
	noteBytes    = api.NoteBytesMax
	notesMax     = 64
)

// notePrefixes are what the keys of notes begin with. groupNotePrefixes are for those of groups.
var (
	notePrefixes      = append(catalog.SettingPrefixes(catalog.TopicScope), api.TagPrefix)
	groupNotePrefixes = append(catalog.SettingPrefixes(catalog.GroupScope), api.TagPrefix)
)

func docOfNote(key string) string { return cmp.Or(catalog.SettingDoc(key), noteDoc) }

func isNote(key string) bool { return begins(key, notePrefixes) }

// isGroupNote says whether a group may have a setting without being asked what it means.
func isGroupNote(key string) bool {
	return key == api.SubscriptionTopic || key == api.SubscriptionQueue || key == api.SQSReceiveWait ||
		begins(key, groupNotePrefixes)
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
