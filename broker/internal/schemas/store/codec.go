package store

import (
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/wire"
)

// The stored formats, in the encoding of package wire:
//
//	command     commandFormat, tenant, base revision, drop flag, receipt, change
//	checkpoint  checkpointFormat, revision, list of receipts, list of (tenant, revision, change)
//	change      issuer, time, lists of schemas, versions and subjects
const (
	commandFormat    = 0xB0
	checkpointFormat = 1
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
	return appendChange(appendReceipt(wire.PutBool(b, c.drop), c.receipt), c.change)
}

func parseCommand(b []byte) (command, error) {
	r := wire.NewReader(b)
	if format := r.Byte(); format != commandFormat {
		return command{}, fmt.Errorf("%w: command %#x", wire.ErrNewerFormat, format)
	}
	c := command{tenancy.Key(r.Str()), r.Uint(), r.Bool(), receipt{r.Str(), r.Str()}, readChange(&r)}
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
	b = wire.PutInt(wire.PutString(b, c.issuer), c.sinceMs)
	b = wire.PutList(b, c.schemas, func(b []byte, d schemaRecord) []byte {
		b = wire.PutBytes(wire.PutBytes(appendInt32(b, d.id), d.guid[:]), d.fingerprint[:])
		return wire.PutList(appendSchema(b, d.Schema), d.imports, appendInt32)
	})
	b = wire.PutList(b, c.versions, func(b []byte, v versionRecord) []byte {
		b = appendInt32(appendInt32(wire.PutString(b, v.subject), v.number), v.id)
		b = wire.PutInt(wire.PutBool(b, v.deleted), v.createdMs)
		return wire.PutList(b, slices.Sorted(maps.Keys(v.properties)),
			func(b []byte, key string) []byte { return wire.PutStrings(b, key, v.properties[key]) })
	})
	return wire.PutList(b, c.subjects, func(b []byte, s subjectRecord) []byte {
		b = wire.PutStrings(b, s.name, s.origin, string(s.config.Level), string(s.config.Mode))
		if b = wire.PutBool(b, s.config.Normalize != nil); s.config.Normalize != nil {
			b = wire.PutBool(b, *s.config.Normalize)
		}
		return b
	})
}

func readChange(r *wire.Reader) *change {
	return &change{issuer: r.Str(), sinceMs: r.Int(),
		schemas:  wire.List(r, 57, func() schemaRecord { return readSchema(r) }),
		versions: wire.List(r, 6, func() versionRecord { return readVersion(r) }),
		subjects: wire.List(r, 5, func() subjectRecord { return readSubject(r) })}
}

func readSchema(r *wire.Reader) schemaRecord {
	d := schemaRecord{id: r.Int32()}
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
	if d.imports = wire.List(r, 1, r.Int32); d.Type == "" && schemaBytes(d.Schema) > 0 {
		r.Fail("schema without a type")
	}
	return d
}

func readVersion(r *wire.Reader) versionRecord {
	v := versionRecord{subject: r.Str(), number: r.Int32(), id: r.Int32(), deleted: r.Bool(), createdMs: r.Int()}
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
	if r.Bool() {
		s.config.Normalize = new(r.Bool())
	}
	return s
}

func (s *state) encode() []byte {
	b := wire.PutList(wire.PutUint([]byte{checkpointFormat}, s.revision), s.receipts, appendReceipt)
	return wire.PutList(b, slices.Sorted(maps.Keys(s.spaces)), func(b []byte, k tenancy.Key) []byte {
		return appendChange(wire.PutUint(wire.PutString(b, string(k)), s.spaces[k].revision), s.spaces[k].contents())
	})
}

func parseState(b []byte) (*state, error) {
	s, r := newState(), wire.NewReader(b)
	if format := r.Byte(); format != checkpointFormat {
		return s, fmt.Errorf("%w: checkpoint format %d", wire.ErrNewerFormat, format)
	}
	s.revision = r.Uint()
	for range r.Count(2) {
		s.remember(receipt{r.Str(), r.Str()})
	}
	for range r.Count(7) {
		tenant, revision, contents, sp := tenancy.Key(r.Str()), r.Uint(), readChange(&r), newSpace()
		if r.Err() != nil || !sp.admits(contents) {
			r.Fail("inconsistent schemas")
			break
		}
		sp.apply(contents)
		sp.revision, s.spaces[tenant] = revision, sp
	}
	return s, r.End()
}
