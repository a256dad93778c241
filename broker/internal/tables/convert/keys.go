package convert

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar/stored"
	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/broker/internal/tables/keyid"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// KeySchemas is implemented by Schemas that also find the schemas of keys.
type KeySchemas interface {
	// Key takes a record with a key. It returns the zero Key if that has no usable schema. Its errors are temporary.
	Key(ctx context.Context, batch *record.Header, r *record.Record) (Key, error)
	// ForeignKey is Key with the subjects of other topics and of other naming strategies. A binary key may fit such a
	// schema by accident.
	ForeignKey(context.Context, *record.Record) (Key, error)
}

// Key is a key with a schema.
type Key struct {
	// Decoder decodes no values, so that a record's key and value are valid together.
	Decoder typed.Decoder
	// Prefix has the bytes of the key before Payload.
	Prefix, Payload []byte
	// Encoding is that of KeySchema.
	Encoding string
	// Assumed identifies a schema that the key does not name.
	Assumed string
	// Name and Syntax are for keyid.NewEncoder.
	Name   string
	Syntax keyid.Syntax
	// InValue is set if the columns of the value include the key. Decoder then serves the value too.
	InValue bool
}

// decodedKey has no Decoder if the key has no schema, or does not match it.
type decodedKey struct {
	Key
	value   typed.Value
	foreign bool
}

// keyPrefixBytesMax bounds KeySchema.Prefix.
const keyPrefixBytesMax = 1024

// schema returns the key's KeySchema. A prefix that is too long counts as an encoding of its own.
func (k *Key) schema() KeySchema {
	if len(k.Prefix) <= keyPrefixBytesMax {
		return KeySchema{k.Prefix, k.Encoding}
	}
	sum := sha256.Sum256(k.Prefix)
	return KeySchema{Encoding: fmt.Sprintf("prefix-%x", sum[:8])}
}

// fillKey gives a row the columns of its key. A key never makes an error row: flotilla.key has it in any case.
func (c *call) fillKey(p *cursor, row *datafile.Row, key *decodedKey) {
	if key.Decoder != nil && !key.value.Null && !key.foreign && !key.InValue {
		_ = c.fillOwn(p, row, columns.Key, key.Decoder.Type(), key.value) // An incompatible key has null columns.
	}
}

// decodeKey returns only temporary errors.
func (c *call) decodeKey(batch *record.Header, r *record.Record) (decodedKey, error) {
	if !c.keyMayHaveSchema(r) {
		return decodedKey{}, nil
	}
	key, err := c.findKey(batch, r)
	if err != nil || key.Decoder == nil {
		return decodedKey{}, err
	}
	key.value, err = c.decode(key.Decoder, key.Payload)
	if err != nil {
		key = decodedKey{}
	}
	return key, nil
}

// identify gives a row of an upsert table the ID of its key, and reports the key to the committer. It removes a key
// that decodes to null, as Kafka's deserializers and converters do.
func (c *call) identify(row *datafile.Row, key *decodedKey) {
	census := &c.result.Keys
	switch {
	case row.Record.Key == nil:
		return
	case key.Decoder == nil:
		c.noteUndecodedKey(row.Record.Key)
		return
	case key.value.Null:
		row.Record.Key = nil
		return
	case key.foreign && key.Assumed == "":
		census.Foreign++
		c.noteUnknownKeyID(row.Record.Key)
	case key.Assumed == "":
		c.result.KeySchemas = AddKeySchema(c.result.KeySchemas, key.schema())
	}
	identity := c.encoders.of(&key.Key).Identify(key.value, key.Payload)
	census.Note(identity, key.Assumed, key.Encoding)
	row.KeyID = identity.ID
}

// encoders caches the encoders of keys, within the limits of bindings.
type encoders struct {
	byType map[*typed.Type]*keyid.Encoder
	bytes  int
}

func (es *encoders) of(key *Key) *keyid.Encoder {
	t := key.Decoder.Type()
	if e := es.byType[t]; e != nil {
		return e
	}
	if es.byType == nil || len(es.byType) >= bindingsMax || es.bytes >= bindingsBytesMax {
		*es = encoders{byType: map[*typed.Type]*keyid.Encoder{}}
	}
	es.byType[t] = keyid.NewEncoder(key.Name, t, key.Syntax)
	es.bytes += bindingBytes(t)
	return es.byType[t]
}

// zonedFraction matches the end of a timestamp, which Debezium writes with and without trailing zeros.
var zonedFraction = regexp.MustCompile(`:\d\d\.\d+Z`)

func (c *call) noteUndecodedKey(key []byte) {
	census := &c.result.Keys
	census.Undecoded = true
	if len(key) > 0 && key[0] <= 1 {
		census.Misfits++
	}
	mayBeDebeziums := c.req.Debezium || c.req.Mode != settings.Raw && bytes.HasPrefix(key, []byte("{"))
	if mayBeDebeziums && !census.Varies && bytes.IndexByte(key, 'Z') > 0 {
		census.Varies = zonedFraction.Match(key)
	}
	c.noteUnknownKeyID(key)
}

// noteUnknownKeyID reports the schema ID with which a key seems to begin.
func (c *call) noteUnknownKeyID(key []byte) {
	if !c.req.Columns || len(key) == 0 || key[0] > 1 {
		return
	}
	frame, err := schemaid.Parse(key, nil)
	if err != nil || !frame.ID.HasGUID && frame.ID.Number <= 0 {
		return
	}
	payload, _, _ := frame.Payload(false) // Only Protobuf's indexes can be malformed.
	c.result.UnknownKeyIDs = AddUnknownKeyID(c.result.UnknownKeyIDs, key[:len(key)-len(payload)])
}

// AddUnknownKeyID adds a copy of an ID that a list lacks. A list stops growing at two, which stands for several.
func AddUnknownKeyID(list [][]byte, id []byte) [][]byte {
	if len(list) > 1 || len(list) == 1 && bytes.Equal(list[0], id) {
		return list
	}
	return append(slices.Clip(list), bytes.Clone(id))
}

// keyMayHaveSchema spares most keys the search. A schema ID begins with 0 or 1, and an embedded schema with a brace.
func (c *call) keyMayHaveSchema(r *record.Record) bool {
	if !c.req.Columns || r.Key == nil {
		return false
	}
	_, inHeader := r.Header(schemaid.KeyHeader)
	_, fromPulsar := stored.SubjectVersion(r)
	inKey := len(r.Key) > 0 && r.Key[0] <= 1 || bytes.HasPrefix(bytes.TrimSpace(r.Key), []byte("{"))
	return inHeader || inKey || c.req.Mode == settings.Latest || fromPulsar && c.req.Upsert
}

// foreignMissesMax is the excess of misfits at which a call stops trying foreign schemas. Binary keys could
// otherwise load every schema of the registry.
const foreignMissesMax = 64

func (c *call) findKey(batch *record.Header, r *record.Record) (decodedKey, error) {
	c.worker.beginWait()
	defer c.worker.endWait()
	keys, ok := c.openSchemas().(KeySchemas)
	if !ok {
		return decodedKey{}, nil
	}
	key, err := keys.Key(c.lookups, batch, r)
	tryForeign := c.req.Upsert && c.result.Keys.Misfits < c.result.Keys.Foreign+foreignMissesMax
	if err != nil || key.Decoder != nil || !tryForeign {
		return decodedKey{Key: key}, err
	}
	key, err = keys.ForeignKey(c.lookups, r)
	return decodedKey{Key: key, foreign: true}, err
}
