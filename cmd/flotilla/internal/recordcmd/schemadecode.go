package recordcmd

import (
	"context"
	"errors"
	"io"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/replay"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/pubsubschema"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
)

// schemasCached bounds the schemas and unknown IDs that consume remembers.
const schemasCached = 1000

// decodedPart is a key or value that has a schema.
type decodedPart replay.Decoded

// schemaDecoder turns keys and values into JSON for consume.
type schemaDecoder struct {
	admin *client.Admin
	// requested is set by --decode. Otherwise the decoder reports nothing, and gives up if the registry is unavailable.
	requested, gaveUp bool
	readable          bool
	stderr            io.Writer
	warnings          int
	cache             map[scopedID]cachedSchema
}

// scopedID is a schema ID with the subject of its topic, which selects the context. If version is set, it is
// that version of a Pub/Sub schema's subject instead.
type scopedID struct {
	schemaid.ID
	subject string
	version int32
}

type cachedSchema struct {
	*schema.Schema
	id  int32
	err error
}

// decodeWith makes out decode records. Without --decode, only plain output to a terminal is decoded, so that programs
// get the stored bytes.
func decodeWith(ctx context.Context, a *cli.App, admin *client.Admin, out *RecordWriter, o ConsumeOptions) {
	o.decode = o.decode || o.readable
	automatic := !o.decodeSet && o.format == "" && a.Output == cli.OutputText && cli.IsTerminal(a.Stdout)
	if !o.decode && !automatic {
		return
	}
	d := &schemaDecoder{admin: admin, requested: o.decode, readable: o.readable, stderr: a.Stderr,
		cache: map[scopedID]cachedSchema{}}
	plain, printsKeys := out.append, a.Output == cli.OutputJSON || o.format != ""
	out.append = func(dst []byte, r *Consumed) (_ []byte, err error) {
		if printsKeys {
			if r.keyDecoded, err = d.decode(ctx, r, r.Key, schemaid.KeyHeader); err != nil {
				return dst, err
			}
		}
		if r.valueDecoded, err = d.decode(ctx, r, r.Value, schemaid.ValueHeader); err != nil {
			return dst, err
		}
		if a.Output != cli.OutputJSON {
			r.Key, r.Value = r.keyDecoded.or(r.Key), r.valueDecoded.or(r.Value)
		}
		return plain(dst, r)
	}
}

func (p *decodedPart) or(stored []byte) []byte {
	if p == nil {
		return stored
	}
	return p.Data
}

// schemaOf returns false for a key or value that names no schema.
func schemaOf(r *Consumed, data []byte, headerKey string) (scopedID, schemaid.Frame, bool) {
	header := func(name string) (last []byte) {
		for _, h := range r.Headers {
			if h.Key == name {
				last = h.Value
			}
		}
		return last
	}
	scope := r.Topic + "-value"
	if headerKey == schemaid.KeyHeader {
		scope = r.Topic + "-key"
	} else if subject, version, ok := pubsubschema.OfBinary(header); ok {
		return scopedID{subject: subject, version: version}, schemaid.Frame{}, true
	}
	frame, err := schemaid.Parse(data, header(headerKey))
	return scopedID{ID: frame.ID, subject: scope}, frame, err == nil && frame.ID != (schemaid.ID{})
}

// decode returns nil for data that has no schema, or does not match it.
func (d *schemaDecoder) decode(ctx context.Context, r *Consumed, data []byte, headerKey string) (*decodedPart, error) {
	id, frame, ok := schemaOf(r, data, headerKey)
	if data == nil || !ok || d.gaveUp {
		return nil, nil
	}
	s := d.lookUp(ctx, id)
	// Any producer can name any subject in a Pub/Sub header, so a refusal of that subject must not stop the command.
	refused := errors.Is(s.err, client.CodeInvalidRequest) || errors.Is(s.err, client.CodeClusterNotAuthorized)
	unusable := client.IsSchemaNotFound(s.err) || errors.Is(s.err, schema.ErrInvalid) || id.version != 0 && refused
	if s.err != nil && !unusable {
		if d.requested {
			return nil, s.err
		}
		d.gaveUp = !errors.Is(s.err, client.CodeClusterNotAuthorized)
	}
	text, err := s.toJSON(data, frame, id.version != 0, d.readable)
	if err == nil {
		return &decodedPart{SchemaID: s.id, Data: text}, nil
	}
	if d.warnings++; d.requested && d.warnings <= rejectionsShown {
		cli.Printf(d.stderr, "warning: partition %d, offset %d is not decoded: %v\n", r.Partition, r.Offset, err)
	}
	return nil, nil
}

func (d *schemaDecoder) lookUp(ctx context.Context, id scopedID) cachedSchema {
	s, ok := d.cache[id]
	if ok {
		return s
	}
	var found client.ResolvedSchema
	switch {
	case id.version != 0:
		found, s.err = d.revision(ctx, id)
	case id.HasGUID:
		found, s.err = d.admin.SchemaByGUID(ctx, id.GUID)
	default:
		found, s.err = d.admin.SchemaInScope(ctx, id.subject, id.Number)
	}
	s.id = found.ID
	s.Schema, s.err = parseResolved(found, s.err)
	if len(d.cache) >= schemasCached {
		clear(d.cache)
	}
	d.cache[id] = s
	return s
}

// revision fetches a Pub/Sub schema. Messages outlive a deleted revision, so soft-deleted versions count.
func (d *schemaDecoder) revision(ctx context.Context, id scopedID) (client.ResolvedSchema, error) {
	v, err := d.admin.SchemaVersion(ctx, id.subject, id.version, true)
	if err != nil {
		return client.ResolvedSchema{}, err
	}
	return d.admin.SchemaInScope(ctx, id.subject, v.ID)
}

// toJSON decodes the payload in frame, or all of data if it is a Pub/Sub message, which has no frame.
func (s cachedSchema) toJSON(data []byte, frame schemaid.Frame, pubSub, readable bool) (_ []byte, err error) {
	if s.err != nil {
		return nil, s.err
	}
	payload, indexes := data, []int(nil)
	if !pubSub {
		if payload, indexes, err = frame.Payload(s.Type() == schema.Protobuf); err != nil {
			return nil, err
		}
	}
	if readable {
		return s.ToReadableJSON(payload, indexes)
	}
	return s.ToJSON(payload, indexes)
}
