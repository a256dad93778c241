package upsert

import (
	"bytes"
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/broker/internal/tables/edit"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

// A pass within these limits keeps its keys. With more keys, most Bloom filters would pass one of them by chance.
const wantedMax, wantedBytesMax = 4096, 1 << 20

// pass has a part of the changes in memory.
type pass struct {
	columns   datafile.RecordColumns
	aliases   Aliases
	truncated map[int32]int64
	table     keyTable
	probes    []probe
	buffer    []byte
	// unbounded is set if the files have the bounds of another column.
	unbounded bool

	// wanted has all spellings of all keys, in ascending order. It is nil if they are too many.
	wanted      [][]byte
	wantedBytes int
	// lowest and highest are the extremes of the keys' edit.KeyPrefix, once keys is above 0.
	keys            int
	lowest, highest []byte
}

// load reads the changes of the pass with a number. It reuses the memory of an earlier pass.
func (p *pass) load(ctx context.Context, cfg datafile.Config, s *Search, number int) error {
	*p = pass{columns: s.columns, aliases: s.changes.Aliases, table: p.table, wanted: [][]byte{}}
	if s.changes.Comparison == ByEither {
		p.unbounded = number%2 == 1
		number /= 2
	}
	if s.changes.Comparison == ByID || p.unbounded {
		p.columns.Key, p.aliases = p.columns.KeyID, nil
	}
	if number == 0 && len(s.changes.Truncated) > 0 {
		p.truncated, p.wanted = s.changes.Truncated, nil
	}
	p.table.reset(s.perPass)
	first := int64(number) * s.perPass
	for _, f := range slices.Concat(s.changes.Files, s.changes.Removals) {
		scan := datafile.KeyScan{Columns: p.columns, First: max(first, 0), End: min(first+s.perPass, f.Rows)}
		first -= f.Rows
		if scan.First >= scan.End {
			continue
		}
		if err := datafile.ScanKeys(ctx, cfg, f, scan, p.add); err != nil {
			return err
		}
	}
	slices.SortFunc(p.wanted, bytes.Compare)
	return nil
}

func recordOf(rows *datafile.KeyRows, index int) Record {
	partition, offset := rows.Record(index)
	return Record{partition, offset}
}

// probe begins a look-up for each key.
func (p *pass) probe(keys [][]byte, adding bool) {
	p.probes = slices.Grow(p.probes[:0], len(keys))[:len(keys)]
	for i, key := range keys {
		p.probes[i] = p.table.begin(p.canonical(key))
	}
	p.table.prepare(p.probes, adding)
}

// canonical returns a result that is valid until the next call.
func (p *pass) canonical(key []byte) []byte {
	if len(p.aliases) == 0 {
		return key
	}
	return p.aliases.canonical(key, &p.buffer)
}

func (p *pass) add(rows *datafile.KeyRows) {
	p.probe(rows.Keys, true)
	for i, key := range rows.Keys {
		if key == nil {
			continue
		}
		isNew := p.table.add(p.canonical(key), &p.probes[i], recordOf(rows, i))
		if isNew {
			p.remember(key)
		}
	}
}

// remember notes a key for the comparisons with bounds and Bloom filters.
func (p *pass) remember(key []byte) {
	prefix := edit.KeyPrefix(key)
	if p.keys == 0 || bytes.Compare(prefix, p.lowest) < 0 {
		p.lowest = append(p.lowest[:0], prefix...)
	}
	if bytes.Compare(prefix, p.highest) > 0 {
		p.highest = append(p.highest[:0], prefix...)
	}
	p.keys++
	if len(key) > wantedBytesMax { // Each spelling would be a copy.
		p.wanted = nil
	}
	if p.wanted == nil {
		return
	}
	for _, spelling := range p.aliases.spellings(key) {
		p.wanted = append(p.wanted, spelling)
		p.wantedBytes += len(spelling)
	}
	if len(p.wanted) > wantedMax || p.wantedBytes > wantedBytesMax {
		p.wanted = nil
	}
}

// mayConcern is false if the bounds of a file rule out all changes. A truncated bound is still a bound.
func (p *pass) mayConcern(f *edit.File) bool {
	withinUpper := func(key []byte) bool {
		return len(f.UpperKey) == 0 || bytes.Compare(edit.KeyPrefix(key), f.UpperKey) <= 0
	}
	switch {
	case p.unbounded:
		return p.keys > 0
	case p.wanted != nil:
		i, _ := slices.BinarySearchFunc(p.wanted, f.LowerKey, bytes.Compare)
		return i < len(p.wanted) && withinUpper(p.wanted[i])
	case p.truncated != nil || len(p.aliases) > 0:
		return true
	}
	return bytes.Compare(p.highest, f.LowerKey) >= 0 && withinUpper(p.lowest)
}

// mark adds the superseded rows of a file to a set, and returns the first conflict.
func (p *pass) mark(ctx context.Context, cfg datafile.Config, f format.DataFile, superseded datafile.RowSet,
) (*Conflict, error) {
	var conflict *Conflict
	scan := datafile.KeyScan{Columns: p.columns, End: f.Rows, Wanted: p.wanted}
	err := datafile.ScanKeys(ctx, cfg, f, scan, func(rows *datafile.KeyRows) {
		p.probe(rows.Keys, false)
		for i := range rows.Keys {
			if p.probes[i].absent && p.truncated == nil {
				continue
			}
			own, other := p.changesOf(rows, i)
			if other != nil && conflict == nil {
				conflict = &Conflict{recordOf(rows, i), *other}
			}
			if own != nil && recordOf(rows, i).Offset < own.Offset || p.truncates(rows, i) {
				superseded.Add(rows.First + int64(i))
			}
		}
	})
	return conflict, err
}

// changesOf returns the latest change of a row's key in the row's partition, and one in another. Each may be nil.
func (p *pass) changesOf(rows *datafile.KeyRows, index int) (own, other *Record) {
	if rows.Keys[index] == nil {
		return nil, nil
	}
	key, at := p.canonical(rows.Keys[index]), &p.probes[index]
	for i, found := p.table.find(key, at.hash, at.index); found; i, found = p.table.find(key, at.hash, i+1) {
		if change := &p.table.slots[i].Record; change.Partition == recordOf(rows, index).Partition {
			own = change
		} else {
			other = change
		}
	}
	return own, other
}

func (p *pass) truncates(rows *datafile.KeyRows, index int) bool {
	if p.truncated == nil {
		return false
	}
	r := recordOf(rows, index)
	return r.Offset >= 0 && r.Offset < p.truncated[r.Partition]
}
