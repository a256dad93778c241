package metadata

import (
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// maxTopicName is Kafka's limit: a directory name has room for it with a partition number.
const maxTopicName = 249

// ValidateTopicName checks a name as Kafka does. A tenant's prefix does not count. CodeInvalidTopic.
func ValidateTopicName(name string) error {
	name = tenancy.Local(name)
	switch {
	case name == "":
		return api.Errorf(api.CodeInvalidTopic, "the topic name is empty")
	case name == "." || name == "..":
		return api.Errorf(api.CodeInvalidTopic, "the topic name %q is not allowed", name)
	case len(name) > maxTopicName:
		return api.Errorf(api.CodeInvalidTopic, "the topic name has %d characters, at most %d are allowed", len(name),
			maxTopicName)
	}
	for _, r := range name {
		if !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("._-", r)) {
			return api.Errorf(api.CodeInvalidTopic,
				"the topic name %q contains %q; letters a-z and A-Z, digits, '.', '_' and '-' are allowed", name, r)
		}
	}
	return nil
}

// Colliding returns a topic whose name differs from the given one in nothing but '.' and '_'; empty: there is none.
// Kafka refuses to create the second of the two, since names of metrics have '_' for both.
func (s *State) Colliding(name string) string {
	if plain := withoutDots(name); plain != name && s.Topic(plain) != nil {
		return plain
	}
	for other := range s.labelled(labelDotted(name)) {
		if other != name {
			return other
		}
	}
	return ""
}

func withoutDots(name string) string { return strings.ReplaceAll(name, ".", "_") }
