package console

import (
	"context"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/schemas/payloads"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/search"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/pubsubschema"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
)

// Limits of decoding, for one page. Beyond them, the page shows the bytes.
const (
	decodedSchemas = 32 // for keys, and as many for values
	lookupTime     = 2 * time.Second
)

// schemaDecoder converts the keys and values of one page to JSON, with the schemas that the user may read.
type schemaDecoder struct {
	ctx      context.Context
	registry schemas.Registry
	topic    string
	plain    bool // also decode the form that the paths of filters need
	evicts   bool // a full cache is emptied, so that decodedSchemas only bounds the memory

	mu           sync.Mutex
	keys, values map[schemaRef]loadedSchema
	waited       time.Duration // for the registry
	unavailable  error         // of a lookup that may succeed later
}

// schemaRef is a schema ID, or the revision of a Pub/Sub schema.
type schemaRef struct {
	id      schemaid.ID
	scope   string // the topic's subject, which selects the context of id
	subject string
	version int32
}

type loadedSchema struct {
	*schema.Schema
	err error
}

// decoded is a key or value. data is its JSON form, or else the stored bytes.
type decoded struct {
	data  []byte
	size  int // as stored
	note  string
	plain []byte // Avro without the names of union branches, or nil
}

func (d decoded) content() content {
	c := contentOf(d.data)
	c.Size, c.Schema = int64(d.size), d.note
	return c
}

func newSchemaDecoder(q *request, topic string) *schemaDecoder {
	return &schemaDecoder{ctx: q.Context(), registry: q.registry(), topic: topic,
		keys: map[schemaRef]loadedSchema{}, values: map[schemaRef]loadedSchema{}}
}

func (d *schemaDecoder) record(r *record.Record) (key, value decoded) {
	header := func(name string) (last []byte) {
		for _, h := range r.Headers {
			if h.Key == name {
				last = h.Value
			}
		}
		return last
	}
	revision := schemaRef{scope: d.topic + "-value"}
	if subject, version, ok := pubsubschema.OfBinary(header); ok {
		revision = schemaRef{subject: subject, version: version}
	}
	return d.decode(d.keys, r.Key, header(schemaid.KeyHeader), schemaRef{scope: d.topic + "-key"}),
		d.decode(d.values, r.Value, header(schemaid.ValueHeader), revision)
}

func (d *schemaDecoder) decode(cache map[schemaRef]loadedSchema, data, header []byte, ref schemaRef) decoded {
	out := decoded{data: data, size: len(data)}
	frame, err := schemaid.Parse(data, header)
	if data == nil || len(data) > search.DecodedBytesMax || d.ctx.Err() != nil || ref.subject == "" && err != nil {
		return out
	}
	name := ref.subject + "@" + payloads.RevisionID(ref.version)
	if ref.subject == "" {
		ref.id, name = frame.ID, frame.ID.String()
	}
	s := d.load(cache, ref)
	if s == (loadedSchema{}) || schemas.CodeOf(s.err) == schemas.SchemaNotFound {
		return out // other binary data can look like a schema ID
	}
	var indexes []int
	if err = s.err; err == nil && ref.subject == "" {
		data, indexes, err = frame.Payload(s.Type() == schema.Protobuf)
	}
	if err == nil && d.plain && s.Type() == schema.Avro {
		out.plain, err = s.ToPlainJSON(data, indexes)
	}
	if err == nil {
		data, err = s.ToReadableJSON(data, indexes)
	}
	if err != nil {
		out.note = "not decoded with schema " + name + ": " + err.Error()
	} else {
		out.data, out.note = data, "decoded with "+string(s.Type())+" schema "+name
	}
	return out
}

// load returns the zero value when the page has reached its limit.
func (d *schemaDecoder) load(cache map[schemaRef]loadedSchema, ref schemaRef) loadedSchema {
	d.mu.Lock()
	defer d.mu.Unlock()
	s, ok := cache[ref]
	if !ok && d.evicts && len(cache) == decodedSchemas {
		clear(cache)
	}
	if ok || len(cache) == decodedSchemas {
		return s
	}
	ctx, cancel := context.WithTimeout(d.ctx, lookupTime-d.waited)
	defer cancel()
	began, v := time.Now(), schemas.Version{ID: ref.id.Number}
	if ref.subject != "" {
		v, s.err = d.registry.GetSchemaVersion(ctx,
			schemas.VersionRequest{Subject: ref.subject, Version: ref.version, Deleted: true})
	}
	if s.err == nil {
		s.Schema, s.err = payloads.Load(ctx, d.registry,
			schemas.IDRequest{ID: v.ID, GUID: schemas.GUID(ref.id.GUID), Subject: ref.subject, Scope: ref.scope})
	}
	if s.err != nil && (ctx.Err() != nil || api.CodeOf(s.err).Retriable()) {
		d.unavailable = s.err
	}
	cache[ref], d.waited = s, d.waited+time.Since(began)
	return s
}
