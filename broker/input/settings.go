// Package input parses settings, schema references and broker IDs as operators type them. The command line and the
// console share it, so they accept the same forms. Package units has the parsers of times, durations and sizes.
package input

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/proto/topicname"
	"github.com/flotilla-log/flotilla/proto/units"
)

// textPrefixes begin the keys of tags and of the protocols' annotations, whose values are text.
var textPrefixes = slices.Concat([]string{api.TagPrefix}, catalog.SettingPrefixes(catalog.TopicScope),
	catalog.SettingPrefixes(catalog.GroupScope))

// topicSettings are the settings whose value is a topic.
var topicSettings = []string{"queue.dead.letter.topic", "errors.deadletterqueue.topic.name"}

// ShownSetting returns a value in a form that Settings reads, with the name that applications use for a topic.
func ShownSetting(key, value string) string {
	if slices.Contains(topicSettings, key) {
		return topicname.Shown(value)
	}
	return value
}

// Settings reads KEY=VALUE pairs. It converts a duration or size, such as 7d or 10GB, to the plain number that brokers
// expect, and an application's name for a topic to the stored one. It refuses a key that is given twice.
func Settings(pairs []string) (map[string]string, error) {
	settings := map[string]string{}
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, "=")
		if !ok || key == "" {
			return nil, fmt.Errorf("%q is not KEY=VALUE, such as retention.ms=7d", pair)
		}
		if _, twice := settings[key]; twice {
			return nil, fmt.Errorf("%s is given twice", key)
		}
		value, err := inSettingUnit(key, value)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		if slices.Contains(topicSettings, key) {
			value = topicname.Stored(strings.TrimSpace(value))
		}
		settings[key] = value
	}
	return settings, nil
}

// inSettingUnit takes the unit from the end of the key.
func inSettingUnit(key, value string) (string, error) {
	isText := slices.ContainsFunc(textPrefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
	if _, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64); err == nil || isText || value == "" {
		return value, nil
	}
	switch {
	case strings.HasSuffix(key, ".ms"):
		d, err := units.ParseDuration(value)
		if err == nil && (d < 0 || d%time.Millisecond != 0) { // -1 and 0 have meanings of their own
			err = fmt.Errorf("%q must be a whole number of milliseconds, and not negative", value)
		}
		return strconv.FormatInt(d.Milliseconds(), 10), err
	case strings.HasSuffix(key, ".bytes.per.second"), strings.HasSuffix(key, ".throttled.rate"):
		value = strings.TrimSuffix(value, "/s")
	case !strings.HasSuffix(key, ".bytes"):
		return value, nil
	}
	if _, err := strconv.ParseFloat(strings.TrimSpace(value), 64); err == nil {
		return value, nil // the broker refuses 1.000, which must not become 1 byte
	}
	n, err := units.ParseSize(value)
	return strconv.FormatInt(n, 10), err
}
