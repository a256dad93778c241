package datafile

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/apache/iceberg-go"
	"github.com/parquet-go/parquet-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

const (
	// keyFilterBytes is the size of a Bloom filter for each row. About one in 5,000 absent keys passes such a filter.
	keyFilterBytes = 3
	// paceRows is the number of rows that a scan reads between two calls of Config.Pace.
	paceRows = 1024
)

// RecordColumns has the field IDs of some fields of the struct flotilla. KeyID is 0 if the table lacks it.
type RecordColumns struct{ Key, KeyID, Partition, Offset, Error int }

// FindRecordColumns fails if another program has changed the struct flotilla.
func FindRecordColumns(s *iceberg.Schema) (RecordColumns, error) {
	m, err := columns.MatchRecord(s)
	if err != nil {
		return RecordColumns{}, err
	}
	return RecordColumns{Key: m.Parts[keyField].ID, KeyID: columns.KeyID(s), Partition: m.Parts[partitionField].ID,
		Offset: m.Parts[offsetField].ID, Error: m.Parts[errorField].ID}, nil
}

// ForRemovals returns the configuration of removal files. These have a row for each record that deletes its key, with
// only the struct flotilla. They are in no partition, and no snapshot has them.
func (c Config) ForRemovals() Config {
	record, _ := c.Schema.FindFieldByName(columns.RecordColumn)
	c.Schema, c.Spec = iceberg.NewSchema(0, record), iceberg.NewPartitionSpec()
	return c
}

// KeyScan selects the rows that ScanKeys visits.
type KeyScan struct {
	Columns RecordColumns
	// The rows are those from First up to End.
	First, End int64
	// Wanted, unless it is nil, lets the scan skip the row groups whose Bloom filters have none of these keys.
	Wanted [][]byte
}

// KeyRows are consecutive rows that ScanKeys visits. They are valid during that visit.
type KeyRows struct {
	// First is the position of the first row.
	First int64
	// Keys has nil for a row without a key.
	Keys [][]byte

	partition, offset *columnCursor
}

// Record returns flotilla.partition and flotilla.offset of the row with an index, and -1 for a null. The index must not
// fall from one call to the next.
func (r *KeyRows) Record(index int) (partition int32, offset int64) {
	position := r.First + int64(index)
	return int32(r.partition.intAt(position)), r.offset.intAt(position)
}

// read takes the keys from First on, as far as one page has them.
func (r *KeyRows) read(keys *columnCursor, end int64) {
	r.Keys = r.Keys[:0]
	for position := r.First; position < end; position++ {
		key, ok := keys.bytesAt(position)
		if ok && key == nil {
			key = []byte{}
		}
		r.Keys = append(r.Keys, key)
		end = min(end, keys.end)
	}
}

// ScanKeys visits the rows of a data file of any program, in their order. It uses only Files and Pace of cfg. After an
// error, the last visit may have had nulls in place of values.
func ScanKeys(ctx context.Context, cfg Config, f format.DataFile, scan KeyScan, visit func(*KeyRows)) error {
	if err := scanKeys(ctx, &cfg, f, &scan, visit); err != nil {
		return fmt.Errorf("read the keys of %s: %w", f.URI, err)
	}
	return cfg.pace(ctx)
}

func scanKeys(ctx context.Context, cfg *Config, f format.DataFile, scan *KeyScan, visit func(*KeyRows)) (err error) {
	defer recoverCorruption(&err)
	p, err := openProjection(ctx, cfg.Files, f, scan.Columns.Key, scan.Columns.Partition, scan.Columns.Offset)
	if errors.Is(err, errNoColumn) && (!format.IsOwn(f.URI) || scan.Columns.Key == scan.Columns.KeyID) {
		return nil // Another program has added rows that are no records, or the column flotilla.key_id.
	}
	if err != nil {
		return err
	}
	groups, err := scan.choose(ctx, cfg, p)
	if err != nil {
		return err
	}
	return p.each(groups, func(g rowGroup, cursors []columnCursor) error {
		keys := &cursors[0]
		rows := KeyRows{First: max(g.first, scan.First), partition: &cursors[1], offset: &cursors[2]}
		for end := min(g.end, scan.End); rows.First < end; rows.First += int64(len(rows.Keys)) {
			rows.read(keys, min(rows.First+paceRows, end))
			visit(&rows)
			if err := cmp.Or(keys.err, rows.partition.err, rows.offset.err, cfg.pace(ctx)); err != nil {
				return err
			}
		}
		return nil
	})
}

// choose returns the row groups that may have rows of the scan.
func (s *KeyScan) choose(ctx context.Context, cfg *Config, p *projection) (chosen []rowGroup, _ error) {
	filters := &readAhead{*p.tail, p.file.Size()}
	for _, g := range p.groups() {
		if g.end <= s.First || g.first >= s.End {
			continue
		}
		passes, err := s.passesFilter(p, g, filters)
		if err != nil {
			return nil, err
		}
		if passes {
			chosen = append(chosen, g)
		}
		if err := cfg.pace(ctx); err != nil {
			return nil, err
		}
	}
	return chosen, nil
}

func (s *KeyScan) passesFilter(p *projection, g rowGroup, filters *readAhead) (bool, error) {
	keys := p.chunk(g, p.leaves[0])
	if s.Wanted == nil || keys.NumValues() < int64(len(s.Wanted)) {
		return true, nil
	}
	offset := p.file.Metadata().RowGroups[g.index].Columns[keys.Column()].MetaData.BloomFilterOffset
	usable, err := filters.checkFilter(offset)
	if err != nil || !usable {
		return true, err
	}
	filter, err := keys.BloomFilterFrom(filters)
	if errors.Is(err, parquet.ErrMissingBloomFilter) {
		return true, nil
	}
	if err != nil || filter == nil || filter.Size() > fetchBytesMax {
		return true, err
	}
	_, start, length := filter.Outer()
	if err := filters.load(start, length); err != nil {
		return false, err
	}
	for _, key := range s.Wanted {
		if passes, err := filter.Check(parquet.ByteArrayValue(key)); passes || err != nil {
			return passes, err
		}
	}
	return false, nil
}

// keyFilterOptions puts the filters of all row groups before the footer, so that few requests read them.
func (f *file) keyFilterOptions() []parquet.WriterOption {
	l := f.layout
	key := l.byID[l.record.Parts[keyField].ID]
	filters := []parquet.BloomFilterColumn{parquet.SplitBlockFilter(8*keyFilterBytes, key.path...)}
	if l.keyID != nil {
		filters = append(filters, keyIDFilter{parquet.SplitBlockFilter(8*keyFilterBytes, l.keyID.path...), f})
	}
	return []parquet.WriterOption{parquet.BloomFilters(filters...),
		parquet.DeferBloomFiltersWithBuffers(parquet.NewBufferPool())}
}

// keyIDFilter takes no space for nulls, so it costs a table without key schemas almost nothing.
type keyIDFilter struct {
	parquet.BloomFilterColumn
	file *file
}

func (k keyIDFilter) Size(int64) int { return k.BloomFilterColumn.Size(max(k.file.keyIDs, 1)) }
