package e2e

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
)

func TestSchemaValidation(t *testing.T) {
	u := startValidating(t)
	for _, test := range []struct {
		name string
		run  func(user)
	}{
		{"levels", levels}, {"formats", formats}, {"strategies", strategies}, {"deletion", deletion},
		{"kafka", schemaKafka}, {"grpc", schemaNative}, {"sqs", schemaSQS}, {"amqp", schemaRabbit},
		{"pubsub", schemaPubSub}, {"console", schemaConsole},
		{"unparsed", unparsed},
		{"absent registry", absentRegistry}, // stops brokers
	} {
		t.Run(test.name, func(t *testing.T) {
			u.T = t
			test.run(u)
		})
	}
}

func (u user) rejects(err error, want ...int32) {
	u.Helper()
	var got []int32
	if rejected, ok := errors.AsType[*record.RejectedError](err); ok {
		for _, r := range rejected.Records {
			got = append(got, r.Index)
		}
	}
	if !slices.Equal(got, want) || api.CodeOf(err) != api.CodeInvalidRecord {
		u.Errorf("rejected %v, want %v: %v", got, want, err)
	}
}

func levels(u user) {
	u.topic("ids", checkID+" "+metadata.KeyValidation+"=true")
	u.rejects(u.append("ids", schemaValues(prefix(1))...), 0) // the registry does not exist yet
	other := u
	other.client = u.super
	u.rejects(u.append("ids", schemaValues(other.register("ids-value", "AVRO", avroOrder))...), 0)

	value, key := u.register("ids-value", "AVRO", avroOrder), u.register("ids-key", "AVRO", `"string"`)
	guid := sure(u.client.Admin().SchemaVersion(u.ctx, "ids-value", 1, false)).GUID
	u.ok(u.append("ids", record.Record{Value: []byte(value + "not Avro")}, record.Record{Key: []byte(key)},
		record.Record{Value: []byte("x"), Headers: []record.HeaderField{{Key: "other"},
			{Key: schemaid.ValueHeader, Value: schemaid.Append(nil, schemaid.ID{GUID: guid, HasGUID: true}, nil)}}}))
	u.rejects(u.append("ids", schemaValues(value, key, "", value, "text", prefix(-1), value[:4])...), 1, 2, 4, 5, 6)
	u.has(u.append("ids", record.Record{Key: []byte(value)}), "record 0: key: ", `subject "ids-key"`)
	var many []string
	for i := range int32(3000) {
		many = append(many, prefix(100+i))
	}
	u.has(u.append("ids", schemaValues(many...)...), "and 999 more")
	u.stored("ids", 3)
}

func formats(u user) {
	for _, f := range []struct{ kind, text, good, bad string }{
		{"AVRO", avroOrder, avroTea, "\x08tea"},
		{"PROTOBUF", protoOrder, "\x02\x02\x08\x01", "\x00\x0a\x09tea"},
		{"JSON", jsonOrder, `{"item":1}`, `{}`},
	} {
		u.topic(f.kind, checkPayload)
		id := u.register(f.kind+"-value", f.kind, f.text)
		u.rejects(u.append(f.kind, schemaValues(id+f.good, id+f.bad)...), 1)
		u.ok(u.append(f.kind, schemaValues(id+f.good)...))
	}
}

// An imported schema that does not compile accepts no payload.
func unparsed(u user) {
	const id = 50_000
	u.topic("unparsed", checkPayload)
	u.ok(u.client.Admin().AlterSchemaConfig(u.ctx, "unparsed-value",
		client.SchemaConfigChange{Set: client.SchemaConfig{Mode: "IMPORT"}}))
	sure(u.client.Admin().RegisterSchema(u.ctx, client.SchemaSpec{Subject: "unparsed-value", ID: id,
		Schema: client.Schema{Type: "JSON", Text: `{"$ref":"elsewhere.json"}`}}))
	for range 2 {
		u.rejects(u.append("unparsed", schemaValues(prefix(id)+"{}")...), 0)
	}
}

func strategies(u user) {
	for _, s := range []struct{ topic, strategy, prefix string }{
		{"named", metadata.RecordNameStrategy, ""}, {"both", metadata.TopicRecordNameStrategy, "both-"},
	} {
		u.topic(s.topic, checkID+" "+metadata.ValueStrategy+"="+s.strategy)
		avro := u.register(s.topic+"-value", "AVRO", avroOrder)
		proto := u.register(s.prefix+"store.Order", "PROTOBUF", protoOrder)
		u.register(s.prefix+"Refund", "PROTOBUF", protoOrder)
		records := schemaValues(avro, proto+"\x00", proto+"\x02\x02", prefix(999), prefix(0))
		u.rejects(u.append(s.topic, records...), 0, 2, 3, 4)
		u.register(s.prefix+"shop.Order", "AVRO", avroOrder)
		u.register(s.prefix+"store.Refund", "PROTOBUF", protoOrder)
		u.ok(u.append(s.topic, records[:3]...))
	}
}

// A deleted schema is rejected, but the retry of a stored batch still succeeds.
func deletion(u user) {
	u.topic("deleted", checkID)
	records, b := schemaValues(u.register("deleted-value", "AVRO", avroOrder)), u.c.Broker(2)
	options := record.BuilderOptions{ProducerID: sure(b.InitProducer(u.ctx)).ID}
	send := func() api.AppendResult {
		return sure(b.Append(u.ctx,
			api.AppendRequest{TopicPartition: u.partition("deleted"), Batch: schemaBatchOf(options, records...)}))
	}
	send()
	sure(u.client.Admin().DeleteSchemas(u.ctx, "deleted-value", 0, false))
	for u.append("deleted", records...) == nil {
		<-time.After(20 * time.Millisecond)
	}
	u.rejects(u.append("deleted", records...), 0)
	if !send().Duplicate {
		u.Error("the retry is no duplicate")
	}
}

// Cached schemas keep working, also for a caller whose records share a batch with an unknown ID.
func absentRegistry(u user) {
	u.topic("alone", checkPayload)
	good := u.register("alone-value", "AVRO", avroOrder) + avroTea
	send := func(value string) <-chan error {
		done := make(chan error, 1)
		anywhere.Append(u.ctx, u.c.Broker(2), api.AppendRequest{TopicPartition: u.partition("alone"),
			Batch: schemaBatchOf(record.BuilderOptions{}, schemaValues(value)...)},
			func(_ api.AppendResult, err error) { done <- err })
		return done
	}
	between := func(value string) error {
		before, bad, after := send(good), send(value), send(good)
		u.ok(errors.Join(<-before, <-after))
		return <-bad
	}
	u.rejects(between(prefix(999)), 0)
	u.c.Crash(1)
	u.c.Crash(3)
	err := between(prefix(999))
	if u.has(err, "schema registry is unavailable"); !api.CodeOf(err).Retriable() || anywhere.OutcomeUnknown(err) {
		u.Errorf("%s: %v", api.CodeOf(err), err)
	}
	u.stored("alone", 4)
}

func schemaConsole(u user) {
	u.topic("shown", "")
	id := u.register("shown-value", "AVRO", avroOrder)
	u.ok(u.append("shown", schemaValues(id+avroTea, id+"\x06<i>", id+"\x7f")...))
	const tea = "{&#34;item&#34;:&#34;tea&#34;}"
	page := func(path string) string { return u.request("console", "GET "+path, "") }
	u.has(page("/records?topic=shown"), tea, "decoded with AVRO schema", "not decoded with schema")
	u.has(page("/records?topic=shown&find=.item=tea"), tea)
	u.has(page("/schemas"), "/subject?name=shown-value")
	u.has(page("/subject?name=shown-value&version=1"), "&#34;Order&#34;", "</table>")
	u.has(page("/subject?name=none"), "404 Not Found")

	u.ok(u.client.Admin().CreateACLs(u.ctx,
		client.ACL{Resource: "topic", Name: "shown", Principal: "User:bob", Host: "*", Operation: "read"}))
	u.sync()
	u.tls = u.reader
	u.has(page("/records?topic=shown"), fmt.Sprintf("%x", id+avroTea))
	u.has(page("/schemas"), "There are no subjects")
	u.has(page("/subject?name=shown-value"), "403 Forbidden")
}
