package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
)

// codecsMax bounds the parsed schemas that a request keeps.
const codecsMax = 8

var v3DataFields = []string{"type", "data", "subject", "subject_name_strategy", "schema_id", "schema_version", "schema"}

// formats are the registry's types by their names in REST v3.
var formats = map[string]schemas.Type{"AVRO": schemas.Avro, "PROTOBUF": schemas.Protobuf, "JSONSCHEMA": schemas.JSON}

// schemaChoice is how a record names the schema of its key or value.
type schemaChoice struct {
	part, subject, strategy, text string
	id, version                   int32
	format                        schemas.Type
}

// codec encodes with one version of a subject.
type codec struct {
	parsed *schema.Schema
	prefix []byte
	report object
}

// data serializes the key or the value of a record, and describes it in the report.
func (p *producerV3) data(outer *fields, part string, report object) (data []byte) {
	if outer.raw(part) == nil || outer.err != nil {
		return nil
	}
	f := fieldsOf(outer.raw(part), v3DataFields)
	kind := strings.ToUpper(string(f.text("type")))
	choice := schemaChoice{part: part, format: formats[kind], subject: string(f.text("subject")),
		strategy: strings.ToUpper(string(f.text("subject_name_strategy"))), text: string(f.text("schema")),
		id:      int32(f.number("schema_id", 0, 1, math.MaxInt32)),
		version: int32(f.number("schema_version", 0, 1, math.MaxInt32))}
	about := object{"type": kind}
	switch {
	case f.err != nil:
	case kind == "" || choice.format != "":
		data, about, f.err = p.encode(choice, f.raw("data"))
	case kind != "BINARY" && kind != "STRING" && kind != "JSON":
		f.refuse("type", "must be BINARY, STRING, JSON, AVRO, JSONSCHEMA or PROTOBUF")
	case choice != schemaChoice{part: part}:
		f.refuse("type", "%s takes no subject or schema", kind)
	case kind == "BINARY":
		data = f.binary("data")
	case kind == "STRING":
		data = f.text("data")
	case f.raw("data") != nil:
		var compact bytes.Buffer
		f.err = json.Compact(&compact, f.raw("data"))
		data = compact.Bytes()
	}
	if outer.note(part, f.err); data != nil {
		about["size"], report[part] = len(data), about
	}
	return data
}

func (p *producerV3) encode(choice schemaChoice, text []byte) (_ []byte, about object, err error) {
	if err := choice.check(); err != nil || text == nil {
		return nil, nil, err
	}
	c := p.codecs[choice]
	if c == nil {
		if c, err = p.resolve(choice); schemas.CodeOf(err) == schemas.Forbidden {
			return nil, nil, refuse(http.StatusForbidden, "%v", err)
		} else if err != nil {
			return nil, nil, err
		}
		if len(p.codecs) == codecsMax {
			clear(p.codecs)
		}
		p.codecs[choice] = c
	}
	defer p.broker.Busy()()
	fromJSON := c.parsed.FromMixedJSON
	if p.readable {
		fromJSON = c.parsed.FromReadableJSON
	}
	payload, err := fromJSON(text, nil)
	if err != nil {
		return nil, nil, invalid("data", "%v", err)
	}
	return slices.Concat(c.prefix, payload), maps.Clone(c.report), nil
}

func (c schemaChoice) check() error {
	switch byRecord := c.strategy == "RECORD_NAME" || c.strategy == "TOPIC_RECORD_NAME"; {
	case c.strategy != "" && c.strategy != "TOPIC_NAME" && !byRecord:
		return invalid("subject_name_strategy", "must be TOPIC_NAME, RECORD_NAME or TOPIC_RECORD_NAME")
	case c.strategy != "" && c.subject != "":
		return invalid("subject_name_strategy", "cannot be combined with subject")
	case byRecord && c.id == 0 && c.text == "":
		return invalid("subject_name_strategy", "%s needs schema or schema_id", c.strategy)
	case c.id != 0 && c.version != 0, c.text != "" && (c.id != 0 || c.version != 0):
		return invalid("", "use only one of schema, schema_id and schema_version")
	case c.text != "" && c.format == "":
		return invalid("type", "is required with schema")
	}
	return nil
}

func (c schemaChoice) subjectFor(topic string, parsed *schema.Schema) string {
	switch c.strategy {
	case "RECORD_NAME":
		return parsed.Name()
	case "TOPIC_RECORD_NAME":
		return topic + "-" + parsed.Name()
	}
	return cmp.Or(c.subject, topic+"-"+c.part)
}

func (p *producerV3) resolve(c schemaChoice) (*codec, error) {
	find := p.registered
	if c.text != "" {
		find = p.register
	}
	parsed, v, err := find(schemas.Resolving(p.broker), c)
	if err != nil {
		return nil, err
	}
	kind := string(parsed.Type())
	if parsed.Type() == schema.JSON {
		kind = "JSONSCHEMA"
	}
	if c.format != "" && c.format != formats[kind] {
		return nil, invalid("type", "schema %d has the type %s", v.ID, kind)
	}
	indexes, err := parsed.MessageIndexes("")
	if err != nil {
		return nil, invalid("schema", "%v", err)
	}
	return &codec{parsed: parsed, prefix: schemaid.Append(nil, schemaid.ID{Number: v.ID}, indexes),
		report: object{"type": kind, "subject": v.Subject, "schema_id": v.ID, "schema_version": v.Version}}, nil
}

// register looks the schema up first, which needs only the permission to read.
func (p *producerV3) register(r schemas.Registry, c schemaChoice) (*schema.Schema, schemas.Version, error) {
	parsed, err := schema.Parse(schema.Type(c.format), c.text, nil)
	if err != nil {
		return nil, schemas.Version{}, invalid("schema", "%v", err)
	}
	subject, given := c.subjectFor(p.target.Name, parsed), schemas.Schema{Type: c.format, Text: c.text}
	v, err := r.LookupSchema(p.ctx, schemas.LookupRequest{Subject: subject, Schema: given})
	if schemas.CodeOf(err) != 0 {
		v, err = r.RegisterSchema(p.ctx, schemas.RegisterRequest{Subject: subject, Schema: given})
	}
	return parsed, v, err
}

// registered finds a schema by its ID, its version, or as the latest of its subject.
func (p *producerV3) registered(r schemas.Registry, c schemaChoice) (_ *schema.Schema, v schemas.Version, err error) {
	req := schemas.IDRequest{ID: c.id, Scope: cmp.Or(c.subject, p.target.Name+"-"+c.part), WithDependencies: true}
	if c.id == 0 {
		v, err = r.GetSchemaVersion(p.ctx,
			schemas.VersionRequest{Subject: c.subjectFor(p.target.Name, nil), Version: cmp.Or(c.version, schemas.Latest)})
		if err != nil {
			return nil, v, err
		}
		req.ID, req.Subject = v.ID, v.Subject
	}
	found, err := r.GetSchema(p.ctx, req)
	if err != nil {
		return nil, v, err
	}
	var references []schema.Reference
	for _, d := range found.Dependencies {
		references = append(references, schema.Reference{Name: d.Name, Text: d.Text})
	}
	parsed, err := schema.Parse(schema.Type(found.Type), found.Text, references)
	if err != nil {
		return nil, v, invalid("", "schema %d: %v", v.ID, err)
	} else if c.id == 0 {
		return parsed, v, nil
	}
	subject := c.subjectFor(p.target.Name, parsed)
	stored, err := schemas.Resolve(p.ctx, p.broker, subject)
	if err != nil && schemas.CodeOf(err) == 0 {
		return nil, v, err
	}
	for _, use := range found.Uses {
		if use.Subject == stored.Subject && !use.Deleted {
			return parsed, use, nil
		}
	}
	return nil, v, invalid("schema_id", "schema %d is not a version of subject %q", c.id, subject)
}
