package convert

import (
	"bytes"
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// KeySchemasMax is the number of key schemas that an upsert table tells apart.
	KeySchemasMax = 16
	// removalShare divides a worker's memory to give that of the removal files.
	removalShare = 8

	reasonNoKey = "the record has no key, which iceberg.upsert needs"
)

// KeySchema is a schema that keys of an upsert table have had. It is a stored format, in the table's progress.
type KeySchema struct {
	// Prefix names the schema at the start of a key. It is empty if the keys name their schema in another way.
	Prefix []byte `json:"prefix,omitempty"`
	// Encoding is the same for two schemas only if equal keys have equal bytes after their prefixes.
	Encoding string `json:"encoding"`
}

// AddKeySchema adds a copy of a schema that a list lacks. A list stops growing once it has exceeded KeySchemasMax.
func AddKeySchema(list []KeySchema, s KeySchema) []KeySchema {
	same := func(other KeySchema) bool { return other.Encoding == s.Encoding && bytes.Equal(other.Prefix, s.Prefix) }
	if len(list) > KeySchemasMax || slices.ContainsFunc(list, same) {
		return list
	}
	return append(slices.Clip(list), KeySchema{bytes.Clone(s.Prefix), s.Encoding})
}

// Converter waits for a worker for conversion. The committer of an upsert table needs one to find replaced rows.
func (b *Budget) Converter(ctx context.Context) (*Worker, error) { return b.converter(ctx) }

// Yield lets the calls that wait for a worker go first, and then waits for the worker again. The caller must hold
// little memory meanwhile. After an error, it may only call Release.
func (w *Worker) Yield(ctx context.Context) error {
	w.beginWait()
	defer w.endWait()
	w.budget.queued.Add(1)
	defer w.budget.queued.Add(-1)
	<-w.slots
	select {
	case w.slots <- struct{}{}:
		return nil
	case <-ctx.Done():
		w.slots = nil
		return ctx.Err()
	}
}

// openWriters begins the data files, and for an upsert table the removal files.
func (c *call) openWriters(cfg datafile.Config) (err error) {
	if !c.req.Upsert {
		c.writer, err = datafile.NewWriter(cfg)
		return err
	}
	reserved := cfg.MemoryBytes / removalShare
	cfg.KeyFilter = true
	cfg.MemoryBytes -= reserved
	c.writer, err = datafile.NewWriter(cfg)
	if err != nil {
		return err
	}
	cfg.MemoryBytes = reserved
	c.removals, err = datafile.NewWriter(cfg.ForRemovals())
	return err
}

func (c *call) closeWriters(ctx context.Context) (err error) {
	c.result.Files, err = c.writer.Close(ctx)
	if err != nil || !c.req.Upsert {
		return err
	}
	c.result.Upsert, c.result.KeysCounted = true, true
	c.result.KeyIDs = columns.KeyID(c.req.Schema) != 0
	c.result.Removals, err = c.removals.Close(ctx)
	return err
}

// remove takes a record that deletes its key from an upsert table.
func (c *call) remove(ctx context.Context, p *cursor, row datafile.Row, id RecordID) error {
	if row.Record.Key == nil {
		return c.write(ctx, p, row, id)
	}
	removal := record.Record{Offset: id.Offset, Timestamp: record.NoTimestamp, Key: row.Record.Key}
	if err := c.removals.Write(ctx, datafile.Row{Partition: p.Partition, Record: &removal, KeyID: row.KeyID}); err != nil {
		return err
	}
	if row.KeyID == nil {
		c.result.Keys.UndecodedRemoval = true
	}
	p.Removals++
	return c.pass(ctx, p, id)
}

// truncate takes a record that deletes all earlier rows of its partition from an upsert table.
func (c *call) truncate(ctx context.Context, p *cursor, id RecordID) error {
	p.TruncatedTo = id.Offset + 1
	return c.pass(ctx, p, id)
}

// pass moves the range past a record.
func (c *call) pass(ctx context.Context, p *cursor, id RecordID) error {
	p.Sparse = p.Sparse || id.Offset > p.To.Next
	p.last = id
	p.To = Position{Next: id.Offset + 1, Last: &p.last}
	return c.worker.Pace(ctx)
}
