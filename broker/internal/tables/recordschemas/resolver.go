// Package recordschemas finds the schemas of a topic's records in the registry of its tenant.
//
//	resolver.go    how a record names its schema
//	lookup.go      the questions to the registry, and for how long their answers hold
//	keys.go        how a key names its schema
//	keyencoding.go which schemas encode keys alike
//	keyname.go     the name of a key's record
//	numbers.go     which Protobuf numbers a subject has given to new fields
//	plainjson.go   which program has written the JSON of the mode latest
//	pulsar.go      the schemas of Pulsar's producers
//	units.go       which records are older than the scale or unit of the latest schema
//	primitives.go  Pulsar's primitive types
//	keyvalue.go    Pulsar's type KEY_VALUE
//	javajson.go    the bytes in the JSON of Pulsar's Java client
package recordschemas

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/stored"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/schemas/payloads"
	"github.com/flotilla-log/flotilla/broker/internal/tables/connectjson"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/pubsubschema"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// Registry answers with every change that returned before the call, or fails.
type Registry interface {
	schemas.Registry
	schemas.Resolver
}

// Config describes the records of one request.
type Config struct {
	Registry Registry
	// Topic is the stored name, and Settings are the topic's.
	Topic    string
	Settings map[string]string
	// Ledger is the topic's.
	Ledger pulsar.Ledger
	Mode   settings.Mode
	// Subject is that of settings.Table.
	Subject string
	// Columns is that of convert.Request. It selects annotated decoders, and allows embedded schemas.
	Columns bool
	// Debezium is that of settings.Table.
	Debezium bool
	// Reads counts the reads of the log that have returned. An answer that a registration can change holds only for the
	// records that were read before the question.
	Reads func() int64
}

// Resolver implements convert.Schemas.
type Resolver struct {
	cfg    Config
	tenant tenancy.Key
	// ownSubject is TOPIC-value. It selects the context of IDs, and has the schemas of Pulsar's producers.
	ownSubject string

	loaded      map[ref]*loaded
	loadedBytes int
	current     current
	numbers     numberHistory
	keys        keySubject
	// embeddedKeys and embeddedValues have the schemas that records contain.
	embeddedKeys, embeddedValues connectjson.Reader
	// metadata is the buffer of checkUnpacked.
	metadata wire.Metadata
}

// New returns a Resolver that has asked nothing yet.
func New(cfg Config) *Resolver {
	tenant, topic := tenancy.Split(cfg.Topic)
	return &Resolver{cfg: cfg, tenant: tenant, ownSubject: topic + "-value", loaded: map[ref]*loaded{},
		keys: keySubject{name: topic + "-key"}}
}

// undecodable wraps convert.ErrUndecodable without its text, which would be the same in every error row.
type undecodable struct{ error }

func (undecodable) Is(target error) bool { return target == convert.ErrUndecodable }

// Decoder implements convert.Schemas.
func (r *Resolver) Decoder(ctx context.Context, batch *record.Header, rec *record.Record,
) (typed.Decoder, []byte, error) {
	r.noteReads()
	if err := r.checkUnpacked(batch, rec); err != nil {
		return nil, nil, err
	}
	if r.cfg.Mode == settings.Latest {
		d, err := r.latest(ctx)
		if err == nil {
			err = r.checkUnits(ctx, r.current.latestSchema, rec)
		}
		return d, rec.Value, err
	}
	header := func(name string) []byte {
		value, _ := rec.Header(name)
		return value
	}
	if subject, version, ok := pubsubschema.Of(header); ok {
		d, err := r.revision(ctx, ref{subject: subject, version: version}, string(header(payloads.EncodingHeader)))
		return d, rec.Value, err
	}
	if version, ok := stored.SubjectVersion(rec); ok && r.isPulsars(batch, rec) {
		d, err := r.pulsar(ctx, version, rec.Key)
		return d, rec.Value, err
	}
	idHeader := header(schemaid.ValueHeader)
	if idHeader != nil {
		return r.byID(ctx, rec.Value, idHeader)
	}
	if r.cfg.Settings[api.PubSubSchema] == "" {
		return r.byValue(ctx, rec.Value)
	}
	d, err := r.byTopicSchema(ctx, rec.Value)
	if !errors.Is(err, convert.ErrUndecodable) {
		return d, rec.Value, err
	}
	if _, unframed := schemaid.Parse(rec.Value, nil); unframed != nil {
		return nil, nil, err
	}
	return r.byID(ctx, rec.Value, nil)
}

// noteReads forgets the answers that a read of the log has outdated.
func (r *Resolver) noteReads() {
	if reads := r.cfg.Reads(); reads != r.current.reads {
		r.current = current{reads: reads}
	}
}

// byValue serves a value that has its schema's ID, or the schema itself.
func (r *Resolver) byValue(ctx context.Context, value []byte) (typed.Decoder, []byte, error) {
	if !r.cfg.Columns || !connectjson.Resembles(value) {
		return r.byID(ctx, value, nil)
	}
	m, err := r.embeddedValues.Read(value)
	if err != nil {
		return nil, nil, undecodable{err}
	}
	return m.Decoder, m.Payload, nil
}

// isPulsars tells the Pulsar headers that the broker has written from copied ones, as pulsar.Ledger.Decode does.
func (r *Resolver) isPulsars(batch *record.Header, rec *record.Record) bool {
	own := pulsar.Writer(batch.ProducerID, batch.BaseSequence)
	writer, named := rec.Header(own.Key)
	return bytes.Equal(writer, own.Value) || !named && r.cfg.Ledger.Legacy()
}

// byID serves the records of Confluent's serializers.
func (r *Resolver) byID(ctx context.Context, value, header []byte) (typed.Decoder, []byte, error) {
	frame, err := schemaid.Parse(value, header)
	if err != nil && header == nil {
		err = fmt.Errorf("the record names no schema: %w", err)
	}
	if err != nil {
		return nil, nil, undecodable{err}
	}
	s, err := r.load(ctx, ref{id: frame.ID})
	if err != nil {
		return nil, nil, err
	}
	payload, indexes, err := frame.Payload(s.parsed != nil && s.parsed.Type() == schema.Protobuf)
	if err != nil {
		return nil, nil, undecodable{err}
	}
	d, err := s.decoder(false, indexes)
	return d, payload, err
}

// revision serves a message whose Pub/Sub schema is known.
func (r *Resolver) revision(ctx context.Context, of ref, encoding string) (typed.Decoder, error) {
	s, err := r.load(ctx, of)
	if err != nil {
		return nil, err
	}
	return s.decoder(encoding != payloads.Binary, nil)
}

// byTopicSchema serves a record that another protocol has written to a topic with a Pub/Sub schema. Like validation, it
// takes the newest revision that accepts the value.
func (r *Resolver) byTopicSchema(ctx context.Context, value []byte) (typed.Decoder, error) {
	revisions, err := r.topicRevisions(ctx)
	if err != nil {
		return nil, err
	}
	encoding := cmp.Or(r.cfg.Settings[api.PubSubEncoding], payloads.JSON)
	var newest error
	for _, revision := range revisions {
		s, err := r.load(ctx, revision)
		if err != nil && !errors.Is(err, convert.ErrUndecodable) {
			return nil, err
		}
		if err == nil {
			err = s.unusable
		}
		if err == nil {
			err = payloads.Check(s.parsed, encoding, value)
		}
		if err == nil {
			return s.decoder(encoding != payloads.Binary, nil)
		}
		newest = cmp.Or(newest, err)
	}
	newest = cmp.Or(newest, errNoRevision)
	return nil, undecodable{fmt.Errorf("schema %s: %w", r.cfg.Settings[api.PubSubSchema], newest)}
}

var errNoRevision = errors.New("it has no revision that the topic accepts")

// latest returns no convert.ErrUndecodable, because a new version can repair every failure.
func (r *Resolver) latest(ctx context.Context) (typed.Decoder, error) {
	if r.current.latest != nil {
		return r.current.latest, nil
	}
	subject := cmp.Or(r.cfg.Subject, r.ownSubject)
	version, err := r.latestVersion(ctx, subject)
	if isAbsent(err) {
		return nil, fmt.Errorf("iceberg.mode=latest needs a schema in the subject %q, which has none: register one, "+
			"or name another subject in %s", subject, settings.SubjectKey)
	}
	var s *loaded
	if err == nil {
		s, err = r.load(ctx, version)
	}
	if err == nil {
		r.current.latestSchema = s
		r.current.latest, err = s.decoder(true, nil)
	}
	if err != nil {
		return nil, fmt.Errorf("the latest schema of the subject %q cannot be used: %v", subject, err)
	}
	return r.current.latest, nil
}

// decodersMax bounds the decoders of one schema. Only Protobuf schemas have more than four.
const decodersMax = 64

// loaded is a schema that the registry has.
type loaded struct {
	ref ref
	// parsed is nil if unusable says why.
	parsed   *schema.Schema
	unusable error
	decoders []decoderFor
	// annotated is Config.Columns.
	annotated bool
	// latest is set in that mode, and debezium is Config.Debezium.
	latest, debezium bool
	// createdMs is known for a version. unitChanges is nil until checkUnits needs it.
	createdMs   int64
	unitChanges *[]unitChange
	// reused is nil unless the decoders are annotated ones of Protobuf.
	reused func(typed.FieldNumber, string, string) (bool, error)
	// pulsar is nil unless Pulsar's front end has registered the schema.
	pulsar *pulsarVersion
}

// use says whether a decoder reads JSON text in place of the schema's own encoding, and keys in place of values.
type use struct{ json, key bool }

type decoderFor struct {
	use     use
	indexes []int
	decoder typed.Decoder
	// encoding, name and fingerprint are set for keys.
	encoding, name, fingerprint string
}

// decoder returns the decoder of values in JSON text, or in the schema's own encoding. Its errors are permanent.
func (s *loaded) decoder(json bool, indexes []int) (typed.Decoder, error) {
	d, err := s.decoderFor(use{json: json}, indexes)
	return d.decoder, err
}

func (s *loaded) decoderFor(u use, indexes []int) (decoderFor, error) {
	if s.unusable != nil {
		return decoderFor{}, s.unusable
	}
	for _, d := range s.decoders {
		if d.use == u && slices.Equal(d.indexes, indexes) {
			return d, nil
		}
	}
	decoder, err := s.newDecoder(u, indexes)
	if err != nil {
		return decoderFor{}, undecodable{fmt.Errorf("%s: %w", s.ref, err)}
	}
	s.noteNumbers(decoder.Type())
	d := decoderFor{use: u, indexes: indexes, decoder: decoder}
	if u.key {
		d.encoding = keyEncoding(s.parsed, indexes)
		d.name = keyName(s.parsed, indexes, decoder.Type())
		d.fingerprint = fmt.Sprintf("%.8x", s.parsed.Fingerprint())
	}
	if len(s.decoders) == decodersMax {
		s.decoders = slices.Delete(s.decoders, 0, 1)
	}
	s.decoders = append(s.decoders, d)
	return d, nil
}

func (s *loaded) newDecoder(u use, indexes []int) (typed.Decoder, error) {
	if s.annotated && s.latest && u.json {
		return plainJSONDecoder(s.parsed, s.debezium)
	}
	return buildDecoder(s.parsed, s.annotated, u.json, indexes)
}

func buildDecoder(s *schema.Schema, annotated, json bool, indexes []int) (typed.Decoder, error) {
	switch {
	case annotated && json:
		return s.AnnotatedJSONDecoder(indexes)
	case annotated:
		return s.AnnotatedDecoder(indexes)
	case json:
		return s.JSONDecoder(indexes)
	}
	return s.Decoder(indexes)
}
