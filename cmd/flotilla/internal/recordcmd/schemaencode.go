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
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/schemacmd"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

// encodeOptions choose the schema with which produce encodes one part of each record.
type encodeOptions struct {
	part             string // key or value
	subject, message string
	version          int32
	readable         bool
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

// wrap makes toRecord encode the part, if a subject is set. Null stays null.
func (o *encodeOptions) wrap(ctx context.Context, admin *client.Admin, toRecord makeRecord) (makeRecord, error) {
	if o.subject == "" {
		if o.message != "" || o.version > 0 {
			return nil, cli.UsageErrorf("--%[1]s-version and --%[1]s-message need --%[1]s-subject", o.part)
		}
		return toRecord, nil
	}
	encode, err := o.encoder(ctx, admin)
	if err != nil {
		return nil, err
	}
	return func(line []byte) (*client.Record, error) {
		r, err := toRecord(line)
		switch {
		case err != nil:
		case r.Value != nil && len(bytes.TrimSpace(line)) == 0:
			err = errBlankLine
		case o.part == "key" && r.Key != nil:
			r.Key, err = encodeKey(encode, r.Key)
		case o.part == "value" && r.Value != nil:
			r.Value, err = encode(r.Value)
		}
		return r, err
	}, nil
}

func (o *encodeOptions) encoder(ctx context.Context, admin *client.Admin) (func([]byte) ([]byte, error), error) {
	v, err := admin.SchemaVersion(ctx, o.subject, o.version, false)
	if err != nil {
		return nil, err
	}
	s, err := parseResolved(admin.SchemaInScope(ctx, subjectname.Context(v.Subject), v.ID))
	if err != nil {
		return nil, err
	}
	indexes, err := s.MessageIndexes(o.message)
	if err != nil {
		return nil, cli.UsageErrorf("--%s-message: %w", o.part, err)
	}
	prefix := schemaid.Append(nil, schemaid.ID{Number: v.ID}, indexes)
	fromJSON := s.FromMixedJSON
	if o.readable {
		fromJSON = s.FromReadableJSON
	}
	return func(text []byte) ([]byte, error) {
		payload, err := fromJSON(text, indexes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", o.part, err)
		}
		return slices.Concat(prefix, payload), nil
	}, nil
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
