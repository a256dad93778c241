package pulsar

import (
	"encoding/json"

	"github.com/apache/pulsar-client-go/pulsar"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// declared is a schema that the client passes on without parsing it. Messages carry their payloads as they are.
type declared struct {
	*pulsar.BytesSchema
	info pulsar.SchemaInfo
}

func (d *declared) GetSchemaInfo() *pulsar.SchemaInfo { return &d.info }

var schemaTypes = map[string]pulsar.SchemaType{"STRING": pulsar.STRING, "JSON": pulsar.JSON, "AVRO": pulsar.AVRO,
	"PROTOBUF": pulsar.PROTOBUF, "INT32": pulsar.INT32, "INT64": pulsar.INT64, "PROTOBUF_NATIVE": pulsar.ProtoNative}

// schemaOf reads the options schema=TYPE and definition. It is nil without a type.
func schemaOf(step harness.Step) pulsar.Schema {
	kind, ok := schemaTypes[step.Option("schema")]
	if !ok {
		return nil
	}
	return &declared{pulsar.NewBytesSchema(nil),
		pulsar.SchemaInfo{Name: "declared", Type: kind, Schema: quoted(step.Option("definition"))}}
}

// admits is "admits producer|consumer TOPIC". It connects with a schema, and disconnects.
func (s *session) admits(call harness.Call) []string {
	topic, schema := s.topic(call.Arg(1)), schemaOf(call.Step)
	var connected interface{ Close() }
	var err error
	if call.Arg(0) == "producer" {
		connected, err = s.client(call).CreateProducer(pulsar.ProducerOptions{Topic: topic, Schema: schema,
			DisableBatching: true})
	} else {
		connected, err = s.client(call).Subscribe(pulsar.ConsumerOptions{Topic: topic, Schema: schema,
			SubscriptionName: "check", SubscriptionMode: pulsar.NonDurable, Type: pulsar.Shared})
	}
	if err == nil {
		connected.Close()
	}
	return []string{outcome(err)}
}

// schemaCall is "schemas METHOD PATH", below the namespace's schemas. The options of schemaOf make the body.
func (s *session) schemaCall(call harness.Call) []string {
	var body []byte
	if kind := call.Option("schema"); kind != "" {
		body, _ = json.Marshal(object{"type": kind, "schema": quoted(call.Option("definition")),
			"properties": orEmpty(pairs(call.Option("properties")))})
	}
	path := "/admin/v2/schemas/" + s.namespace + "/" + call.Arg(1) + "?" + call.Option("query")
	return s.answer(call, s.request(call.Context, call.Int("broker", 0), call.Arg(0), path, string(body)))
}

func orEmpty(m map[string]string) map[string]string {
	if m == nil {
		return map[string]string{}
	}
	return m
}
