package recordschemas

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/stored"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// opaqueVersion is a schema as Pulsar's front end registers it. properties are keys and values.
func opaqueVersion(kind, data string, properties ...string) schemas.Version {
	text, _ := json.Marshal(map[string]any{"type": kind, "data": []byte(data)})
	v := schemas.Version{Schema: schemas.Schema{Type: schemas.Opaque, Text: string(text)}}
	v.Properties = map[string]string{stored.TypeProperty: kind}
	for pair := range slices.Chunk(properties, 2) {
		v.Properties[pair[0]] = pair[1]
	}
	return v
}

func avroVersion(kind, definition string, properties ...string) schemas.Version {
	v := opaqueVersion(kind, "", properties...)
	v.Type, v.Text = schemas.Avro, definition
	return v
}

// readPulsar decodes a record that has been written with v, and returns it as text.
func readPulsar(t *testing.T, v schemas.Version, key []byte, value string) (string, error) {
	f := newFixture(t, settings.Schema, nil)
	f.registry.add("orders-value", v.Type, v.Text).Properties = v.Properties
	d, payload, err := f.Decoder(t.Context(), &record.Header{}, &record.Record{Key: key, Value: []byte(value),
		Headers: []record.HeaderField{{Key: pulsar.HeaderPrefix + "schema", Value: make([]byte, 8)}}})
	if err != nil {
		return "", err
	}
	decoded, err := d.Decode(payload)
	if err != nil {
		return "", err
	}
	return show(d.Type(), decoded), nil
}

var kindNames = map[typed.Kind]string{typed.Bool: "bool", typed.Int: "int", typed.Long: "long", typed.Float: "float",
	typed.Double: "double", typed.Date: "date", typed.Time: "time", typed.Timestamp: "timestamp",
	typed.TimestampTZ: "timestamptz", typed.String: "string", typed.Binary: "binary"}

func show(t *typed.Type, v typed.Value) string {
	if v.Null {
		return "null"
	}
	var items []string
	switch t.Kind {
	case typed.Struct:
		for i, f := range t.Fields {
			items = append(items, f.Name+"="+show(f.Type, v.Items[i]))
		}
		return "{" + strings.Join(items, " ") + "}"
	case typed.List, typed.Map:
		for i, item := range v.Items {
			if t.Kind == typed.Map && i%2 == 0 {
				items = append(items, show(t.Key, item))
			} else {
				items = append(items, show(t.Element, item))
			}
		}
		return fmt.Sprint(items)
	case typed.String, typed.Binary:
		return fmt.Sprintf("%s:%s", kindNames[t.Kind], v.Bytes)
	case typed.Float, typed.Double:
		return fmt.Sprintf("%s:%g", kindNames[t.Kind], v.Float)
	}
	return fmt.Sprintf("%s:%d", kindNames[t.Kind], v.Int)
}

func expectRow(t *testing.T, want string, v schemas.Version, key []byte, value string) {
	t.Helper()
	if got, err := readPulsar(t, v, key, value); got != want || err != nil {
		t.Errorf("%v, %q: %q, %v, want %q", v.Properties, value, got, err, want)
	}
}

func expectErrorRow(t *testing.T, part string, v schemas.Version, value string) {
	t.Helper()
	_, err := readPulsar(t, v, nil, value)
	isRow := errors.Is(err, convert.ErrUndecodable) || errors.Is(err, schema.ErrPayload)
	if !isRow || !strings.Contains(err.Error(), part) {
		t.Errorf("%v, %q: %v, want an error row with %q", v.Properties, value, err, part)
	}
}

func long(n int64) string { return string(binary.BigEndian.AppendUint64(nil, uint64(n))) }

func sized(s string) string { return string(binary.BigEndian.AppendUint32(nil, uint32(len(s)))) + s }

const nullHalf = "\xff\xff\xff\xff"

func TestPulsarPrimitives(t *testing.T) {
	for _, c := range [][3]string{
		{"NONE", "\xff", "binary:\xff"},
		{"STRING", "é", "string:é"},
		{"BOOLEAN", "\x00", "bool:0"},
		{"BOOLEAN", "\x02", "bool:1"},
		{"INT8", "\xfe", "int:-2"},
		{"INT16", "\xff\x00", "int:-256"},
		{"INT32", "\x00\x00\x01\x82", "int:386"},
		{"INT64", long(math.MinInt64), "long:-9223372036854775808"},
		{"FLOAT", "\x3f\xc0\x00\x00", "float:1.5"},
		{"DOUBLE", "\xc0\x04\x00\x00\x00\x00\x00\x00", "double:-2.5"},
		{"DATE", long(-1), "timestamptz:-1000"},
		{"TIME", long(2), "timestamptz:2000"},
		{"TIMESTAMP", long(1700000000123), "timestamptz:1700000000123000"},
		{"INSTANT", long(-1) + "\x00\x00\x07\xcf", "timestamptz:-999999"},
		{"LOCAL_DATE", long(-3), "date:-3"},
		{"LOCAL_TIME", long(86_399_999_999_999), "time:86399999999"},
		{"LOCAL_DATE_TIME", long(1) + long(5000), "timestamp:86400000005"},
	} {
		expectRow(t, c[2], opaqueVersion(c[0], ""), nil, c[1])
	}
	for _, c := range [][3]string{
		{"STRING", "\xff", "not UTF-8"},
		{"BOOLEAN", "", "size is 0"},
		{"INT32", long(1), "size is 8"},
		{"TIMESTAMP", long(math.MaxInt64), "out of range"},
		{"TIMESTAMP", long(math.MinInt64), "out of range"},
		{"INSTANT", long(0) + "\x3b\x9a\xca\x00", "out of range"},
		{"LOCAL_DATE", long(1 << 31), "out of range"},
		{"LOCAL_TIME", long(86_400_000_000_000), "out of range"},
		{"LOCAL_DATE_TIME", long(0) + long(-1), "out of range"},
		{"FUTURE", "", `type "FUTURE"`},
	} {
		expectErrorRow(t, c[2], opaqueVersion(c[0], ""), c[1])
	}
	expectRow(t, "string:hi", opaqueVersion("STRING", "null", charsetProperty, "UTF-8"), nil, "hi")
	expectErrorRow(t, "UTF-16LE", opaqueVersion("STRING", "", charsetProperty, "UTF-16LE"), "h\x00")
}

func TestPulsarClientsRecords(t *testing.T) {
	const java = `{"type":"record","name":"R","namespace":"a.Outer","fields":[
		{"name":"s","type":["null","string"],"default":null},{"name":"n","type":"int"},
		{"name":"b","type":["null",{"type":"bytes","java-class":"[B"}],"default":null}]}`
	javaJSON := avroVersion("JSON", java, javaProperty, "true")
	expectRow(t, "{s=string:hi n=int:1 b=null}", avroVersion("AVRO", java, javaProperty, "true"), nil,
		"\x02\x04hi\x02\x00")
	expectRow(t, "{s=string:hi n=int:1 b=null}", javaJSON, nil, `{"s":"hi","n":1}`)
	expectRow(t, "{s=null n=int:1 b=binary:hi}", javaJSON, nil, `{"n":1,"b":"aGk="}`)
	expectErrorRow(t, "base64", javaJSON, `{"n":1,"b":"!"}`)
	expectRow(t, "[string:k [binary:hi]]", avroVersion("JSON",
		`{"type":"map","values":{"type":"array","items":"bytes"}}`, javaProperty, "false"), nil, `{"k":["aGk="]}`)

	const python = `{"name":"R","type":"record","fields":[{"name":"s","type":["null","string"]},
		{"name":"in","type":["null",{"name":"In","type":"record","fields":[{"name":"n","type":["null","int"]}]}]}]}`
	const row = "{s=null in={n=int:1}}"
	expectRow(t, row, avroVersion("AVRO", python), nil, "\x00\x02\x02\x02")
	expectRow(t, row, opaqueVersion("AVRO", python), nil, "\x00\x02\x02\x02")
	expectRow(t, row, avroVersion("JSON", python), nil, "{\n \"s\": null,\n \"in\": {\n  \"n\": 1\n }\n}")
	expectErrorRow(t, "invalid schema", opaqueVersion("AVRO", "{"), "")
}

// nativeDefinition has the nested message shop.Outer.Order, with a field of an imported type and a well-known one.
func nativeDefinition(file, message string) string {
	holder := func(name, field, typeName string) *descriptorpb.DescriptorProto {
		return &descriptorpb.DescriptorProto{Name: &name, Field: []*descriptorpb.FieldDescriptorProto{{
			Name: &field, Number: proto.Int32(1), TypeName: &typeName,
			Label: descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL.Enum(),
			Type:  descriptorpb.FieldDescriptorProto_TYPE_MESSAGE.Enum()}}}
	}
	set, _ := proto.Marshal(&descriptorpb.FileDescriptorSet{File: []*descriptorpb.FileDescriptorProto{
		protodesc.ToFileDescriptorProto(timestamppb.File_google_protobuf_timestamp_proto),
		{Name: new("order.proto"), Package: new("shop"), Syntax: new("proto3"), Dependency: []string{"item.proto"},
			MessageType: []*descriptorpb.DescriptorProto{{Name: new("Outer"),
				NestedType: []*descriptorpb.DescriptorProto{holder("Order", "item", ".shop.Item")}}}},
		{Name: new("item.proto"), Package: new("shop"), Syntax: new("proto3"),
			Dependency:  []string{"google/protobuf/timestamp.proto"},
			MessageType: []*descriptorpb.DescriptorProto{holder("Item", "at", ".google.protobuf.Timestamp")}},
	}})
	text, _ := json.Marshal(map[string]any{"fileDescriptorSet": set, "rootFileDescriptorName": file,
		"rootMessageTypeName": message})
	return string(text)
}

const nativeOrder = "\x0a\x04\x0a\x02\x08\x03"

func TestPulsarProtobufNative(t *testing.T) {
	native := func(definition string) schemas.Version { return opaqueVersion("PROTOBUF_NATIVE", definition) }
	order := native(nativeDefinition("order.proto", "shop.Outer.Order"))
	expectRow(t, "{item={at=timestamptz:3000000}}", order, nil, nativeOrder)
	expectErrorRow(t, "does not match", order, nativeOrder[:3])
	expectErrorRow(t, "shop.Other", native(nativeDefinition("order.proto", "shop.Other")), "")
	expectErrorRow(t, "other.proto", native(nativeDefinition("other.proto", "shop.Outer")), "")
	expectErrorRow(t, "malformed", native(`{"fileDescriptorSet":"/w=="}`), "")
}

func TestPulsarKeyValue(t *testing.T) {
	pair := func(encoding, keyType string, more ...string) schemas.Version {
		return opaqueVersion("KEY_VALUE", sized("")+sized(avroOf("a")), append(more,
			"kv.encoding.type", encoding, "key.schema.type", keyType, "value.schema.type", "AVRO")...)
	}
	inline, separated := pair("INLINE", "INT8"), pair("SEPARATED", "STRING")
	expectRow(t, "{key=int:7 value={a=string:hi}}", inline, []byte("other"), sized("\x07")+sized(avroHi))
	expectRow(t, "{key=null value=null}", inline, nil, nullHalf+nullHalf)
	expectRow(t, "{key=string:k value={a=string:hi}}", separated, []byte("k"), avroHi)
	expectRow(t, "{key=null value={a=string:hi}}", separated, nil, avroHi)
	expectRow(t, "{key=binary: value=binary:v}", opaqueVersion("KEY_VALUE", nullHalf+sized("")), nil,
		sized("")+sized("v"))

	for _, payload := range []string{"", avroHi, nullHalf, nullHalf + nullHalf + "x", "\xff\xff\xff\xfe" + nullHalf,
		nullHalf + sized(avroHi)[:5]} {
		expectErrorRow(t, "a key and a value", inline, payload)
	}
	expectErrorRow(t, "the key: ", inline, sized("xy")+nullHalf)
	expectErrorRow(t, `"OTHER"`, pair("OTHER", "INT8"), "")
	expectErrorRow(t, "KEY_VALUE too", pair("INLINE", "KEY_VALUE"), "")
	expectErrorRow(t, "PROTOBUF_NATIVE", pair("INLINE", "PROTOBUF"), "")
	expectErrorRow(t, "UTF-16", pair("INLINE", "STRING", "key.schema.properties", `{"__charset":"UTF-16"}`), "")
}

func TestPulsarRecordsThatAreNotMessages(t *testing.T) {
	f := newFixture(t, settings.Schema, nil)
	text := opaqueVersion("STRING", "")
	f.registry.add("orders-value", text.Type, text.Text).Properties = text.Properties
	f.registry.add("other", schemas.Avro, avroOf("a"))
	version := []string{pulsar.HeaderPrefix + "schema", long(0)}
	metadata := func(m wire.Metadata) []string {
		m.Producer = "p"
		return []string{pulsar.HeaderPrefix + "metadata", string(wire.Marshal(nil, &m))}
	}
	plain := metadata(wire.Metadata{})
	chunk := metadata(wire.Metadata{UUID: "u", Chunks: 2, Chunk: new(int32(1)), ChunkedSize: 4})
	encrypted := metadata(wire.Metadata{EncryptionKeys: []wire.EncryptionKey{{Name: "k", Value: []byte("v")}}})

	f.expect("hi", "hi", slices.Concat(plain, version)...)
	f.expectError(true, "chunk", "hi", slices.Concat(chunk, version)...)
	f.expectError(true, "encrypted", "hi", slices.Concat(encrypted, version)...)
	f.expectError(true, "names no schema", "hi", plain...)
	f.expect("a=hi", prefix(2)+avroHi, plain...)
	f.expectError(true, "chunk", prefix(2)+avroHi, chunk...)
	copier := pulsar.Writer(8, 3)
	f.expect("a=hi", prefix(2)+avroHi, slices.Concat(chunk, []string{copier.Key, string(copier.Value)})...)
	f.cfg.Mode = settings.Latest
	f.expectError(true, "chunk", "1", chunk...)
}

func FuzzPulsar(f *testing.F) {
	for _, kind := range slices.Sorted(maps.Keys(primitives)) {
		f.Add(kind, "", "", []byte(long(1)))
	}
	f.Add("JSON", "", `{"type":"array","items":"bytes"}`, []byte(`["aGk="]`))
	f.Add("PROTOBUF_NATIVE", "", nativeDefinition("order.proto", "shop.Outer.Order"), []byte(nativeOrder))
	f.Add("KEY_VALUE", "AVRO", nullHalf+sized(avroOf("a")), []byte(sized("k")+sized(avroHi)))
	f.Fuzz(func(t *testing.T, kind, valueKind, definition string, payload []byte) {
		v := opaqueVersion(kind, definition, "value.schema.type", valueKind, javaProperty, "true")
		_, err := readPulsar(t, v, nil, string(payload))
		if err != nil && !errors.Is(err, convert.ErrUndecodable) && !errors.Is(err, schema.ErrPayload) {
			t.Fatalf("neither a row nor an error row: %v", err)
		}
	})
}
