package mqtt

import (
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/proto/record"
)

// The index of a partition lists each message that is kept for offline sessions under these terms:
//
//	each prefix of its topic name    a, a/b, a/b/c
//	each later level, by position    b as the second, c as the third
//	the number of levels             3
//
// A filter asks for the prefix before its first wildcard, for each name after it, and for the number of levels unless
// it ends with #. So a/+/c asks for the prefix a, c as the third level, and 3 levels.
//
// The terms do not depend on the topic's filters, which can change. They are stored in the index's files, so a change
// to them needs another directory for the index.

// indexedLevels is how many levels of a name have terms. Later levels do not narrow a search.
const indexedLevels = 16

// These terms mark the records that can match under another name than their key. No topic name has a #.
var (
	// foreignTerm: no MQTT client has published the record, so it may get the name of its Flotilla topic.
	foreignTerm = xxhash.Sum64String("#foreign")
	// extraTerm: the record lists extra topics.
	extraTerm = xxhash.Sum64String("#extra")
)

// spread is an odd number that makes a small one change all bits of a term.
const spread = 0x9E3779B97F4A7C15

func prefixTerm(prefix []byte) uint64 { return xxhash.Sum64(prefix) }
func levelTerm(level []byte, position int) uint64 {
	return xxhash.Sum64(level) + uint64(position)*spread
}
func depthTerm(levels int) uint64 { return noLevels + uint64(levels)*spread }

var noLevels = xxhash.Sum64String("+")

// Terms implements partition.Terms for the Flotilla topic with a name, which has no tenant prefix.
type Terms struct{ Topic string }

// AppendTerms appends nothing for a message with QoS 0.
func (t Terms) AppendTerms(terms []uint64, r *record.Record) []uint64 {
	var published, atMostOnce, extra bool
	for _, h := range r.Headers { // the last one counts, as in FromRecord
		switch h.Key {
		case headerClientID:
			published = len(h.Value) > 0 && validText(string(h.Value))
		case headerQoS:
			atMostOnce = string(h.Value) == "0"
		case headerExtraTopics:
			extra = true
		}
	}
	if (published || atMostOnce) && Copied(r, t.Topic) { // those headers describe the original
		published, atMostOnce = false, false
	}
	if atMostOnce {
		return terms
	}
	if !published {
		terms = append(terms, foreignTerm)
	}
	if extra {
		terms = append(terms, extraTerm)
	}
	return appendNameTerms(terms, r.Key)
}

func appendNameTerms(terms []uint64, name []byte) []uint64 {
	if len(name) == 0 {
		return terms
	}
	levels, begin := 0, 0
	for end := range len(name) + 1 {
		if end < len(name) && name[end] != '/' {
			continue
		}
		if levels < indexedLevels {
			terms = append(terms, prefixTerm(name[:end]))
		}
		if levels > 0 && levels < indexedLevels {
			terms = append(terms, levelTerm(name[begin:end], levels))
		}
		levels, begin = levels+1, end+1
	}
	return append(terms, depthTerm(levels))
}

// Clauses returns a query for the records that one of some filters can match at QoS 1 or 2: each of them has all terms
// of at least one clause. A clause without terms selects every record.
func (t Terms) Clauses(filters []string) (clauses [][]uint64) {
	matchesTopic := false
	for _, f := range filters {
		clauses = append(clauses, clauseOf(f))
		matchesTopic = matchesTopic || filter.Match(f, t.Topic)
	}
	if matchesTopic {
		clauses = append(clauses, []uint64{foreignTerm})
	}
	if len(filters) > 0 {
		clauses = append(clauses, []uint64{extraTerm})
	}
	return clauses
}

func clauseOf(f string) (terms []uint64) {
	levels := strings.Split(f, "/")
	indexed := levels[:min(len(levels), indexedLevels)]
	isName := func(level string) bool { return level != "+" && level != "#" }
	prefix := 0
	for prefix < len(indexed) && isName(indexed[prefix]) {
		prefix++
	}
	if prefix > 0 {
		terms = append(terms, prefixTerm([]byte(strings.Join(indexed[:prefix], "/"))))
	}
	for position := prefix; position < len(indexed); position++ {
		if isName(indexed[position]) {
			terms = append(terms, levelTerm([]byte(indexed[position]), position))
		}
	}
	if levels[len(levels)-1] != "#" {
		terms = append(terms, depthTerm(len(levels)))
	}
	return terms
}
