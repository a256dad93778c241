package datafile

import (
	"context"
	"fmt"

	"github.com/parquet-go/parquet-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// file is a Parquet file that grows in memory, a row group at a time.
type file struct {
	layout *layout
	writer *parquet.Writer //lint:ignore SA1019 GenericWriter panics on some of the schemas that tables have.
	data   buffer
	rows   int64
	groups int
	// filterBytes is the size of the Bloom filters, which are written with the footer.
	filterBytes int64
	// keyIDs counts the values of flotilla.key_id in the latest row group.
	keyIDs int64
	// stats has an entry for each counted leaf.
	stats map[*column]*stats
}

func writerOptions(schema *parquet.Schema) []parquet.WriterOption {
	// Every reader of Iceberg has version 1 pages and the plain encoding, which needs no memory for dictionaries.
	return []parquet.WriterOption{schema, parquet.Compression(&sharedCodec), parquet.DataPageVersion(1),
		parquet.DataPageStatistics(false), parquet.PageBufferSize(pageBytes), parquet.WriteBufferSize(0),
		parquet.ColumnPageBuffers(pagePool{})}
}

func newFile(l *layout, keyFilter bool) *file {
	f := &file{layout: l, stats: map[*column]*stats{}}
	options := writerOptions(l.schema)
	if keyFilter {
		options = append(options, f.keyFilterOptions()...)
	}
	for _, leaf := range l.leaves {
		if leaf.Kind == typed.String || leaf.Kind == typed.Binary {
			// The footer would have the smallest and the largest value at full length.
			options = append(options, parquet.SkipPageBounds(leaf.path...))
		}
		if leaf.counted {
			f.stats[leaf] = &stats{}
		}
	}
	f.writer = parquet.NewWriter(&f.data, options...)
	return f
}

// addGroup writes a row group. It calls fill for one leaf after another, so that only one has an unfinished page.
func (f *file) addGroup(ctx context.Context, cfg *Config, rows int64, fill func(*columnWriter)) error {
	// The file's own row group would keep its buffers while the file is open.
	group := f.writer.BeginRowGroup()
	w := columnWriter{pace: func() error { return cfg.pace(ctx) }}
	for i, out := range group.ColumnWriters() {
		w.reset(f.layout.leaves[i], out, f.stats[f.layout.leaves[i]])
		fill(&w)
		if err := w.finish(rows); err != nil {
			return fmt.Errorf("write the column with the ID %d: %w", w.leaf.id, err)
		}
		if w.leaf == f.layout.keyID {
			f.keyIDs = w.values
		}
	}
	if _, err := group.Commit(); err != nil {
		return fmt.Errorf("write a row group: %w", err)
	}
	f.rows += rows
	f.groups++
	if cfg.KeyFilter {
		f.filterBytes += (rows + f.keyIDs) * keyFilterBytes
		// parquet-go refers to the row group until it has written the filter, and would keep its columns' buffers.
		clear(group.ColumnWriters())
	}
	return nil
}

func (f *file) memory(b *budget) int64 { return b.fileMemory(f.data.capacity+f.filterBytes, f.groups) }

func (f *file) size() int64 { return f.data.size + f.filterBytes }

// upload ends the file.
func (f *file) upload(ctx context.Context, cfg *Config, partition map[int][]byte) (format.DataFile, error) {
	if err := f.writer.Close(); err != nil {
		return format.DataFile{}, fmt.Errorf("write a footer: %w", err)
	}
	data, err := f.data.join(func() error { return cfg.pace(ctx) })
	if err != nil {
		return format.DataFile{}, err
	}
	f.writer, f.data = nil, buffer{}
	out := format.DataFile{
		URI:  format.TagOf(cfg.TableUUID).NewURI(cfg.Files.Location(), "data", ".parquet"),
		Rows: f.rows, Bytes: int64(len(data)),
		SpecID: cfg.Spec.ID(), Partition: partition,
		ValueCounts: map[int]int64{}, NullCounts: map[int]int64{}, NaNCounts: map[int]int64{},
		LowerBounds: map[int][]byte{}, UpperBounds: map[int][]byte{},
	}
	for leaf, s := range f.stats {
		s.describe(leaf, &out)
	}
	if err := cfg.Files.Create(ctx, out.URI, data); err != nil {
		return format.DataFile{}, fmt.Errorf("upload %s: %w", out.URI, err)
	}
	return out, nil
}

// A batch for parquet-go ends with the row that gives it this many values or bytes.
const batchValues, batchBytes = 256, 16 << 10

// columnWriter writes the cells of one leaf in one row group. It keeps the first error for finish.
type columnWriter struct {
	leaf  *column
	out   *parquet.ColumnWriter
	stats *stats
	// pace is called after each batch, because compressing a whole row group takes tens of milliseconds.
	pace func() error
	// fixedLength is that of a decimal that is stored as bytes.
	fixedLength  int
	rows, values int64
	err          error

	batch    []parquet.Value
	bytes    int
	decimals []byte
}

func (w *columnWriter) reset(leaf *column, out *parquet.ColumnWriter, s *stats) {
	w.leaf, w.out, w.stats, w.rows, w.values = leaf, out, s, 0, 0
	if leaf.Precision > int64Precision {
		w.fixedLength = decimalType(leaf.Precision).Length()
	}
}

// addCells adds whole rows. The cells must stay unchanged until finish.
func (w *columnWriter) addCells(cells []byte) {
	for len(cells) > 0 {
		value, size := firstCell(cells)
		w.add(cells[0], cells[1], value)
		cells = cells[size:]
	}
}

func (w *columnWriter) add(repetition, definition byte, value []byte) {
	if repetition == 0 {
		if len(w.batch) >= batchValues || w.bytes >= batchBytes {
			w.writeBatch()
		}
		w.rows++
	}
	if w.stats != nil {
		w.stats.add(w.leaf.Kind, value)
	}
	var v parquet.Value
	if value != nil {
		v = w.physical(value)
		w.values++
	}
	w.batch = append(w.batch, v.Level(int(repetition), int(definition), w.leaf.first))
	w.bytes += len(value)
}

func (w *columnWriter) physical(value []byte) parquet.Value {
	switch w.leaf.Kind {
	case typed.Bool:
		return parquet.BooleanValue(value[0] != 0)
	case typed.Int, typed.Date:
		return parquet.Int32Value(int32(toInt(value)))
	case typed.Float:
		return parquet.FloatValue(float32(toFloat(value)))
	case typed.Double:
		return parquet.DoubleValue(toFloat(value))
	case typed.String, typed.Binary:
		return parquet.ByteArrayValue(value)
	case typed.Decimal:
		d := toDecimal(value)
		if w.leaf.Precision <= int32Precision {
			return parquet.Int32Value(int32(d.low()))
		}
		if w.leaf.Precision <= int64Precision {
			return parquet.Int64Value(int64(d.low()))
		}
		w.decimals = append(w.decimals, d[len(d)-w.fixedLength:]...)
		return parquet.FixedLenByteArrayValue(w.decimals[len(w.decimals)-w.fixedLength:])
	}
	return parquet.Int64Value(toInt(value))
}

func (w *columnWriter) writeBatch() {
	if w.err == nil {
		_, w.err = w.out.WriteRowValues(w.batch)
	}
	if w.err == nil {
		w.err = w.pace()
	}
	w.batch, w.bytes, w.decimals = w.batch[:0], 0, w.decimals[:0]
}

func (w *columnWriter) finish(rows int64) error {
	w.writeBatch()
	if w.err != nil {
		return w.err
	}
	if w.rows != rows {
		return fmt.Errorf("it has %d rows instead of %d", w.rows, rows)
	}
	return w.out.Flush()
}
