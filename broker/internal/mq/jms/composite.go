package jms

import (
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// compositeMax limits the parts of a composite destination.
const compositeMax = 100

func (d Destination) composite() bool {
	return d.Kind != Exchange && !d.Literal && strings.Contains(d.Name, ",")
}

// parts returns the distinct parts of a destination such as "a,topic://b".
func (d Destination) parts() (parts []Destination, err error) {
	if !d.composite() {
		return []Destination{d}, nil
	}
	for name := range strings.SplitSeq(d.Name, ",") {
		part := ParseDestination(strings.TrimSpace(name), d.Kind)
		if part.Name != "" && len(parts) <= compositeMax && !slices.Contains(parts, part) {
			parts = append(parts, part)
		}
	}
	if len(parts) == 0 || len(parts) > compositeMax || len(d.Name) > addressMax {
		return nil, Errorf(InvalidDestination, "a composite destination must have 1 to %d parts", compositeMax)
	}
	return parts, nil
}

// addressMax is enough for any composite destination, in bytes.
const addressMax = compositeMax * (mq.MaxName + len("temp-queue://, "))

func isWildcard(word string) bool { return word == "*" || word == ">" }

// pattern reports whether a destination stands for all queues whose names match it. In the queue of a virtual topic,
// wildcards after the consumer's name select topics instead.
func (d Destination) pattern() bool {
	if d.Kind != Queue || !strings.ContainsAny(d.Name, "*>") {
		return false
	}
	words := strings.Split(d.Name, ".")
	if _, virtual := mq.VirtualTopic(d.Name); virtual {
		words = words[:2]
	}
	return slices.ContainsFunc(words, isWildcard)
}

// LiteralQueue returns the one queue with a name, in which commas and wildcards have no meaning.
func LiteralQueue(name string) Destination {
	if d := (Destination{Kind: Queue, Name: name}); !d.composite() && !d.pattern() {
		return d
	}
	return Destination{Kind: Exchange, Name: "/" + name}
}

// literalPrefix returns what precedes the first wildcard of a pattern.
func literalPrefix(pattern string) (prefix string) {
	for word := range strings.SplitSeq(pattern, ".") {
		if isWildcard(word) {
			break
		}
		prefix += word + "."
	}
	return prefix
}

// matchesPattern lets "*" stand for one word, and ">" for the remaining words, which may be none.
func matchesPattern(pattern, name string) bool {
	wanted, words := strings.Split(pattern, "."), strings.Split(name, ".")
	for i, want := range wanted {
		if want == ">" {
			return true
		}
		if i == len(words) || want != "*" && want != words[i] {
			return false
		}
	}
	return len(wanted) == len(words)
}
