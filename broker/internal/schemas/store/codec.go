package store

import (
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

// The stored formats, in the encoding of package wire:
//
//	command     commandFormat, tenant, base revision, drop flag, receipt, change
//	checkpoint  checkpointFormat, revision, list of receipts, list of (tenant, revision, change)
//	change      issuer, time, lists of schemas, versions and subjects
//
// The extended formats of feature.SchemaContexts have an extension after each change. They are written only for what
// the others cannot hold. An extension has the issuers of contexts, and then further fields for each record in turn:
//
//	schema   its context, and for each import whether it has the ID of its subject's own context
//	version  whether it has the ID of its subject's own context
//	subject  alias, policy, validateFields
const (
	commandFormat            = 0xB0
	extendedCommandFormat    = 0xB1
	checkpointFormat         = 1
	extendedCheckpointFormat = 2
)

// command changes or drops a tenant's space, if the space is still at the revision that the leader checked.
type command struct {
	tenant  tenancy.Key
	base    uint64
	drop    bool
	receipt receipt
	change  *change
}

// receipt is the reply to a request that has been applied. A retry of the request gets it again.
type receipt struct{ nonce, reply string }

func (r receipt) bytes() int { return itemBytes + len(r.nonce) + len(r.reply) }

func appendReceipt(b []byte, r receipt) []byte { return wire.PutStrings(b, r.nonce, r.reply) }

func (c command) encode() []byte {
	b := wire.PutUint(wire.PutString([]byte{commandFormat}, string(c.tenant)), c.base)
	b = appendChange(appendReceipt(wire.PutBool(b, c.drop), c.receipt), c.change)
	if c.change.isExtended() {
		b[0] = extendedCommandFormat
		b = appendExtension(b, c.change)
	}
	return b
}

func parseCommand(b []byte) (command, error) {
	r := wire.NewReader(b)
	format := r.Byte()
	if format != commandFormat && format != extendedCommandFormat {
		return command{}, fmt.Errorf("%w: command %#x", wire.ErrNewerFormat, format)
	}
	c := command{tenancy.Key(r.Str()), r.Uint(), r.Bool(), receipt{r.Str(), r.Str()}, readChange(&r)}
	if format == extendedCommandFormat {
		readExtension(&r, c.change)
	}
	return c, r.End()
}

func appendInt32(b []byte, n int32) []byte { return wire.PutInt(b, int64(n)) }

// appendSchema is also the input of fingerprints, so it can never change.
func appendSchema(b []byte, s schemas.Schema) []byte {
	b = wire.PutStrings(b, string(s.Type), s.Text, s.Metadata, s.RuleSet)
	return wire.PutList(b, s.References, func(b []byte, r schemas.Reference) []byte {
		return appendInt32(wire.PutStrings(b, r.Name, r.Subject), r.Version)
	})
}

func appendChange(b []byte, c *change) []byte {
	var ofDefault issuerRecord
	if i := slices.IndexFunc(c.issuers, isOfDefault); i >= 0 {
		ofDefault = c.issuers[i]
	}
	b = wire.PutInt(wire.PutString(b, ofDefault.issuer), ofDefault.sinceMs)
	b = wire.PutList(b, c.schemas, func(b []byte, d schemaRecord) []byte {
		b = wire.PutBytes(wire.PutBytes(appendInt32(b, d.id), d.guid[:]), d.fingerprint[:])
		return wire.PutList(appendSchema(b, d.Schema), d.imports,
			func(b []byte, k schemaKey) []byte { return appendInt32(b, k.id) })
	})
	b = wire.PutList(b, c.versions, func(b []byte, v versionRecord) []byte {
		b = appendInt32(appendInt32(wire.PutString(b, v.subject), v.number), v.id)
		b = wire.PutInt(wire.PutBool(b, v.deleted), v.createdMs)
		return wire.PutList(b, slices.Sorted(maps.Keys(v.properties)),
			func(b []byte, key string) []byte { return wire.PutStrings(b, key, v.properties[key]) })
	})
	return wire.PutList(b, c.subjects, func(b []byte, s subjectRecord) []byte {
		b = wire.PutStrings(b, s.name, s.origin, string(s.config.Level), string(s.config.Mode))
		return appendOptional(b, s.config.Normalize)
	})
}

func isOfDefault(r issuerRecord) bool { return r.context == "" }

func appendOptional(b []byte, flag *bool) []byte {
	if flag == nil {
		return wire.PutBool(b, false)
	}
	return wire.PutBool(wire.PutBool(b, true), *flag)
}

func readOptional(r *wire.Reader) *bool {
	if !r.Bool() {
		return nil
	}
	return new(r.Bool())
}

func appendExtension(b []byte, c *change) []byte {
	b = wire.PutList(b, slices.DeleteFunc(slices.Clone(c.issuers), isOfDefault), func(b []byte, r issuerRecord) []byte {
		return wire.PutInt(wire.PutStrings(b, r.context, r.issuer), r.sinceMs)
	})
	for _, d := range c.schemas {
		b = wire.PutString(b, d.context)
		for _, k := range d.imports {
			b = wire.PutBool(b, k.context != "")
		}
	}
	for _, v := range c.versions {
		b = wire.PutBool(b, v.context != "")
	}
	for _, s := range c.subjects {
		b = appendOptional(wire.PutStrings(b, s.config.Alias, string(s.config.Policy)), s.config.ValidateFields)
	}
	return b
}

func readExtension(r *wire.Reader, c *change) {
	issuers := wire.List(r, 3, func() issuerRecord { return issuerRecord{r.Str(), r.Str(), r.Int()} })
	c.issuers = append(c.issuers, issuers...)
	for i := range c.schemas {
		d := &c.schemas[i]
		d.context = r.Str()
		for j := range min(len(d.imports), len(d.References)) { // space.admits refuses different lengths
			d.imports[j].context = readIDContext(r, schemas.ReferenceTarget(d.context, d.References[j].Subject))
		}
	}
	for i, v := range c.versions {
		c.versions[i].context = readIDContext(r, v.subject)
	}
	for i := range c.subjects {
		config := &c.subjects[i].config
		config.Alias, config.Policy, config.ValidateFields = r.Str(), schemas.Policy(r.Str()), readOptional(r)
	}
}

func readIDContext(r *wire.Reader, subject string) string {
	if !r.Bool() {
		return ""
	}
	return subjectname.Context(subject)
}

func readChange(r *wire.Reader) *change {
	return &change{issuers: []issuerRecord{{issuer: r.Str(), sinceMs: r.Int()}},
		schemas:  wire.List(r, 57, func() schemaRecord { return readSchema(r) }),
		versions: wire.List(r, 6, func() versionRecord { return readVersion(r) }),
		subjects: wire.List(r, 5, func() subjectRecord { return readSubject(r) })}
}

func readID(r *wire.Reader) schemaKey { return schemaKey{id: r.Int32()} }

func readSchema(r *wire.Reader) schemaRecord {
	d := schemaRecord{schemaKey: readID(r)}
	for _, hash := range [][]byte{d.guid[:], d.fingerprint[:]} {
		if b := r.Raw(); len(b) == len(hash) {
			copy(hash, b)
		} else {
			r.Fail("length of a hash")
		}
	}
	d.Schema = schemas.Schema{Type: schemas.Type(r.Str()), Text: r.Str(), Metadata: r.Str(), RuleSet: r.Str()}
	d.References = wire.List(r, 3, func() schemas.Reference {
		return schemas.Reference{Name: r.Str(), Subject: r.Str(), Version: r.Int32()}
	})
	d.imports = wire.List(r, 1, func() schemaKey { return readID(r) })
	if d.Type == "" && schemaBytes(d.Schema) > 0 {
		r.Fail("schema without a type")
	}
	return d
}

func readVersion(r *wire.Reader) versionRecord {
	v := versionRecord{subject: r.Str(), number: r.Int32(), schemaKey: readID(r), deleted: r.Bool(), createdMs: r.Int()}
	for range r.Count(2) {
		if v.properties == nil {
			v.properties = map[string]string{}
		}
		key := r.Str()
		v.properties[key] = r.Str()
	}
	return v
}

func readSubject(r *wire.Reader) subjectRecord {
	s := subjectRecord{r.Str(), r.Str(), schemas.Config{Level: schemas.Level(r.Str()), Mode: schemas.Mode(r.Str())}}
	s.config.Normalize = readOptional(r)
	return s
}

func (s *state) encode() []byte {
	format, contents := byte(checkpointFormat), map[tenancy.Key]*change{}
	for k, sp := range s.spaces {
		contents[k] = sp.contents()
		if contents[k].isExtended() {
			format = extendedCheckpointFormat
		}
	}
	b := wire.PutList(wire.PutUint([]byte{format}, s.revision), s.receipts, appendReceipt)
	return wire.PutList(b, slices.Sorted(maps.Keys(s.spaces)), func(b []byte, k tenancy.Key) []byte {
		b = appendChange(wire.PutUint(wire.PutString(b, string(k)), s.spaces[k].revision), contents[k])
		if format == extendedCheckpointFormat {
			b = appendExtension(b, contents[k])
		}
		return b
	})
}

func parseState(b []byte) (*state, error) {
	s, r := newState(), wire.NewReader(b)
	format := r.Byte()
	if format != checkpointFormat && format != extendedCheckpointFormat {
		return s, fmt.Errorf("%w: checkpoint format %d", wire.ErrNewerFormat, format)
	}
	s.revision = r.Uint()
	for range r.Count(2) {
		s.remember(receipt{r.Str(), r.Str()})
	}
	for range r.Count(7) {
		tenant, revision, contents, sp := tenancy.Key(r.Str()), r.Uint(), readChange(&r), newSpace()
		if format == extendedCheckpointFormat {
			readExtension(&r, contents)
		}
		if r.Err() != nil || !sp.admits(contents) {
			r.Fail("inconsistent schemas")
			break
		}
		sp.apply(contents)
		sp.revision, s.spaces[tenant] = revision, sp
	}
	return s, r.End()
}
