package edit

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/snapshots"
)

// partition is what the files with one spec and the same partition values have in common.
type partition struct {
	values map[int][]byte
	// deletes are the delete files of other programs that may concern several data files.
	deletes []*File
}

// partitionKey is a hash of a spec and partition values, which may be long.
type partitionKey [sha256.Size]byte

func (e *Editor) read(ctx context.Context, m *format.Metadata, manifest iceberg.ManifestFile) error {
	e.memory += manifestMemory(manifest)
	for entry, err := range snapshots.Entries(ctx, e.cfg.Files, m, manifest) {
		if err != nil {
			return err
		}
		if entry.Status == iceberg.EntryStatusDELETED {
			continue
		}
		e.count++
		if e.count > FilesMax {
			return fmt.Errorf("%w: the limit is %d", ErrTooManyFiles, FilesMax)
		}
		if rows := entry.File.Rows; rows < 0 || rows > datafile.RowsMax {
			return fmt.Errorf("%s has %d rows, and the limit is %d", entry.File.URI, rows, datafile.RowsMax)
		}
		e.inherit(&entry, manifest.FilePath())
		if e.memory > memoryBytesMax {
			return fmt.Errorf("%w: their list takes more than %d MiB of memory", ErrTooManyFiles, memoryBytesMax>>20)
		}
		if err := e.cfg.Pace(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (e *Editor) inherit(entry *snapshots.Entry, manifest string) {
	f := e.describe(entry.File)
	f.SnapshotID, f.SequenceNumber, f.manifest = entry.SnapshotID, entry.SequenceNumber, manifest
	// Maps are printed in the order of their keys.
	key := partitionKey(sha256.Sum256(fmt.Appendf(nil, "%d %x", f.SpecID, f.Partition)))
	if e.partitions[key] == nil {
		e.partitions[key] = &partition{values: f.Partition}
		e.memory += partitionMemory(f.Partition)
	}
	f.partition = e.partitions[key]
	// The strings of an entry share their memory with others of the manifest.
	f.DataFile = format.DataFile{URI: strings.Clone(f.URI), Rows: f.Rows, Bytes: f.Bytes, SpecID: f.SpecID,
		Partition: f.partition.values}
	target := strings.Clone(entry.Target())
	e.memory += int64(fileBytes + len(f.URI) + len(target) + len(f.LowerKey) + len(f.UpperKey))
	switch {
	case entry.Content == iceberg.EntryContentData:
		e.data = append(e.data, f)
	case entry.Content == iceberg.EntryContentEqDeletes:
		e.equality = true
	case target != "":
		e.deletes[target] = append(e.deletes[target], f)
	default:
		f.partition.deletes = append(f.partition.deletes, f)
	}
}

func (e *Editor) describe(d format.DataFile) *File {
	f := &File{DataFile: d, LowerKey: bytes.Clone(KeyPrefix(d.LowerBounds[e.columns.Key])),
		UpperKey: bytes.Clone(KeyPrefix(d.UpperBounds[e.columns.Key])), ErrorRows: -1}
	if nulls, ok := d.NullCounts[e.columns.Error]; ok {
		f.ErrorRows = d.Rows - nulls
	}
	return f
}
