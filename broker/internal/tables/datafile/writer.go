// Package datafile writes the Parquet files of a table, and merges small ones.
//
// An open Parquet file takes kilobytes for each column, so a Writer opens one as late as it can:
//
//  1. Write shreds a row into cells, and appends them to the buffer of the row's partition. A partition costs little
//     more than its rows, so rows that alternate between thousands of partitions still share files.
//  2. When a buffer is full, its cells become a row group of the partition's file, one column after another.
//  3. A file is uploaded when it is full, and by Close.
//
// When memory runs out, the largest buffer or file takes its next step early.
package datafile

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// ErrEvolve means that the table's schema must evolve before it can hold the values of a type.
var ErrEvolve = errors.New("the table lacks columns for the schema")

// EvolveError is an ErrEvolve with the type that columns.Evolve must get.
type EvolveError struct{ Need *typed.Type }

func (*EvolveError) Error() string { return ErrEvolve.Error() }
func (*EvolveError) Unwrap() error { return ErrEvolve }

var errClosed = errors.New("the writer is closed")

const maxOpenFiles = 16

// Config describes the files of a Writer.
type Config struct {
	Files  format.Files
	Schema *iceberg.Schema
	Spec   iceberg.PartitionSpec
	// MemoryBytes bounds all buffers together, and FileBytes is the size at which a file is closed. Zero means 64 MiB
	// and 32 MiB. MemoryBytes is raised to about 5 MiB plus 23 KiB for each primitive column if it is less. A file
	// stays below half of it. A row that is larger than a row group comes on top, in several copies.
	MemoryBytes, FileBytes int64
	// TableUUID gives the files their format.FileTag.
	TableUUID string
	// KeyFilter gives each row group Bloom filters of flotilla.key and flotilla.key_id.
	KeyFilter bool
	// Pace, if it is not nil, is called after each piece of work on a file, and may block.
	Pace func(context.Context) error
}

func (c *Config) pace(ctx context.Context) error {
	if c.Pace == nil {
		return ctx.Err()
	}
	return c.Pace(ctx)
}

// Writer writes rows to Parquet files, by partition. It is not safe for concurrent use.
type Writer struct {
	cfg         Config
	layout      *layout
	budget      budget
	shredder    *shredder
	partitioner *partitioner

	// partitions are those with rows that are not uploaded, by key, and open those of them with a file.
	partitions map[string]*partition
	open       []*partition
	// buffered is the memory of the partitions without their files.
	buffered int64
	created  int

	uploaded []format.DataFile
	rejected int64
	// reason is the error of the last rejected row.
	reason string
	err    error
}

type partition struct {
	key    string
	number int
	// cells has the rows that are not yet in the file.
	cells rowBuffer
	file  *file
}

func (p *partition) overhead() int64 { return partitionBytes + int64(len(p.key)) }

// NewWriter fails if another program has changed the struct flotilla, added a required column, or set a partition spec
// with an unknown transform.
func NewWriter(cfg Config) (*Writer, error) {
	l, err := newLayout(cfg.Schema)
	if err != nil {
		return nil, err
	}
	p, err := newPartitioner(l, cfg.Schema, cfg.Spec)
	if err != nil {
		return nil, err
	}
	return &Writer{cfg: cfg, layout: l, budget: newBudget(cfg, l), shredder: newShredder(l),
		partitioner: p, partitions: map[string]*partition{}}, nil
}

// Binding maps the values of one type to the columns of a Writer.
type Binding struct {
	fitted *columns.Fitted
	row    bound
	// wrapped is set if the type is no struct, so that its value is the row's only field.
	wrapped bool
}

// Bind returns an EvolveError, or wraps columns.ErrIncompatible. The caller caches the result.
func (w *Writer) Bind(t *typed.Type) (*Binding, error) {
	fitted, err := columns.Fit(w.cfg.Schema, t)
	if err != nil {
		return nil, err
	}
	t = fitted.Type
	mapping, fits, err := columns.Match(w.cfg.Schema, t)
	if err != nil {
		return nil, err
	}
	if !fits {
		return nil, &EvolveError{Need: t}
	}
	row := columns.AsRow(t)
	return &Binding{fitted: fitted, row: w.layout.bind(row, mapping), wrapped: row != t}, nil
}

// Row is one record.
type Row struct {
	Partition int32
	Record    *record.Record
	// KeyID is for flotilla.key_id, if the table has that column.
	KeyID []byte
	// Binding is nil for a tombstone and for an error. Otherwise Value has its type.
	Binding *Binding
	Value   typed.Value
	// Error, unless it is empty, makes a row with flotilla.error, and the record's value in flotilla.raw.
	Error string
	// Partial keeps Value in a row with an Error.
	Partial bool
	// Own is written in error rows too.
	Own [columns.Owns]OwnValue
}

// Write copies the row. It may upload a file. It fails only if an upload or Config.Pace fails, and the Writer is then
// unusable.
func (w *Writer) Write(ctx context.Context, row Row) error {
	if w.err == nil {
		w.err = w.write(ctx, &row)
	}
	return w.err
}

func (w *Writer) write(ctx context.Context, row *Row) error {
	key, err := w.prepareKeyed(row)
	if err != nil {
		w.rejected++
		key, err = w.reject(row, err)
	}
	if err != nil {
		return err
	}
	p := w.partitions[string(key)]
	if p == nil {
		p = &partition{key: string(key), number: w.created}
		w.created++
		w.partitions[p.key] = p
		w.buffered += p.overhead()
	}
	before := p.cells.capacity
	p.cells.add(w.shredder.row, len(w.layout.leaves))
	w.buffered += p.cells.capacity - before
	if p.cells.size >= w.budget.groupBytes {
		if err := w.flush(ctx, p); err != nil {
			return err
		}
	}
	for len(w.partitions) > 0 && w.memory() > w.budget.memoryBytes {
		if err := w.release(ctx); err != nil {
			return err
		}
	}
	return nil
}

// reject is prepareKeyed for an error row. A row that is only incomplete keeps its values if nothing else is wrong.
func (w *Writer) reject(row *Row, reason error) ([]byte, error) {
	w.reason = reason.Error()
	row.Error, row.Partial = w.reason, errors.Is(reason, columns.ErrIncomplete)
	key, err := w.prepareKeyed(row)
	if err != nil && row.Partial {
		return w.reject(row, err)
	}
	return key, err
}

// prepare shreds a row, and returns the key of its partition.
func (w *Writer) prepare(row *Row) ([]byte, error) {
	if err := w.shredder.shred(row); err != nil {
		return nil, err
	}
	return w.partitioner.keyOf(w.shredder)
}

// Rejected counts the rows that Write itself has made error rows. They had more than 2,097,152 values, a date or a
// timestamp outside the years 1 to 9999, a value that its column cannot hold, or a partition value that is too long or
// overflows.
func (w *Writer) Rejected() int64 { return w.rejected }

// LastRejection returns the error of the last row that Rejected has counted.
func (w *Writer) LastRejection() string { return w.reason }

// memory includes the reserve for the next row group or upload.
func (w *Writer) memory() int64 {
	used, largest := w.buffered, int64(0)
	for _, p := range w.open {
		used += p.file.memory(&w.budget)
		largest = max(largest, p.file.size())
	}
	return used + w.budget.reserve(largest)
}

func (w *Writer) largestOpen() *partition {
	return slices.MaxFunc(w.open, func(a, b *partition) int {
		return cmp.Compare(a.file.memory(&w.budget), b.file.memory(&w.budget))
	})
}

// release compresses the largest buffer, or uploads the largest file.
func (w *Writer) release(ctx context.Context) error {
	var fullest *partition
	for _, p := range w.partitions {
		if fullest == nil || p.cells.capacity > fullest.cells.capacity {
			fullest = p
		}
	}
	if len(w.open) > 0 {
		if p := w.largestOpen(); p.file.memory(&w.budget) > fullest.cells.capacity {
			return w.finish(ctx, p)
		}
	}
	return w.flush(ctx, fullest)
}

// flush makes a row group of a partition's buffer, and uploads the file if it is then full.
func (w *Writer) flush(ctx context.Context, p *partition) error {
	if p.file == nil && len(w.open) == maxOpenFiles {
		if err := w.finish(ctx, w.largestOpen()); err != nil {
			return err
		}
	}
	if err := w.addGroup(ctx, p); err != nil {
		return err
	}
	if p.file.size() >= w.budget.fileBytes {
		return w.finish(ctx, p)
	}
	return nil
}

func (w *Writer) addGroup(ctx context.Context, p *partition) error {
	if p.cells.rows == 0 {
		return nil
	}
	cells := p.cells
	w.buffered -= cells.capacity
	p.cells = rowBuffer{}
	cells.seal(len(w.layout.leaves))
	if p.file == nil {
		p.file = newFile(w.layout, w.cfg.KeyFilter)
		w.open = append(w.open, p)
	}
	return p.file.addGroup(ctx, &w.cfg, cells.rows, func(c *columnWriter) {
		for i := range cells.blocks {
			c.addCells(cells.blocks[i].leaf(c.leaf.first))
		}
	})
}

// finish uploads all rows of a partition, and forgets it.
func (w *Writer) finish(ctx context.Context, p *partition) error {
	if err := w.addGroup(ctx, p); err != nil {
		return err
	}
	uploaded, err := p.file.upload(ctx, &w.cfg, w.partitioner.values(p.key))
	if err != nil {
		return err
	}
	w.uploaded = append(w.uploaded, uploaded)
	w.open = slices.DeleteFunc(w.open, func(other *partition) bool { return other == p })
	w.buffered -= p.overhead()
	delete(w.partitions, p.key)
	return nil
}

// FileCount is the number of files that Close would return now. Each partition with rows counts at once.
func (w *Writer) FileCount() int { return len(w.uploaded) + len(w.partitions) }

// Close uploads the open files, and returns all files. A Writer that is abandoned needs no Close.
func (w *Writer) Close(ctx context.Context) ([]format.DataFile, error) {
	for w.err == nil && len(w.open) > 0 {
		w.err = w.finish(ctx, w.open[0])
	}
	rest := slices.SortedFunc(maps.Values(w.partitions), func(a, b *partition) int { return a.number - b.number })
	for _, p := range rest {
		if w.err == nil {
			w.err = w.finish(ctx, p)
		}
	}
	if w.err != nil {
		return nil, w.err
	}
	w.err = errClosed
	return w.uploaded, nil
}
