package registry

import (
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

// document is a schema in a request or a response.
type document struct {
	Subject    string          `json:"subject,omitempty"`
	Version    int32           `json:"version,omitempty"`
	ID         int32           `json:"id,omitempty"`
	GUID       schemas.GUID    `json:"guid,omitzero"`
	Type       string          `json:"schemaType,omitempty"`
	References references      `json:"references,omitempty"`
	Metadata   json.RawMessage `json:"metadata,omitempty"`
	RuleSet    json.RawMessage `json:"ruleSet,omitempty"`
	Text       string          `json:"schema,omitempty"`
	CreatedMs  int64           `json:"ts,omitempty"`
	Deleted    bool            `json:"deleted,omitempty"`
	MaxID      int32           `json:"maxId,omitempty"`
}

type reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

type references []reference

// UnmarshalJSONFrom keeps only enough references to exceed the registry's limit, which bounds the memory of a request.
func (rs *references) UnmarshalJSONFrom(decoder *jsontext.Decoder) error {
	var first [schemas.MaxReferences + 1]*reference
	err := jsonv2.UnmarshalDecode(decoder, &first)
	*rs = nil
	for _, r := range first {
		if r != nil {
			*rs = append(*rs, *r)
		}
	}
	return err
}

func (d *document) schema() schemas.Schema {
	s := schemas.Schema{Type: schemas.Type(strings.ToUpper(d.Type)), Text: d.Text,
		Metadata: unlessNull(d.Metadata), RuleSet: unlessNull(d.RuleSet)}
	for _, r := range d.References {
		s.References = append(s.References, schemas.Reference(r))
	}
	return s
}

func unlessNull(text json.RawMessage) string {
	if string(text) == "null" {
		return ""
	}
	return string(text)
}

func documentOf(v schemas.Version) *document {
	d := &document{Subject: v.Subject, Version: v.Version, ID: v.ID, GUID: v.GUID, Type: string(v.Type), Text: v.Text,
		Metadata: []byte(v.Metadata), RuleSet: []byte(v.RuleSet), CreatedMs: v.CreatedMs, Deleted: v.Deleted}
	for _, r := range v.References {
		d.References = append(d.References, reference(r))
	}
	return d
}

// formatted turns the result of a call into a document, and applies the parameters format and referenceFormat.
func (q *request) formatted(v schemas.Version, err error) (*document, error) {
	if err != nil {
		return nil, err
	}
	return q.formattedIn(subjectname.Context(v.Subject), v)
}

// formattedIn is formatted for a schema of a context.
func (q *request) formattedIn(context string, v schemas.Version) (*document, error) {
	format := q.query.Get("format")
	referenceFormat := cmp.Or(q.query.Get("referenceFormat"), q.query.Get("reference_format")) // Python sends the latter
	qualified := referenceFormat == "qualified" && len(v.References) > 0
	serialized := v.Type == schemas.Protobuf && format == "serialized"
	resolved := v.Type == schemas.Avro && format == "resolved" && len(v.References) > 0
	if !serialized && !resolved && !qualified {
		return documentOf(v), nil
	}
	found, err := q.GetSchema(q.ctx, schemas.IDRequest{ID: v.ID, Scope: context, WithDependencies: true})
	if err != nil {
		return nil, err
	}
	if qualified {
		v.References = slices.Clone(v.References)
		for i, r := range v.References {
			v.References[i].Subject = schemas.ReferenceTarget(found.IDContext, r.Subject)
		}
	}
	if !serialized && !resolved {
		return documentOf(v), nil
	}
	var imports []schema.Reference
	for _, d := range found.Dependencies {
		imports = append(imports, schema.Reference{Name: d.Name, Text: d.Text})
	}
	parsed, err := schema.Parse(schema.Type(v.Type), found.Text, imports)
	switch {
	case err != nil:
	case resolved:
		v.Text, err = parsed.Resolved()
	default:
		v.Text = parsed.Serialized()
	}
	if err != nil {
		return nil, schemas.InvalidSchema.Errorf("%v", err)
	}
	return documentOf(v), nil
}

// textOf reduces a handler's document to its schema.
func textOf(get handler) handler {
	return func(q *request) (any, error) {
		d, err := get(q)
		if err != nil {
			return nil, err
		}
		return bareText(d.(*document).Text), nil
	}
}
