// Package edit deletes rows and replaces data files, in a child of a table's current snapshot.
//
// An Editor knows the live files of that snapshot, whichever program has written them, and which position deletes apply
// to each. Positions mean nothing in another snapshot, so the commit of its result must require the one that it read.
//
// Each delete file that an Editor writes concerns one data file. So a query reads only the deletes of the files that it
// reads, another program's rewrite conflicts only with the deletes of its own inputs, and a data file's deletes can be
// removed with it. Older brokers would take delete files for data, so the table's progress must make those stop.
package edit

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/snapshots"
)

// FilesMax limits the data files and delete files of a snapshot.
const FilesMax = 200_000

// ErrTooManyFiles means that the table's files must be merged first.
var ErrTooManyFiles = errors.New("the table has too many files")

// Config has what an Editor needs.
type Config struct {
	Files format.Files
	// Pace, if it is not nil, is called after each piece of work, and may block.
	Pace func(context.Context) error
	// Charge, if it is not nil, is given the MemoryBytes of the new Editor.
	Charge func(bytes int64)
	// KeyIDs gives each File the bounds of flotilla.key_id in place of those of flotilla.key.
	KeyIDs bool
}

// File is a data file or a delete file.
type File struct {
	// DataFile has statistics only if the Editor has added the file.
	format.DataFile
	// SnapshotID and SequenceNumber are 0 if the Editor has added the file.
	SnapshotID, SequenceNumber int64
	// LowerKey and UpperKey bound the KeyPrefix of flotilla.key. Each is empty if it is unknown.
	LowerKey, UpperKey []byte
	// ErrorRows includes deleted ones. It is negative if it is unknown.
	ErrorRows int64

	manifest string
	removed  bool
	// partition is nil if the Editor has added the file.
	partition *partition
}

// Editor builds one snapshot. It is not safe for concurrent use, and needs no cleanup.
type Editor struct {
	cfg     datafile.Config
	columns datafile.RecordColumns
	child   *snapshots.Child

	data []*File
	// deletes has the delete files that concern one data file, by its URI.
	deletes    map[string][]*File
	partitions map[partitionKey]*partition
	equality   bool
	count      int
	memory     int64

	// removed has the URIs of the parent's files that the child lacks, and rewrite those of manifests.
	removed, rewrite map[string]bool
}

// Open reads all manifests of the table's current snapshot.
func Open(ctx context.Context, cfg Config, m *format.Metadata) (*Editor, error) {
	columns, err := datafile.FindRecordColumns(m.Schema())
	if err != nil {
		return nil, err
	}
	if cfg.KeyIDs {
		columns.Key = columns.KeyID
	}
	child, err := snapshots.NewChild(ctx, cfg.Files, m)
	if err != nil {
		return nil, err
	}
	var listed int64
	for _, manifest := range child.Inherited() {
		listed += max(snapshots.LiveFiles(manifest), 0)
	}
	if listed > FilesMax {
		return nil, fmt.Errorf("%w: it has %d, and the limit is %d", ErrTooManyFiles, listed, FilesMax)
	}
	if cfg.Pace == nil {
		cfg.Pace = context.Context.Err
	}
	e := &Editor{cfg: datafile.Config{Files: cfg.Files, TableUUID: m.UUID, Pace: cfg.Pace}, columns: columns,
		child: child, deletes: map[string][]*File{}, partitions: map[partitionKey]*partition{},
		removed: map[string]bool{}, rewrite: map[string]bool{}}
	for _, manifest := range child.Inherited() {
		if err := e.read(ctx, m, manifest); err != nil {
			return nil, err
		}
	}
	if cfg.Charge != nil {
		cfg.Charge(e.MemoryBytes())
	}
	return e, nil
}

// Files returns the data files of the parent, and then those that were added. The caller must not change the slice.
func (e *Editor) Files() []*File { return e.data }

// FileCount is the number of the parent's data files and delete files.
func (e *Editor) FileCount() int { return e.count }

// Manifests returns those of the parent. The caller must not change the slice.
func (e *Editor) Manifests() []iceberg.ManifestFile { return e.child.Inherited() }

// HasEqualityDeletes reports whether another program has deleted rows by their values. The Editor does not know those
// rows, so a rewritten data file would bring them back.
func (e *Editor) HasEqualityDeletes() bool { return e.equality }

// Add adds a data file.
func (e *Editor) Add(f format.DataFile) { e.data = append(e.data, e.describe(f)) }

// Remove removes a data file, and the delete files that concern no other.
func (e *Editor) Remove(f *File) {
	e.remove(f)
	e.removeDeletes(f.URI)
}

func (e *Editor) remove(f *File) {
	f.removed = true
	if f.manifest != "" {
		e.removed[f.URI] = true
		e.rewrite[f.manifest] = true
	}
}

// MergeManifest moves the entries of a manifest to new ones, together with those of all others that are rewritten.
func (e *Editor) MergeManifest(manifest iceberg.ManifestFile) { e.rewrite[manifest.FilePath()] = true }

// Rewrites reports whether the child will lack a manifest of its parent.
func (e *Editor) Rewrites() bool { return len(e.rewrite) > 0 }

// Finish writes the snapshot, and commits nothing. See snapshots.Child.Finish for the operation.
func (e *Editor) Finish(ctx context.Context, operation string, now time.Time) (format.Snapshot, error) {
	for _, f := range e.data {
		if err := e.writeEntries(ctx, f); err != nil {
			return format.Snapshot{}, err
		}
	}
	found := 0
	remove := func(f format.DataFile) bool {
		if e.removed[f.URI] {
			found++
		}
		return e.removed[f.URI]
	}
	for _, manifest := range e.Manifests() {
		if !e.rewrite[manifest.FilePath()] {
			continue
		}
		if err := e.child.Rewrite(ctx, manifest, remove); err != nil {
			return format.Snapshot{}, err
		}
		if err := e.cfg.Pace(ctx); err != nil {
			return format.Snapshot{}, err
		}
	}
	if found != len(e.removed) {
		return format.Snapshot{}, fmt.Errorf("%d files were removed, and the manifests list them %d times",
			len(e.removed), found)
	}
	return e.child.Finish(ctx, operation, now)
}

// writeEntries adds a data file and its delete files to the child, as far as they are new.
func (e *Editor) writeEntries(ctx context.Context, f *File) error {
	if f.manifest == "" && !f.removed {
		if err := e.child.Add(ctx, f.DataFile); err != nil {
			return err
		}
	}
	for _, d := range e.deletes[f.URI] {
		if d.manifest != "" {
			continue
		}
		if err := e.child.AddDeletes(ctx, d.DataFile); err != nil {
			return err
		}
	}
	return nil
}
