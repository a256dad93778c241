package recordcmd

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/csvrows"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/schemacmd"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// encodeOptions choose the schema with which produce encodes one part of each record.
type encodeOptions struct {
	part             string // key or value
	subject, message string
	version          int32
}

func (o *encodeOptions) register(fs *pflag.FlagSet, part string) {
	o.part, o.version = part, client.LatestSchema
	fs.StringVar(&o.subject, part+"-subject", "", "encode each JSON "+part+" with the schema of this subject")
	fs.Var((*schemacmd.SchemaVersion)(&o.version), part+"-version", "version of --"+part+"-subject")
	fs.StringVar(&o.message, part+"-message", "", "Protobuf message of --"+part+"-subject; empty: the first")
}

func parseResolved(s client.ResolvedSchema, err error) (*schema.Schema, error) {
	if err != nil {
		return nil, err
	}
	var imports []schema.Reference
	for _, d := range s.Dependencies {
		imports = append(imports, schema.Reference(d))
	}
	return schema.Parse(schema.Type(s.Type), s.Text, imports)
}

// partEncoder encodes the keys or the values. It is nil for a part without a subject.
type partEncoder struct {
	part     string
	schema   *schema.Schema
	resolved client.ResolvedSchema
	indexes  []int
	prefix   []byte
	fromJSON func(text []byte, indexes []int) ([]byte, error)
}

// wrap makes toRecord encode the part. Null stays null.
func (e *partEncoder) wrap(toRecord makeRecord) makeRecord {
	if e == nil {
		return toRecord
	}
	return func(line []byte) (*client.Record, error) {
		r, err := toRecord(line)
		switch {
		case err != nil:
		case r.Value != nil && len(bytes.TrimSpace(line)) == 0:
			err = errBlankLine
		case e.part == "key" && r.Key != nil:
			r.Key, err = encodeKey(e.encode, r.Key)
		case e.part == "value" && r.Value != nil:
			r.Value, err = e.encode(r.Value)
		}
		return r, err
	}
}

func (o *encodeOptions) encoder(ctx context.Context, admin *client.Admin, readable bool) (*partEncoder, error) {
	if o.subject == "" {
		if o.message != "" || o.version > 0 {
			return nil, cli.UsageErrorf("--%[1]s-version and --%[1]s-message need --%[1]s-subject", o.part)
		}
		return nil, nil
	}
	v, err := admin.SchemaVersion(ctx, o.subject, o.version, false)
	if err != nil {
		return nil, err
	}
	resolved, err := admin.SchemaInScope(ctx, subjectname.Context(v.Subject), v.ID)
	s, err := parseResolved(resolved, err)
	if err != nil {
		return nil, err
	}
	indexes, err := s.MessageIndexes(o.message)
	if err != nil {
		return nil, cli.UsageErrorf("--%s-message: %w", o.part, err)
	}
	prefix := schemaid.Append(nil, schemaid.ID{Number: v.ID}, indexes)
	fromJSON := s.FromMixedJSON
	if readable {
		fromJSON = s.FromReadableJSON
	}
	return &partEncoder{
		part: o.part, schema: s, resolved: resolved, indexes: indexes, prefix: prefix, fromJSON: fromJSON,
	}, nil
}

func (e *partEncoder) encode(text []byte) ([]byte, error) {
	if err := csvrows.CheckText(text); err != nil {
		return nil, fmt.Errorf("%s: %w", e.part, err)
	}
	payload, err := e.fromJSON(text, e.indexes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", e.part, err)
	}
	return slices.Concat(e.prefix, payload), nil
}

// shape describes a field, or the whole part if field is empty.
func (e *partEncoder) shape(field string) (typed.Shape, error) {
	if e == nil {
		return csvrows.Untyped, nil
	}
	return e.schema.Shape(field, e.indexes)
}

// encodeKey also accepts a string without quotes, which is what the key options extract.
func encodeKey(encode func([]byte) ([]byte, error), key []byte) ([]byte, error) {
	encoded, err := encode(key)
	if err != nil && utf8.Valid(key) {
		quoted, _ := json.Marshal(string(key))
		if encoded, err := encode(quoted); err == nil {
			return encoded, nil
		}
	}
	return encoded, err
}
