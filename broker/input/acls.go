package input

import (
	"fmt"
	"strings"

	"github.com/flotilla-log/flotilla/proto/topicname"
)

// ACLTopicWarning is not empty if an ACL names a topic as applications do. ACLs match only the topic's own name, so
// such a denial would protect nothing.
func ACLTopicWarning(name string) string {
	stored := topicname.Stored(name)
	if stored == name || strings.HasSuffix(name, "*") || strings.HasPrefix(name, "@") { // a wildcard, or a tenant
		return ""
	}
	return fmt.Sprintf("ACLs use the topic's own name, so %q matches nothing: write %s", name, stored)
}

// ACLTopic returns the name under which an ACL matches the topic that an operator has typed. A prefix stays as it is.
func ACLTopic(name string, prefixed bool) string {
	if prefixed || ACLTopicWarning(name) == "" {
		return name
	}
	return topicname.Stored(name)
}

// ShownACLTopic reverses ACLTopic.
func ShownACLTopic(name string, prefixed bool) string {
	if shown := topicname.Shown(name); ACLTopic(shown, prefixed) == name {
		return shown
	}
	return name
}
