package migrate_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func fixedSchema(subject string) client.SchemaSpec {
	text := fmt.Sprintf(`{"type":"fixed","name":"F","doc":%q,"size":1}`, subject)
	return client.SchemaSpec{Subject: subject, Schema: client.Schema{Text: text}}
}

func listSchema(name string) client.SchemaSpec {
	return client.SchemaSpec{Subject: name + "-list", Schema: client.Schema{Text: `{"type":"array","items":"F"}`,
		References: []client.SchemaReference{{Name: "F", Subject: name, Version: 1}}}}
}

func subjectACL(name string) client.ACL {
	return client.ACL{Resource: "subject", Name: name, Principal: "User:" + name, Host: "*", Operation: "read"}
}

// writeSchemas leaves four consecutive IDs: a schema, one that refers to it, a soft-deleted one and a removed one.
func writeSchemas(s *session, name string) {
	soft, hard := name+"-soft", name+"-hard"
	for _, spec := range []client.SchemaSpec{fixedSchema(name), listSchema(name), fixedSchema(soft), fixedSchema(hard)} {
		try(s.admin.RegisterSchema(s.ctx, spec)).must(s)
	}
	try(s.admin.DeleteSchemas(s.ctx, soft, 0, false)).must(s)
	try(s.admin.DeleteSchemas(s.ctx, hard, 0, false)).must(s)
	try(s.admin.DeleteSchemas(s.ctx, hard, 0, true)).must(s)
	ok(s, s.admin.AlterSchemaConfig(s.ctx, name,
		client.SchemaConfigChange{Set: client.SchemaConfig{Compatibility: "FULL", Mode: "READONLY"}}))
	ok(s, s.admin.CreateACLs(s.ctx, subjectACL(name)))
}

// checkSchemas also shows that the same text still gets the same fingerprint.
func checkSchemas(s *session, name string) {
	id := try(s.admin.SchemaVersion(s.ctx, name, 1, false)).must(s).ID
	equal(s, "dependencies", len(try(s.admin.SchemaByID(s.ctx, id+1)).must(s).Dependencies), 1)
	equal(s, "ID of the list", try(s.admin.RegisterSchema(s.ctx, listSchema(name))).must(s).ID, id+1)
	equal(s, "soft deletion", try(s.admin.SchemaVersion(s.ctx, name+"-soft", 1, true)).must(s).Deleted, true)
	equal(s, "removed ID", try(s.admin.RegisterSchema(s.ctx, fixedSchema(name+"-hard"))).must(s).ID, id+3)
	own, _, err := s.admin.SchemaConfig(s.ctx, name)
	ok(s, err)
	equal(s, "configuration", own, client.SchemaConfig{Compatibility: "FULL", Mode: "READONLY"})
	equal(s, "ACLs", try(s.admin.ListACLs(s.ctx, subjectACL(name))).must(s), []client.ACL{subjectACL(name)})
}

// laxSchema has names that only a lax parser accepts.
func laxSchema(subject string) client.SchemaSpec {
	text := fmt.Sprintf(`{"type":"record","name":"Row","namespace":"shop-db.%s","fields":[{"name":"größe","type":"int"}]}`,
		subject)
	return client.SchemaSpec{Subject: subject, Schema: client.Schema{Text: text}}
}

func writeLaxSchema(s *session, name string) {
	try(s.admin.RegisterSchema(s.ctx, laxSchema(name))).must(s)
}

func checkLaxSchema(s *session, name string) {
	stored := try(s.admin.SchemaVersion(s.ctx, name, 1, false)).must(s)
	equal(s, "ID of the same text", try(s.admin.RegisterSchema(s.ctx, laxSchema(name))).must(s).ID, stored.ID)
}

func TestSchemasSurviveRestarts(t *testing.T) {
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	s := connectTo(t, c)
	s.eventually("the feature level", func() bool { return c.Broker(1).Metadata(nil).Level >= feature.Schemas })
	writeSchemas(s, "schemas")

	// A Kafka client neither sees nor deletes the ACL.
	list := &kmsg.DescribeACLsRequest{ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 1}
	equal(s, "ACLs for Kafka", len(try(list.RequestWith(s.ctx, s.kafka)).must(s).Resources), 0)
	all := kmsg.DeleteACLsRequestFilter{ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 1}
	try(s.kafka.Request(s.ctx, &kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{all}})).must(s)

	for _, stop := range []func(api.BrokerID){c.Crash, c.Stop} {
		stop(1)
		c.Restart(1)
		checkSchemas(connectTo(t, c), "schemas")
	}
}
