package convert

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	reasonUncompared = "some keys were compared by their bytes, and the table has several schemas or spellings of " +
		"keys, so a later record may have replaced or deleted this one"
	reasonKeyedTruncation = "the record is a truncation with a key, which is not applied afterwards"
)

// BatchSchemas is implemented by Schemas that look at the header of a record's batch.
type BatchSchemas interface {
	// BatchOf returns the header to use for the record of an error row, whose batch is unknown.
	BatchOf(r *record.Record, firstError string) record.Header
}

// Reconverter converts the records of error rows, in the way in which Convert does those of a log. It is not safe for
// concurrent use, and one that is abandoned needs no Close.
type Reconverter struct{ c *call }

// NewReconverter uses Schemas, Budget and Panics of cfg. ctx bounds all searches for schemas.
func NewReconverter(ctx context.Context, cfg Config, req *Request, worker *Worker, files datafile.Config,
) (*Reconverter, error) {
	if err := req.validate(); err != nil {
		return nil, err
	}
	files.KeyFilter = req.Upsert
	writer, err := datafile.NewWriter(files)
	if err != nil {
		return nil, err
	}
	return &Reconverter{&call{cfg: cfg, req: req, worker: worker, writer: writer, lookups: ctx}}, nil
}

// Outcome says what has become of an error row. The zero value means that a new row has been written in its place.
type Outcome struct {
	// Error, unless it is empty, is why the error row must stay.
	Error string
	// Deletes is set if the record deletes its key, so that no row takes the place of the error row.
	Deletes bool
}

// Uncompared selects the error rows of an upsert table that a later record with another spelling of their key may have
// missed. Keys without a schema have one spelling, and are never selected.
type Uncompared int

// The selections.
const (
	NoKeys Uncompared = iota
	// UndecodedKeys are those that were not decoded when their rows were written.
	UndecodedKeys
	AllKeys
)

// Convert returns datafile.ErrEvolve if the table must first evolve for the needs that Close returns. Other errors are
// temporary.
func (r *Reconverter) Convert(ctx context.Context, from *datafile.ErrorRow, uncompared Uncompared) (Outcome, error) {
	if !hasRecord(from) {
		return Outcome{Error: Text(errors.New(from.Error))}, nil
	}
	row, e, err := r.fill(from)
	hasSchema := row.KeyID != nil || len(r.c.result.UnknownKeyIDs) > 0
	selected := uncompared == AllKeys || uncompared == UndecodedKeys && !from.KeyDecoded
	switch {
	case hasSchema && selected:
		return Outcome{Error: reasonUncompared}, nil
	case err != nil:
		return Outcome{}, err
	case row.Error != "":
		return Outcome{Error: row.Error}, nil
	case r.c.req.Upsert && from.Record.Key == nil:
		return Outcome{Error: reasonNoKey}, nil
	case e == removesAll:
		return Outcome{Error: reasonKeyedTruncation}, nil
	case e == removesKey:
		return Outcome{Deletes: true}, nil
	}
	if err := r.c.writer.Check(row); err != nil {
		return Outcome{Error: Text(err)}, nil
	}
	return Outcome{}, r.c.writer.Write(ctx, row)
}

// Survey finds what an error row of an upsert table means for other rows: whether its record is a truncation, and the
// schema of its key if that was unknown. It writes nothing, and its errors are temporary.
func (r *Reconverter) Survey(from *datafile.ErrorRow) (truncates bool, _ []KeySchema, _ error) {
	if !hasRecord(from) || from.KeyDecoded {
		return false, nil, nil
	}
	_, e, err := r.fill(from)
	if errors.Is(err, datafile.ErrEvolve) {
		err = nil
	}
	return e == removesAll, r.c.result.KeySchemas, err
}

// hasRecord is false for the rows of an unreadable batch, which would pass for a value and for tombstones.
func hasRecord(row *datafile.ErrorRow) bool {
	return row.Record.Value != nil && !strings.HasPrefix(row.Error, unreadablePrefix)
}

// fill leaves the schema or the unknown ID of this row's key, if any, in the call's result.
func (r *Reconverter) fill(from *datafile.ErrorRow) (datafile.Row, effect, error) {
	c := r.c
	if c.began.IsZero() {
		c.began = time.Now()
	}
	var batch record.Header
	if schemas, ok := c.openSchemas().(BatchSchemas); ok {
		batch = schemas.BatchOf(&from.Record, from.Error)
	}
	c.result.KeySchemas, c.result.UnknownKeyIDs = nil, nil
	p := &cursor{Range: &Range{Partition: from.Partition}}
	row := datafile.Row{Partition: from.Partition, Record: &from.Record}
	e := c.fill(p, &batch, &row)
	switch {
	case p.Problem != "":
		return row, e, errors.New(p.Problem)
	case p.ended:
		return row, e, datafile.ErrEvolve
	}
	return row, e, nil
}

// Full reports whether the Reconverter has used up the time or the files of one call, from its first row on.
func (r *Reconverter) Full() bool { return !r.c.began.IsZero() && r.c.full() }

// Close uploads the open files, and returns a result with only Files, Needs and the census of the keys.
func (r *Reconverter) Close(ctx context.Context) (Result, error) {
	files, err := r.c.writer.Close(ctx)
	return Result{Files: files, Needs: r.c.result.Needs, Keys: r.c.result.Keys, KeysCounted: true,
		KeyIDs: columns.KeyID(r.c.req.Schema) != 0}, err
}
