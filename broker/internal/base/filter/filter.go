// Package filter validates and matches MQTT topic names and topic filters. ACLs and topic settings use the same
// syntax.
package filter

import (
	"strings"
	"unicode/utf8"
)

const sharePrefix = "$share/"

func validText(s string) bool {
	return s != "" && len(s) < 1<<16 && utf8.ValidString(s) && strings.IndexByte(s, 0) < 0
}

func hasWildcard(s string) bool { return strings.Contains(s, "+") || strings.Contains(s, "#") }

// ValidTopic reports whether a message can have this topic name.
func ValidTopic(topic string) bool { return validText(topic) && !hasWildcard(topic) }

// Valid reports whether a filter, which may be shared, is well formed.
func Valid(filter string) bool {
	share, rest := SplitShared(filter)
	if !validText(filter) || strings.HasPrefix(filter, sharePrefix) && (!ValidTopic(share) || rest == "") {
		return false
	}
	for more := true; more; {
		var level string
		if level, rest, more = strings.Cut(rest, "/"); len(level) > 1 && hasWildcard(level) || level == "#" && more {
			return false
		}
	}
	return true
}

// SplitShared splits $share/NAME/FILTER. Any other filter is returned whole, with an empty share name.
func SplitShared(filter string) (share, rest string) {
	rest, shared := strings.CutPrefix(filter, sharePrefix)
	if shared {
		share, rest, _ = strings.Cut(rest, "/")
	}
	return share, rest
}

// Match reports whether a valid filter matches a topic name. A leading wildcard does not match a leading $.
func Match(filter, topic string) bool {
	if strings.HasPrefix(topic, "$") && !strings.HasPrefix(filter, "$") {
		return false
	}
	for filter != "#" {
		want, filterRest, filterMore := strings.Cut(filter, "/")
		level, topicRest, topicMore := strings.Cut(topic, "/")
		if want != "+" && want != level {
			return false
		}
		if !filterMore || !topicMore {
			return filterMore == topicMore || filterRest == "#"
		}
		filter, topic = filterRest, topicRest
	}
	return true
}

// Overlap reports whether a topic name can match two valid filters. Unlike Match, it lets wildcards match a leading $.
func Overlap(a, b string) bool {
	for a != "#" && b != "#" {
		aLevel, aRest, aMore := strings.Cut(a, "/")
		bLevel, bRest, bMore := strings.Cut(b, "/")
		if aLevel != bLevel && aLevel != "+" && bLevel != "+" {
			return false
		}
		if !aMore || !bMore {
			return aMore == bMore || aRest == "#" || bRest == "#"
		}
		a, b = aRest, bRest
	}
	return true
}
