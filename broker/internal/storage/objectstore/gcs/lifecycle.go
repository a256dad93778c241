package gcs

import (
	"slices"
	"strings"
)

// lifecycleRule is a rule of the bucket. It applies to the objects that meet all of its conditions.
type lifecycleRule struct {
	Action    struct{ Type string }
	Condition map[string]any
}

// expiresVersions reports whether the rule deletes every old version under a prefix in the end. A rule with
// numNewerVersions does not count, because a deleted object gets no newer versions.
func (r lifecycleRule) expiresVersions(prefix string) bool {
	covers := func(value any) bool {
		text, ok := value.(string)
		return ok && strings.HasPrefix(prefix, text)
	}
	for name, value := range r.Condition {
		switch name {
		case "age", "daysSinceNoncurrentTime", "isLive":
		case "matchesPrefix":
			if prefixes, _ := value.([]any); !slices.ContainsFunc(prefixes, covers) {
				return false
			}
		default:
			return false
		}
	}
	live, byState := r.Condition["isLive"].(bool)
	_, byTime := r.Condition["daysSinceNoncurrentTime"]
	return r.Action.Type == "Delete" && !live && (byState || byTime)
}
