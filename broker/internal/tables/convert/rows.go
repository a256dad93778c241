package convert

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

const (
	// textBytesMax is the length at which the text of a row's error is cut.
	textBytesMax = 512
	needsMax     = 8
	// unreadableRowsMax bounds the error rows for one batch that cannot be read, since its count may be wrong.
	unreadableRowsMax = 100_000
	// unreadablePrefix begins the error of those rows. A Reconverter knows them by it, so it must not change.
	unreadablePrefix = "the batch with the offsets "
)

// Text returns the text of an error as valid UTF-8 of 1 to 512 bytes.
func Text(err error) string {
	text := err.Error()
	text = strings.ToValidUTF8(text[:min(len(text), textBytesMax)], "?")
	if text == "" {
		return "unknown error"
	}
	return text
}

// Fingerprint identifies a type in a Refusal.
func Fingerprint(t *typed.Type) string {
	hash := sha256.New()
	_ = json.NewEncoder(hash).Encode(t) // A type is finite, and has only strings and integers.
	return hex.EncodeToString(hash.Sum(nil)[:16])
}

// errEnded ends the walk through a batch.
var errEnded = errors.New("the range has ended")

// convertBatch moves a cursor through a batch, or as far as the range goes. An error means that the call has failed.
func (c *call) convertBatch(ctx context.Context, p *cursor, b *batch) error {
	if b.visible && b.next > p.To.Next {
		var failure error
		var walked int32
		err := b.walk(c.cfg.RecordsBytesMax, func(r *record.Record) error {
			walked++
			if r.Offset < p.To.Next {
				return nil
			}
			failure = c.convertRecord(ctx, p, b, r)
			if failure != nil || p.ended {
				return errEnded
			}
			return nil
		})
		if failure != nil || p.ended {
			return failure
		}
		if err != nil && (walked == 0 || walked < b.header.Count) {
			failure = c.convertUnreadable(ctx, p, b, err)
		}
		if failure != nil {
			return failure
		}
	}
	// The offsets that remain may be those of aborted records or of a marker.
	hidden := !b.visible && b.header.Count > 0 && b.first <= p.To.Next
	p.Sparse = p.Sparse || p.To.Next < b.next && !hidden
	p.To.Next = max(p.To.Next, b.next)
	return nil
}

// convertRecord writes the row of a record, or ends the range before it.
func (c *call) convertRecord(ctx context.Context, p *cursor, b *batch, r *record.Record) error {
	c.record = *r
	c.record.Headers = properties.Complete(r)
	row := datafile.Row{Partition: p.Partition, Record: &c.record}
	e := c.fill(p, &b.header, &row)
	if p.ended {
		return nil
	}
	id := RecordID{Offset: r.Offset, Epoch: b.header.LeaderEpoch, Digest: digest(r, &c.scratch)}
	var err error
	switch e {
	case removesKey:
		err = c.remove(ctx, p, row, id)
	case removesAll:
		err = c.truncate(ctx, p, id)
	default:
		err = c.write(ctx, p, row, id)
	}
	p.ended = c.full()
	return err
}

// convertUnreadable writes error rows for the rest of a batch. Reading it again would not help, since the log has
// checked its own checksum. Each record gets a row if the header tells their offsets, and otherwise one row stands for
// all. The first row has the stored batch as its raw value.
func (c *call) convertUnreadable(ctx context.Context, p *cursor, b *batch, cause error) error {
	p.Unreadable = true
	first := max(b.first, p.To.Next)
	text := Text(fmt.Errorf(unreadablePrefix+"%d to %d cannot be read: %w", b.first, b.next-1, cause))
	if record.Offset(b.header.Count) != b.next-b.first || b.header.Count > unreadableRowsMax {
		first = max(first, b.next-1)
	}
	r := record.Record{Timestamp: b.header.MaxTimestamp, Value: b.data}
	for r.Offset = first; r.Offset < b.next; r.Offset++ {
		row := datafile.Row{Partition: p.Partition, Record: &r, Error: text}
		err := c.write(ctx, p, row, RecordID{Offset: r.Offset, Epoch: b.header.LeaderEpoch, Digest: b.header.CRC})
		if err != nil {
			return err
		}
		r.Value = nil
	}
	return nil
}

// write adds a row, and moves the range past it.
func (c *call) write(ctx context.Context, p *cursor, row datafile.Row, id RecordID) error {
	switch {
	case !c.req.Upsert:
	case row.Record.Key == nil:
		row.Error = cmp.Or(row.Error, reasonNoKey)
	case row.Record.Value == nil:
		return c.remove(ctx, p, row, id)
	}
	rejected := c.writer.Rejected()
	if err := c.writer.Write(ctx, row); err != nil {
		return err
	}
	if c.writer.Rejected() > rejected {
		row.Error = c.writer.LastRejection()
	}
	p.Rows++
	if row.Error != "" {
		p.ErrorRows++
		p.LastError = row.Error
	}
	return c.pass(ctx, p, id)
}

// fill gives a row the record's columns or an error. If it can do neither yet, it ends the range.
func (c *call) fill(p *cursor, batch *record.Header, row *datafile.Row) effect {
	c.limitDecoders()
	key, err := c.decodeKey(batch, row.Record)
	if err != nil {
		p.fail(fmt.Errorf("finding the schema of the key of offset %d: %w", row.Record.Offset, err))
		return addsRow
	}
	if c.req.Upsert {
		c.identify(row, &key)
	}
	e, err := c.fillValue(p, batch, row)
	if err != nil {
		row.Error = Text(err)
	}
	// The key follows also if the table must evolve for the value, so that one new schema serves both.
	if p.Problem == "" && e == addsRow {
		c.fillKey(p, row, &key)
	}
	return e
}

// fillValue returns the error of an error row.
func (c *call) fillValue(p *cursor, batch *record.Header, row *datafile.Row) (effect, error) {
	if row.Record.Value == nil {
		return c.tombstone(), nil
	}
	if c.req.Mode == settings.Raw {
		return addsRow, c.fillColumns(p, row, columns.Raw, typed.Value{Bytes: row.Record.Value})
	}
	decoder, payload, err := c.decoder(batch, row.Record)
	if errors.Is(err, ErrUndecodable) {
		return addsRow, err
	}
	if err != nil {
		p.fail(fmt.Errorf("finding the schema of offset %d: %w", row.Record.Offset, err))
		return addsRow, nil
	}
	// The value comes first, so that bytes that merely begin with a schema's ID do not add its columns to the table.
	value, err := c.decode(decoder, payload)
	if err != nil {
		return addsRow, err
	}
	if value.Null { // Kafka's deserializers and converters return null for this, as for a tombstone.
		return c.tombstone(), nil
	}
	if c.req.Debezium {
		return c.fillChange(p, row, decoder.Type(), value)
	}
	return addsRow, c.fillUnwrapped(p, row, decoder.Type(), value)
}

// fillColumns fails if the table can never hold the type.
func (c *call) fillColumns(p *cursor, row *datafile.Row, t *typed.Type, value typed.Value) error {
	b, err := c.bind(p, target{t: t})
	row.Binding, row.Value = b, value
	return err
}

// fillOwn is fillColumns for a struct that Flotilla adds.
func (c *call) fillOwn(p *cursor, row *datafile.Row, own columns.Own, t *typed.Type, value typed.Value) error {
	b, err := c.bind(p, target{t: t, own: own, isOwn: true})
	row.Own[own] = datafile.OwnValue{Binding: b, Value: value}
	return err
}

func (c *call) decoder(batch *record.Header, r *record.Record) (typed.Decoder, []byte, error) {
	c.worker.beginWait()
	defer c.worker.endWait()
	return c.openSchemas().Decoder(c.lookups, batch, r)
}

func (c *call) openSchemas() Schemas {
	if c.schemas == nil {
		c.schemas = c.cfg.Schemas(c.req)
	}
	return c.schemas
}

// decode returns a decoder's panic as an error, since the same record would cause it in every call.
func (c *call) decode(decoder typed.Decoder, payload []byte) (value typed.Value, err error) {
	caught := panics.Catch(func() { value, err = decoder.Decode(payload) })
	if caught != nil {
		c.schemas = nil // The decoder's buffers may be inconsistent.
		err = c.cfg.Panics.Run(panics.Background, c.req.Topic, caught.Raise)
	}
	c.retained.add(decoder.Type(), payload, &value)
	return value, err
}

// need asks for a type and returns err, unless the committer has refused the type.
func (c *call) need(t *typed.Type, err error) error {
	fingerprint := Fingerprint(t)
	for _, refusal := range c.req.Refused {
		if refusal.Type == fingerprint {
			return refused(refusal.Reason)
		}
	}
	if len(c.needed) < needsMax && !slices.Contains(c.needed, fingerprint) {
		c.needed = append(c.needed, fingerprint)
		c.result.Needs = append(c.result.Needs, t)
	}
	return err
}

// refused is the reason of a Refusal.
type refused string

func (r refused) Error() string { return string(r) }
func (refused) Unwrap() error   { return columns.ErrIncompatible }
