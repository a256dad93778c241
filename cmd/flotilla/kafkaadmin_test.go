package main

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/tls"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// An administrator manages users and permissions by Kafka's protocol alone, and both have their effect.
func TestKafkaAdministration(t *testing.T) {
	dir := t.TempDir()
	d := startDev(t, dir, "--secure")
	defer d.stop(t)
	cfg, err := client.LoadTLS(filepath.Join(dir, "clients"))
	if err != nil {
		t.Fatal(err)
	}
	seeds := kgo.SeedBrokers(strings.Split(d.kafka, ",")...)
	admin, err := kgo.NewClient(seeds, kgo.DialTLSConfig(cfg))
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	ask := func(req kmsg.Request) kmsg.Response {
		t.Helper()
		resp, err := admin.Request(t.Context(), req)
		if err != nil {
			t.Fatalf("%T: %v\n%s", req, err, tail(d.stder.String(), 6))
		}
		return resp
	}

	alter := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	set := kmsg.NewAlterUserSCRAMCredentialsRequestUpsertion()
	set.Name, set.Mechanism, set.Iterations, set.Salt = "ada", 1, 4096, []byte("salt")
	if set.SaltedPassword, err = pbkdf2.Key(sha256.New, "correct", set.Salt, 4096, sha256.Size); err != nil {
		t.Fatal(err)
	}
	alter.Upsertions = append(alter.Upsertions, set)
	if r := ask(alter).(*kmsg.AlterUserSCRAMCredentialsResponse); len(r.Results) != 1 || r.Results[0].ErrorCode != 0 {
		t.Fatalf("a user: %+v", r)
	}
	if r := ask(kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()).(*kmsg.DescribeUserSCRAMCredentialsResponse); len(
		r.Results) != 1 || r.Results[0].User != "ada" {
		t.Errorf("the users: %+v", r)
	}

	create := kmsg.NewPtrCreateACLsRequest()
	entry := kmsg.NewCreateACLsRequestCreation()
	entry.ResourceType, entry.ResourceName, entry.ResourcePatternType = kmsg.ACLResourceTypeTopic,
		"ord", kmsg.ACLResourcePatternTypePrefixed
	entry.Principal, entry.Host, entry.Operation, entry.PermissionType = "User:ada", "*", kmsg.ACLOperationAll,
		kmsg.ACLPermissionTypeAllow
	create.Creations = append(create.Creations, entry)
	if r := ask(create).(*kmsg.CreateACLsResponse); len(r.Results) != 1 || r.Results[0].ErrorCode != 0 {
		t.Fatalf("an entry: %+v", r)
	}
	trusting := &tls.Config{RootCAs: cfg.RootCAs}
	ada, err := kgo.NewClient(seeds, kgo.DialTLSConfig(trusting),
		kgo.SASL(scram.Auth{User: "ada", Pass: "correct"}.AsSha256Mechanism()), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer ada.Close()
	if err := ada.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("one")}).FirstErr(); err != nil {
		t.Errorf("what is allowed: %v", err)
	}

	// kafka-check logs in as Kafka's own tools do.
	got := runCLI(t, "", "kafka-check", d.kafka, "--command-config", filepath.Join(dir, "clients", "java.properties"))
	if got.code != cli.ExitOK || !strings.Contains(got.stdout, "(ACLs): 1") ||
		!strings.Contains(got.stdout, "topics: 1 with") || strings.Contains(got.stdout, "not read") {
		t.Errorf("kafka-check: %+v", got)
	}

	name := "orders"
	describe := kmsg.NewPtrDescribeACLsRequest()
	describe.ResourceType, describe.ResourceName, describe.ResourcePatternType = kmsg.ACLResourceTypeTopic, &name,
		kmsg.ACLResourcePatternTypeMatch
	describe.Operation, describe.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	if r := ask(describe).(*kmsg.DescribeACLsResponse); len(r.Resources) != 1 || len(r.Resources[0].ACLs) != 1 {
		t.Errorf("the entries for %s: %+v", name, r)
	}
	remove := kmsg.NewPtrDeleteACLsRequest()
	filter := kmsg.NewDeleteACLsRequestFilter()
	filter.ResourceType, filter.ResourceName, filter.ResourcePatternType = kmsg.ACLResourceTypeTopic, &name,
		kmsg.ACLResourcePatternTypeMatch
	filter.Operation, filter.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	remove.Filters = append(remove.Filters, filter)
	if r := ask(remove).(*kmsg.DeleteACLsResponse); len(r.Results) != 1 || len(r.Results[0].MatchingACLs) != 1 {
		t.Errorf("what was deleted: %+v", r)
	}
}
