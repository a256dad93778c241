package acl

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestAWillNeedsThePermissionFromSomeHost(t *testing.T) {
	entry := func(filter, host string, p api.Permission) api.ACL {
		return api.ACL{Type: api.ResourceMQTTTopic, Name: filter, Pattern: api.PatternLiteral, Principal: "User:ada",
			Host: host, Operation: api.OpWrite, Permission: p}
	}
	r := NewRules([]api.ACL{
		entry("any/#", "*", api.Allow), entry("any/denied", "*", api.Deny), entry("any/there", "10.0.0.2", api.Deny),
		entry("one/#", "10.0.0.1", api.Allow), entry("one/denied", "10.0.0.1", api.Deny),
		entry("net/#", "10.1.0.0/16", api.Allow), entry("net/denied", "10.0.0.0/8", api.Deny),
		entry("net/part", "10.1.0.0/24", api.Deny),
	}, nil)
	for topic, want := range map[string]bool{
		"any/a": true, "any/there": true, "one/a": true, "any/denied": false, "one/denied": false, "other": false,
		"net/a": true, "net/part": true, "net/denied": false,
	} {
		if r.AllowsWill("ada", topic) != want || r.AllowsWill("bob", topic) {
			t.Errorf("%s: want %t for ada, and false for bob", topic, want)
		}
	}
}

func TestAWillReachesAmqTopicOnlyWithThePermissionFromEveryHost(t *testing.T) {
	entry := func(topic, host string, p api.Permission) api.ACL {
		return api.ACL{Type: api.ResourceTopic, Name: topic, Pattern: api.PatternLiteral, Principal: "User:ada",
			Host: host, Operation: api.OpWrite, Permission: p}
	}
	r := NewRules([]api.ACL{
		entry("amq.topic.any", "*", api.Allow), entry("amq.topic.one", "10.0.0.1", api.Allow),
		entry("amq.topic.most", "*", api.Allow), entry("amq.topic.most", "10.0.0.2", api.Deny),
	}, nil)
	for key, want := range map[string][2]bool{"any": {true, true}, "one": {true}, "most": {true}, "other": {}} {
		if got := [2]bool{r.AllowsWillOnTopic("ada", "amq.topic."+key), r.RoutesWill("ada", key)}; got != want {
			t.Errorf("%s: from some host and from every host: got %v, want %v", key, got, want)
		}
	}
}
