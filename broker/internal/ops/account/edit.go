package account

import (
	"encoding/json"
	"fmt"
	"slices"
)

// Edit is a change of an account. Revocations apply before grants.
type Edit struct {
	// Tags, unless it is nil, replaces the tags.
	Tags *[]string `json:"tags,omitempty"`
	// Grant and GrantTopics replace what the account has for the same virtual host and exchange.
	Grant       []Permission      `json:"grant,omitempty"`
	GrantTopics []TopicPermission `json:"grant_topics,omitempty"`
	// Revoke is the virtual host whose permission is removed, and RevokeTopics the one whose topic permissions are.
	Revoke       string `json:"revoke,omitempty"`
	RevokeTopics string `json:"revoke_topics,omitempty"`
	// Exchange, unless it is nil, confines RevokeTopics to one exchange.
	Exchange *string `json:"exchange,omitempty"`
}

// With returns the account after an edit. It does not modify a.
func (a Account) With(e Edit) Account {
	if e.Tags != nil {
		a.Tags = *e.Tags
	}
	a.Permissions = slices.DeleteFunc(slices.Clone(a.Permissions), func(p Permission) bool { return p.VHost == e.Revoke })
	a.Topics = slices.DeleteFunc(slices.Clone(a.Topics), func(p TopicPermission) bool {
		return p.VHost == e.RevokeTopics && (e.Exchange == nil || p.Exchange == *e.Exchange)
	})
	a.Permissions = merge(a.Permissions, e.Grant, Permission.compare)
	a.Topics = merge(a.Topics, e.GrantTopics, TopicPermission.compare)
	return a
}

// merge returns the sorted union of two lists. Of equal items it keeps the first one in added.
func merge[T any](old, added []T, compare func(T, T) int) []T {
	all := slices.Concat(added, old)
	slices.SortStableFunc(all, compare)
	return slices.CompactFunc(all, func(a, b T) bool { return compare(a, b) == 0 })
}

// VHosts lists the virtual hosts in which an edit grants something, each once.
func (e Edit) VHosts() (names []string) {
	for _, p := range e.Grant {
		names = append(names, p.VHost)
	}
	for _, p := range e.GrantTopics {
		names = append(names, p.VHost)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Summary describes an edit for the audit log.
func (e Edit) Summary() string {
	text, _ := json.Marshal(e) // all of its types have an encoding
	return fmt.Sprintf("%.2000s", text)
}
