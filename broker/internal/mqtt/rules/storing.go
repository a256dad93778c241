package rules

import (
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Storing returns the topics that store the messages for a filter: those to which Route sends a matching name, and
// those whose own name matches. If one rule covers the whole filter, the rules that it precedes store nothing for it.
func (t *Table) Storing(pattern string) (topics []*metadata.Topic) {
	add := func(topic *metadata.Topic) {
		if topic != nil && !slices.Contains(topics, topic) {
			topics = append(topics, topic)
		}
	}
	covering := t.fallback()
	for _, r := range t.all {
		if r.precedes(covering) && covers(r.filter, pattern) {
			covering = r
		}
	}
	add(covering.topic)
	for _, r := range t.all {
		wins := r.precedes(covering) && filter.Overlap(r.filter, pattern)
		if wins || filter.Match(pattern, tenancy.Local(r.topic.Name)) {
			add(r.topic)
		}
	}
	return topics
}

// covers reports whether a filter matches every name that another one matches.
func covers(outer, inner string) bool {
	if strings.HasSuffix(inner, "#") {
		if !strings.HasSuffix(outer, "#") || strings.Count(outer, "/") > strings.Count(inner, "/") {
			return false
		}
	}
	return filter.Match(outer, inner)
}
