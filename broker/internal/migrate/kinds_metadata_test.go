package migrate_test

import (
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/client"
)

// topicSettings has every setting of the first release.
var topicSettings = settings{
	"cleanup.policy": "delete", "compression.type": "zstd", "flush": "os", "max.message.bytes": "4096",
	"message.timestamp.type": "LogAppendTime", "retention.bytes": "7000000", "retention.ms": "8000000",
	"segment.bytes": "70000", "segment.ms": "9000000",
}

// brokerSettings has, for each round, one setting for all brokers and one for broker 1.
var brokerSettings = map[string][]struct{ broker, key, value string }{
	"settings-1": {{"", "num.partitions", "1"}, {"1", "scrub.bytes.per.second", "1234567"}},
	"settings-2": {{"", "log.retention.bytes", "987654321"}, {"1", "leader.replication.throttled.rate", "7654321"}},
}

func writeSettings(s *session, name string) {
	s.createTopic(name, nil)
	try(s.admin.AlterTopic(s.ctx, name, topicSettings, nil)).must(s)
	try(s.admin.CreatePartitions(s.ctx, name, 2)).must(s)
	s.createTopic(name+"-deleted", nil)
	ok(s, s.admin.DeleteTopic(s.ctx, name+"-deleted"))
	for _, b := range brokerSettings[name] {
		s.setConfig(kmsg.ConfigResourceTypeBroker, b.broker, b.key, b.value)
	}
}

func checkSettings(s *session, name string) {
	for key, value := range topicSettings {
		equal(s, key, s.config(kmsg.ConfigResourceTypeTopic, name, key), value)
	}
	equal(s, "partitions", try(s.client.Partitions(s.ctx, name)).must(s), 2)
	for _, topic := range try(s.admin.ListTopics(s.ctx, false)).must(s) {
		equal(s, "the deleted topic is listed", topic.Topic == name+"-deleted", false)
	}
	for _, b := range brokerSettings[name] {
		equal(s, b.key, s.config(kmsg.ConfigResourceTypeBroker, b.broker, b.key), b.value)
	}
}

func aclsOf(user string) []client.ACL {
	return []client.ACL{
		{Resource: "topic", Name: "orders", Prefixed: true, Principal: "User:" + user, Host: "*", Operation: "read"},
		{Resource: "group", Name: "audit", Principal: "User:" + user, Host: "192.0.2.1", Operation: "delete", Deny: true},
	}
}

func quotaOf(user string) client.Quota {
	return client.Quota{User: user, ClientID: "app", Limits: map[string]float64{"producer_byte_rate": 123456}}
}

const password = "fixture password"

func writeAccess(s *session, name string) {
	try(s.admin.SetPasswordAndKey(s.ctx, name, password)).must(s)
	ok(s, s.admin.SetPassword(s.ctx, name+"-deleted", password))
	ok(s, s.admin.DeleteUser(s.ctx, name+"-deleted"))
	ok(s, s.admin.CreateACLs(s.ctx, aclsOf(name)...))
	ok(s, s.admin.AlterQuota(s.ctx, quotaOf(name)))
}

func checkAccess(s *session, name string) {
	mechanisms := map[string][]string{}
	for _, u := range try(s.admin.ListUsers(s.ctx)).must(s) {
		mechanisms[u.Name] = u.Mechanisms
	}
	equal(s, "mechanisms", mechanisms[name], []string{"SCRAM-SHA-256", "SCRAM-SHA-512"})
	equal(s, "mechanisms of the deleted user", mechanisms[name+"-deleted"], nil)
	equal(s, "ACLs", try(s.admin.ListACLs(s.ctx, client.ACL{Principal: "User:" + name})).must(s), aclsOf(name))
	quotas := try(s.admin.ListQuotas(s.ctx)).must(s)
	if !slices.ContainsFunc(quotas, func(q client.Quota) bool { return reflect.DeepEqual(q, quotaOf(name)) }) {
		s.Errorf("quotas: %+v", quotas)
	}
}
