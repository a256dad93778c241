package acl

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

func TestQueuesHaveTheACLsOfTheirTopics(t *testing.T) {
	for _, k := range []tenancy.Key{tenancy.Default, "acme.abcdefghamcs"} {
		who := api.Principal{Type: api.UserPrincipal, Name: k.Qualify("ada")}
		entry := func(p api.Permission, prefix string) api.ACL {
			return api.ACL{Type: api.ResourceTopic, Name: k.Qualify(prefix), Pattern: api.PatternPrefixed,
				Principal: "User:" + who.Name, Host: all, Operation: api.OpRead, Permission: p}
		}
		rules := NewTenantRules([]api.ACL{
			entry(api.Allow, "Consumer."), entry(api.Allow, "jms."), entry(api.Allow, "amq.topic.VirtualTopic.eu."),
			entry(api.Deny, "amq.topic.VirtualTopic.eu.pay"),
		}, nil, map[string]*tenancy.Tenant{"acme": {Key: "acme.abcdefghamcs"}})
		long := strings.Repeat("é", 100) // its topic name is cut short
		for queue, want := range map[string]bool{
			"Consumer.a.plain": true, "Consumer.a.VirtualTopic.eu.é": true, "Consumer.a.VirtualTopic.eu.news.>": true,
			"Consumer.a.VirtualTopic.eu.news." + long: true,

			"Consumer.a.VirtualTopic.us": false, "Consumer.a.VirtualTopic.eu.pay": false,
			"Consumer.a.VirtualTopic.eu.*": false, "Consumer.a.VirtualTopic.eu.>": false,
			"Consumer." + long + ".VirtualTopic.eu.pay": false, "jms.subscription.a.b.c": false,
		} {
			topic := mq.Name{VHost: k.Qualify(mq.DefaultVHost), Name: queue}.Topic()
			if got := rules.Allows(who, "127.0.0.1", api.OpRead, api.ResourceTopic, topic); got != want {
				t.Errorf("reading %s: %v", topic, got)
			}
		}
	}
}
