package search

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Matcher applies filters to the records of one search, and notices paths that no record has. It is safe for concurrent
// use.
type Matcher struct {
	filters []Filter
	found   []atomic.Bool // for each filter: some record had its path
	seen    atomic.Int64
}

// NewMatcher returns a Matcher for the records that pass all filters.
func NewMatcher(filters ...Filter) *Matcher {
	return &Matcher{filters: filters, found: make([]atomic.Bool, len(filters))}
}

// HasPath reports whether a filter has a path. Only then does Match use the plain form of a value.
func (m *Matcher) HasPath() bool {
	return slices.ContainsFunc(m.filters, func(f Filter) bool { return f.scope == atPath })
}

// Match reports whether the record passes all filters. plain is nil, or an Avro value as JSON without the names of its
// union branches. A path may follow either form.
func (m *Matcher) Match(r *record.Record, plain []byte) bool {
	all := true
	for i, f := range m.filters {
		switch {
		case f.scope != atPath:
			all = all && f.Match(r)
		case all || !m.found[i].Load():
			matches, exists := f.matchPath(r.Value, plain)
			if exists {
				m.found[i].Store(true)
			}
			all = all && matches
		}
	}
	m.seen.Add(1)
	return all
}

// Warnings names the paths that none of the records so far had. It returns nothing before the first record.
func (m *Matcher) Warnings() (warnings []string) {
	seen := m.seen.Load()
	for i, f := range m.filters {
		if f.scope == atPath && seen > 0 && !m.found[i].Load() {
			warnings = append(warnings,
				fmt.Sprintf("the filter's path .%s exists in no record (%d searched)", strings.Join(f.path, "."), seen))
		}
	}
	return warnings
}
