package recordschemas

import (
	"context"
	"encoding/binary"
	"errors"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/stored"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/schemas/payloads"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
)

var acme = tenancy.NewKey("acme")

// registry has the versions of the tenant acme.
type registry struct {
	Registry
	versions []schemas.Version
	down     error
	calls    int
}

func (r *registry) add(subject string, kind schemas.Type, text string) *schemas.Version {
	v := schemas.Version{Subject: subject, Version: 1, ID: int32(len(r.versions) + 1),
		Schema: schemas.Schema{Type: kind, Text: text}}
	v.GUID[0] = byte(v.ID)
	for _, other := range r.versions {
		if other.Subject == subject {
			v.Version++
		}
	}
	r.versions = append(r.versions, v)
	return &r.versions[len(r.versions)-1]
}

func (r *registry) find(ctx context.Context, match func(schemas.Version) bool) (found []schemas.Version, _ error) {
	r.calls++
	for _, v := range r.versions {
		if tenancy.FromContext(ctx) == acme && match(v) {
			found = append(found, v)
		}
	}
	return found, r.down
}

func (r *registry) last(ctx context.Context, match func(schemas.Version) bool) (schemas.Version, error) {
	found, err := r.find(ctx, match)
	switch {
	case err != nil:
		return schemas.Version{}, err
	case len(found) == 0:
		return schemas.Version{}, schemas.SchemaNotFound.Errorf("not found")
	}
	return found[len(found)-1], nil
}

func (r *registry) GetSchema(ctx context.Context, req schemas.IDRequest) (schemas.Found, error) {
	v, err := r.last(ctx, func(v schemas.Version) bool { return v.ID == req.ID || v.GUID == req.GUID })
	return schemas.Found{ID: v.ID, Schema: v.Schema}, err
}

func (r *registry) GetSchemaVersion(ctx context.Context, req schemas.VersionRequest) (schemas.Version, error) {
	return r.last(ctx, func(v schemas.Version) bool {
		numbered := req.Version == schemas.Latest || req.Version == v.Version
		return v.Subject == req.Subject && numbered && (req.Deleted || !v.Deleted)
	})
}

func (r *registry) ListSchemas(ctx context.Context, req schemas.ListRequest) ([]schemas.Version, error) {
	return r.find(ctx, func(v schemas.Version) bool { return req.Selects(v.Subject) && (req.Deleted || !v.Deleted) })
}

func (r *registry) ResolveSubject(_ context.Context, req schemas.ResolveRequest) (schemas.Resolved, error) {
	return schemas.Resolved{Subject: req.Name}, r.down
}

// avroOf is a record with one string. The value "hi" is avroHi.
func avroOf(field string) string {
	return `{"type":"record","name":"R","fields":[{"name":"` + field + `","type":"string"}]}`
}

const avroHi = "\x04hi"

type fixture struct {
	*testing.T
	*Resolver
	registry *registry
	reads    int64
}

func newFixture(t *testing.T, mode settings.Mode, set map[string]string) *fixture {
	f := &fixture{T: t, registry: &registry{}}
	f.Resolver = New(Config{Registry: f.registry, Topic: acme.Qualify("orders"), Settings: set, Mode: mode,
		Ledger: pulsar.LedgerOf(0), Reads: func() int64 { return f.reads }})
	return f
}

// decode returns FIELD=TEXT for a record of one string, or only the text of a string. headers are keys and values.
func (f *fixture) decode(value string, headers ...string) (string, error) {
	r := &record.Record{Value: []byte(value)}
	for i := 0; i < len(headers); i += 2 {
		r.Headers = append(r.Headers, record.HeaderField{Key: headers[i], Value: []byte(headers[i+1])})
	}
	d, payload, err := f.Decoder(f.Context(), &record.Header{ProducerID: 7, BaseSequence: 3}, r)
	if err != nil {
		return "", err
	}
	v, err := d.Decode(payload)
	if err != nil || len(v.Items) == 0 {
		return string(v.Bytes), err
	}
	return d.Type().Fields[0].Name + "=" + string(v.Items[0].Bytes), nil
}

func (f *fixture) expect(want, value string, headers ...string) {
	f.Helper()
	if got, err := f.decode(value, headers...); got != want || err != nil {
		f.Errorf("%q with %q: %q, %v, want %q", value, headers, got, err, want)
	}
}

func (f *fixture) expectError(permanent bool, part, value string, headers ...string) {
	f.Helper()
	_, err := f.decode(value, headers...)
	if err == nil || errors.Is(err, convert.ErrUndecodable) != permanent || !strings.Contains(err.Error(), part) {
		f.Errorf("%q with %q: %v, want an error with %q that is permanent: %v", value, headers, err, part, permanent)
	}
}

func prefix(id int32, indexes ...int) string {
	return string(schemaid.Append(nil, schemaid.ID{Number: id}, indexes))
}

func TestSchemaIDs(t *testing.T) {
	f := newFixture(t, settings.Schema, nil)
	f.registry.add("orders-value", schemas.Avro, avroOf("a")).Deleted = true
	f.registry.add("other", schemas.Protobuf,
		`syntax = "proto3"; message First { string first = 1; } message Second { string second = 1; }`)
	f.registry.add("other", schemas.Opaque, "{}")

	f.expect("a=hi", prefix(1)+avroHi)
	f.expect("a=hi", avroHi, schemaid.ValueHeader, prefix(1))
	f.expect("a=hi", string(schemaid.Append(nil, schemaid.ID{GUID: schemaid.GUID{1}, HasGUID: true}, nil))+avroHi)
	f.expect("first=hi", prefix(2, 0)+"\x0a\x02hi")
	f.expect("second=hi", prefix(2, 1)+"\x0a\x02hi")
	f.expectError(true, "schema 2", prefix(2, 5)+"\x0a\x02hi")
	f.expectError(true, "schema 3", prefix(3))
	f.expectError(true, "does not have schema 4", prefix(4))
	f.expectError(true, "magic byte", "plain text")
}

func TestAnUnavailableRegistryMakesNoErrorRows(t *testing.T) {
	f := newFixture(t, settings.Schema, map[string]string{api.PubSubSchema: "projects/p/schemas/s"})
	f.registry.down = api.Errorf(api.CodeCoordinatorNotAvailable, "no leader")
	f.expectError(false, "no leader", avroHi, schemaid.ValueHeader, prefix(1))
	f.expectError(false, "no leader", avroHi)
	f.registry.down = nil
	f.registry.add("other", schemas.Avro, avroOf("a"))
	f.expect("a=hi", avroHi, schemaid.ValueHeader, prefix(1))
}

func TestRandomIDsCostFewCalls(t *testing.T) {
	f := newFixture(t, settings.Schema, nil)
	f.registry.add("other", schemas.Avro, avroOf("a")).Deleted = true
	for id := range int32(1000) {
		f.expectError(true, "does not have", prefix(2+id))
	}
	if f.registry.calls != missesMax+1 {
		t.Errorf("%d calls", f.registry.calls)
	}
	f.expect("a=hi", prefix(1)+avroHi)

	f.registry.add("other", schemas.Avro, avroOf("b"))
	f.reads++
	f.expect("b=hi", prefix(2)+avroHi)
}

func TestTheCacheIsBounded(t *testing.T) {
	f := newFixture(t, settings.Schema, nil)
	for range loadedMax + 10 {
		f.expect("a=hi", prefix(f.registry.add("other", schemas.Avro, avroOf("a")).ID)+avroHi)
	}
	if len(f.loaded) > loadedMax {
		t.Errorf("%d schemas", len(f.loaded))
	}
}

func TestPubSub(t *testing.T) {
	const name = "projects/p/schemas/s"
	set := map[string]string{api.PubSubSchema: name}
	f := newFixture(t, settings.Schema, set)
	f.registry.add("s", schemas.Avro, avroOf("old")).Deleted = true
	f.registry.add("s", schemas.Avro, avroOf("new"))
	headers := func(encoding string, version int32) []string {
		return []string{payloads.NameHeader, name, payloads.EncodingHeader, encoding,
			payloads.RevisionHeader, payloads.RevisionID(version)}
	}
	f.expect("old=hi", avroHi, headers(payloads.Binary, 1)...)
	f.expect("new=hi", `{"new":"hi"}`, headers(payloads.JSON, 2)...)
	f.expectError(true, "version 3", avroHi, headers(payloads.Binary, 3)...)

	f.expect("new=hi", `{"new":"hi"}`)
	f.expect("old=hi", `{"old":"hi"}`)
	f.expect("old=hi", prefix(1)+avroHi)
	f.expectError(true, name, `{"neither":"hi"}`)
	set[api.PubSubEncoding] = payloads.Binary
	f.expect("new=hi", avroHi)
}

func TestPulsar(t *testing.T) {
	f := newFixture(t, settings.Schema, nil)
	add := func(pulsarType string, kind schemas.Type, text string) []string {
		v := f.registry.add("orders-value", kind, text)
		v.Properties = map[string]string{stored.TypeProperty: pulsarType}
		return []string{pulsar.HeaderPrefix + "schema", string(binary.BigEndian.AppendUint64(nil, uint64(v.Version-1)))}
	}
	f.expect("a=hi", avroHi, add("AVRO", schemas.Avro, avroOf("a"))...)
	f.expect("b=hi", `{"b":"hi"}`, add("JSON", schemas.Avro, avroOf("b"))...)
	f.expect("hi", "hi", add("STRING", schemas.Opaque, `{"type":"STRING"}`)...)
	f.expectError(true, "PROTOBUF", avroHi, add("PROTOBUF", schemas.Avro, avroOf("c"))...)

	version := add("AVRO", schemas.Avro, avroOf("d"))
	writtenBy := func(producerID int64) []string {
		h := pulsar.Writer(producerID, 3)
		return append([]string{h.Key, string(h.Value)}, version...)
	}
	f.expect("d=hi", avroHi, writtenBy(7)...)
	f.expectError(true, "magic byte", "plain text", writtenBy(8)...)
	f.expect("a=hi", prefix(1)+avroHi, writtenBy(8)...)
	f.cfg.Ledger = pulsar.LedgerOf(1)
	f.expect("d=hi", avroHi, writtenBy(7)...)
	f.expectError(true, "magic byte", "plain text", version...)
}

func TestLatest(t *testing.T) {
	f := newFixture(t, settings.Latest, nil)
	f.expectError(false, `subject "orders-value", which has none`, `{"a":"hi"}`)
	f.registry.add("orders-value", schemas.Opaque, "{}")
	f.expectError(false, "cannot be used", `{"a":"hi"}`)
	f.registry.add("orders-value", schemas.Avro, avroOf("a"))
	f.expect("a=hi", `{"a":"hi"}`)
	f.registry.add("orders-value", schemas.Avro, avroOf("b"))
	f.reads++
	f.expect("b=hi", `{"b":"hi"}`)
}
