// Package reconvert converts the error rows of a table again.
//
// # The problem
//
// The log may no longer have the records, so the rows are the only source. They can be too many for one commit.
// Meanwhile new records supersede some of them, other programs move them between files, and the committer may die.
//
// # The steps
//
// A Pass reads each data file that may have error rows. It does so in turns, between the committer's rounds:
//
//  1. A turn takes the live files of the current snapshot, and continues those that the Pass has not finished.
//  2. It converts the record of each error row that is not deleted. If that succeeds, it writes the new row and a
//     position delete for the old one.
//  3. The committer commits both in one snapshot, and only then keeps the Pass that the turn has returned.
//
// In an upsert table, a survey of all error rows comes first. It changes nothing, and finds what could not supersede
// other rows while it was undecodable: truncations, and the schemas of keys.
//
// # Invariants
//
//  1. A turn's commit requires the snapshot that the turn has read. So in each snapshot a record has either its error
//     row or its new row, and a row that was deleted or superseded does not return.
//  2. The new row has the key, partition and offset of the old one, so the same records supersede it.
//  3. The Pass only saves work. If it is lost, or a file is rewritten, the remaining error rows are tried once more.
//  4. Rows that stay are counted by live file, so a rewrite does not count them twice.
//  5. An error row stays if a later record may have had its key without being compared with it.
package reconvert

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/broker/internal/tables/edit"
	"github.com/flotilla-log/flotilla/broker/internal/tables/keyid"
	"github.com/flotilla-log/flotilla/proto/record"
)

// ErrEqualityDeletes means that no row can be converted until another program has rewritten the table.
var ErrEqualityDeletes = errors.New("another program has written equality deletes, so deleted rows could return: " +
	"rewrite the table's files with that program first")

var errTurnOver = errors.New("the turn is over")

// Pass is the progress through a table's error rows. It takes about 200 bytes for each data file that may have any.
type Pass struct {
	// Below has the offset of each partition from which on rows are newer than the request, and are not tried.
	Below []record.Offset
	// Surveying is set during the survey, which adds to KeySchemas, Keys and Truncated.
	Surveying  bool
	KeySchemas []convert.KeySchema
	Keys       keyid.Census
	// Truncated has, for some partitions, the offset after the latest truncation.
	Truncated map[int32]record.Offset
	// LastError is that of the last row that has failed again.
	LastError string

	files map[string]scanned
}

// scanned is what is known of one data file.
type scanned struct {
	next, failed, newer int64
	// faults counts the turns that have ended with an error in this file.
	faults int
}

// Remaining counts the error rows so far that have failed again, and those that are too new to be tried.
func (p *Pass) Remaining() (failed, newer int64) {
	for _, s := range p.files {
		failed += s.failed
		newer += s.newer
	}
	return failed, newer
}

// EndSurvey returns to the first row. The truncations must have been committed.
func (p *Pass) EndSurvey() { p.Surveying, p.Truncated, p.files = false, nil, nil }

// Config has what one turn needs.
type Config struct {
	Editor *edit.Editor
	Rows   *convert.Reconverter
	// Read is for datafile.ScanErrors.
	Read datafile.Config
	// Uncompared selects error rows that must stay.
	Uncompared convert.Uncompared
	// Limit is the time after which the turn ends.
	Limit time.Duration
}

// Turn is the result of Run.
type Turn struct {
	// Pass is valid once the changes in the Editor are committed.
	Pass Pass
	// Result has the new files, which the Editor has too, and the types for which the table must evolve.
	Result convert.Result
	// Converted counts the error rows that are deleted, and Dropped those of them that get no new row.
	Converted, Dropped int64
	// Done is set if no row is left to read.
	Done bool
	// Problem has ended the turn early. The work before it is valid.
	Problem error

	cfg Config
	// ends is set by the first row or file that the turn passes, so that finding its place cannot use up its time.
	ends time.Time
}

// Run takes a turn, and does not change p. After an error, the Editor must not be used.
func (p *Pass) Run(ctx context.Context, cfg Config) (*Turn, error) {
	if cfg.Editor.HasEqualityDeletes() {
		return nil, ErrEqualityDeletes
	}
	t := &Turn{Pass: *p, cfg: cfg, Done: true}
	t.Pass.Truncated = map[int32]record.Offset{}
	maps.Copy(t.Pass.Truncated, p.Truncated)
	for _, f := range t.unfinished() {
		if !t.Done || t.over() {
			t.Done = false
			break
		}
		if err := t.convertFile(ctx, f); err != nil {
			return nil, err
		}
	}
	var err error
	t.Result, err = cfg.Rows.Close(ctx)
	if err != nil {
		return nil, err
	}
	if t.Pass.Surveying {
		t.Pass.Keys.Add(t.Result.Keys)
	}
	var written int64
	for _, f := range t.Result.Files {
		cfg.Editor.Add(f)
		written += f.Rows
	}
	if written != t.Converted-t.Dropped {
		return nil, fmt.Errorf("%d rows were written in the place of %d", written, t.Converted-t.Dropped)
	}
	return t, nil
}

// unfinished forgets the files that are gone. Files with faults come last, so that they do not hold up the others.
func (t *Turn) unfinished() (files []*edit.File) {
	live := map[string]scanned{}
	for _, f := range t.cfg.Editor.Files() {
		if f.ErrorRows == 0 {
			continue
		}
		live[f.URI] = t.Pass.files[f.URI]
		if live[f.URI].next < f.Rows {
			files = append(files, f)
		}
	}
	t.Pass.files = live
	slices.SortFunc(files, func(a, b *edit.File) int {
		return cmp.Or(cmp.Compare(live[a.URI].faults, live[b.URI].faults),
			cmp.Compare(a.SequenceNumber, b.SequenceNumber))
	})
	return files
}

func (t *Turn) over() bool {
	return !t.ends.IsZero() && (time.Now().After(t.ends) || t.cfg.Rows.Full())
}

func (t *Turn) advance(s *scanned, next int64) {
	s.next = next
	if t.ends.IsZero() {
		t.ends = time.Now().Add(t.cfg.Limit)
	}
}

// convertFile clears t.Done unless it reaches the end of the file.
func (t *Turn) convertFile(ctx context.Context, f *edit.File) error {
	s, converted := t.Pass.files[f.URI], datafile.NewRowSet(f.Rows)
	err := t.scan(ctx, f, &s, converted)
	t.Done = err == nil
	if err != nil && !errors.Is(err, errTurnOver) && !errors.Is(err, datafile.ErrEvolve) {
		t.Problem = err
		s.faults++
	}
	t.Pass.files[f.URI] = s
	if converted.Count() == 0 {
		return nil
	}
	count, err := t.cfg.Editor.Delete(ctx, f, converted)
	t.Converted += count
	return err
}

func (t *Turn) scan(ctx context.Context, f *edit.File, s *scanned, converted datafile.RowSet) error {
	deleted, err := t.cfg.Editor.Deleted(ctx, f)
	if err != nil {
		return err
	}
	err = datafile.ScanErrors(ctx, t.cfg.Read, f.DataFile, s.next, func(row *datafile.ErrorRow) (err error) {
		switch {
		case t.over():
			return errTurnOver
		case deleted.Has(row.Position):
		case row.Partition < 0 || row.Record.Offset < 0: // Another program has added a row that is no record.
		case int(row.Partition) >= len(t.Pass.Below) || row.Record.Offset >= t.Pass.Below[row.Partition]:
			s.newer++
		case t.Pass.Surveying:
			err = t.survey(row)
		default:
			err = t.convertRow(ctx, row, s, converted)
		}
		if err == nil {
			t.advance(s, row.Position+1)
		}
		return err
	})
	if err == nil {
		t.advance(s, f.Rows)
	}
	return err
}

func (t *Turn) survey(row *datafile.ErrorRow) error {
	truncates, schemas, err := t.cfg.Rows.Survey(row)
	if err != nil {
		return err
	}
	if truncates {
		t.Pass.Truncated[row.Partition] = max(t.Pass.Truncated[row.Partition], row.Record.Offset+1)
	}
	t.Pass.AddKeySchemas(schemas)
	return nil
}

// AddKeySchemas adds those that the Pass lacks.
func (p *Pass) AddKeySchemas(schemas []convert.KeySchema) {
	for _, s := range schemas {
		p.KeySchemas = convert.AddKeySchema(p.KeySchemas, s)
	}
}

func (t *Turn) convertRow(ctx context.Context, row *datafile.ErrorRow, s *scanned, converted datafile.RowSet) error {
	outcome, err := t.cfg.Rows.Convert(ctx, row, t.cfg.Uncompared)
	switch {
	case err != nil:
		return err
	case outcome.Error != "":
		s.failed++
		t.Pass.LastError = outcome.Error
		return nil
	case outcome.Deletes:
		t.Dropped++
	}
	converted.Add(row.Position)
	return nil
}
