package maintain

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/broker/internal/tables/edit"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/snapshots"
)

// A data file is rewritten once one in foldActive of its rows is deleted, so that each deleted row causes at most one
// row to be written. If it has had no delete for quietAfter, one in foldQuiet is enough, and any in a cheap file.
const foldActive, foldQuiet = 2, 20

// A file counts with at least its size divided by readFactor, however few rows it has left, since all of it is read.
const readFactor = 4

var errEqualityDeletes = errors.New("no data file is rewritten while the table has another program's equality deletes")

// Fold is Compact for a table in which Flotilla deletes rows. It leaves those out of the files that it merges, also
// rewrites the files that have many of them, and removes the delete files that have lost their data files.
func Fold(ctx context.Context, cfg Config, m *format.Metadata) (*format.Snapshot, error) {
	e, err := edit.Open(ctx, edit.Config{Files: cfg.Files, Pace: cfg.Pace, Charge: cfg.Charge}, m)
	if errors.Is(err, edit.ErrTooManyFiles) { // Commits would end if nothing merged the new manifests.
		return Compact(ctx, cfg, m)
	}
	if err != nil {
		return nil, err
	}
	f := folding{compaction: compaction{cfg: cfg, m: m}, editor: e, files: map[string]*edit.File{}}
	e.RemoveDangling()
	if e.HasEqualityDeletes() {
		f.skip(errEqualityDeletes)
	} else if err := f.mergeBatches(ctx, f.choose(), &f); err != nil {
		return nil, err
	}
	for _, manifest := range manifestsToMerge(ownManifests(e.Manifests())) {
		e.MergeManifest(manifest)
	}
	if !e.Rewrites() {
		return nil, f.skipped
	}
	s, err := e.Finish(ctx, "replace", time.UnixMilli(m.NextTimestampMs(cfg.Now())))
	if err != nil {
		return nil, err
	}
	return &s, nil
}

// MostlyDeleted reports whether a snapshot's totals show that Fold has files to rewrite.
func MostlyDeleted(s *format.Snapshot) bool {
	// Another program may leave the totals out, and they are then 0.
	rows, _ := strconv.ParseInt(s.Summary["total-records"], 10, 64)
	deleted, _ := strconv.ParseInt(s.Summary["total-position-deletes"], 10, 64)
	return deleted > 0 && deleted*foldActive >= rows
}

// NearLimits reports whether a snapshot of Fold has replaced so much that its limits may have left other files out.
func NearLimits(s *format.Snapshot) bool {
	files, _ := strconv.ParseInt(s.Summary["deleted-data-files"], 10, 64)
	bytes, _ := strconv.ParseInt(s.Summary["removed-files-size"], 10, 64)
	return files >= mergeFilesMax/2 || bytes >= mergeBytesMax/2
}

type folding struct {
	compaction
	editor *edit.Editor
	// files has the candidates by URI.
	files map[string]*edit.File
}

// choose returns the merges of small files, and then the rewrites of the other files with many deleted rows.
func (f *folding) choose() []batch {
	target, recent := targetBytes(f.cfg), recentSnapshots(f.cfg, f.m)
	small, due := map[partition][]candidate{}, map[partition][]candidate{}
	for _, file := range f.editor.Files() {
		spec, _ := f.m.SpecByID(file.SpecID)
		if !format.IsOwn(file.URI) || file.Rows == 0 || !snapshots.HasColumns(f.m.Schema(), spec) {
			continue
		}
		f.files[file.URI] = file
		p := partitionOf(file.DataFile)
		c, isDue := f.assess(file, recent)
		if file.Bytes < target/4 { // Deletes cause the rewrite of a larger file soon enough.
			small[p] = append(small[p], c)
		}
		if isDue {
			due[p] = append(due[p], c)
		}
	}
	batches, taken := chooseBatches(small, target), map[string]bool{}
	for _, b := range batches {
		for _, c := range b.files {
			taken[c.uri] = true
		}
	}
	for p, files := range due {
		files = slices.DeleteFunc(files, func(c candidate) bool { return taken[c.uri] })
		for _, run := range split(files, target) {
			batches = append(batches, batch{p, run})
		}
	}
	return batches
}

// assess returns a candidate with the size of a file's live rows, and whether its deletes alone justify a rewrite.
func (f *folding) assess(file *edit.File, recent map[int64]bool) (_ candidate, due bool) {
	deleted, quiet := int64(0), true
	for _, d := range f.editor.DeleteFiles(file) {
		deleted = min(deleted+d.Rows, file.Rows)
		quiet = quiet && !recent[d.SnapshotID]
	}
	due = deleted*foldActive >= file.Rows
	if quiet && deleted > 0 {
		due = deleted*foldQuiet >= file.Rows || file.Bytes <= cheapBytes
	}
	live := file.Rows - deleted
	return candidate{uri: file.URI, rows: live, bytes: max(file.Bytes*live/file.Rows, file.Bytes/readFactor),
		sequenceNumber: file.SequenceNumber, recent: recent[file.SnapshotID]}, due
}

func (f *folding) merge(ctx context.Context, b batch) ([]format.DataFile, error) {
	var inputs []format.DataFile
	deleteFiles := 0
	for _, c := range b.files {
		inputs = append(inputs, f.files[c.uri].DataFile)
		deleteFiles += len(f.editor.DeleteFiles(f.files[c.uri]))
	}
	outputs, err := datafile.MergeWithout(ctx, f.fileConfig(b), inputs, func(i int) (datafile.RowSet, error) {
		return f.editor.Deleted(ctx, f.files[inputs[i].URI])
	})
	if err == nil && deleteFiles == 0 {
		err = checkFewer(inputs, outputs)
	}
	return outputs, err
}

func (f *folding) replace(_ context.Context, b batch, outputs []format.DataFile) error {
	for _, c := range b.files {
		f.editor.Remove(f.files[c.uri])
	}
	for _, out := range outputs {
		f.editor.Add(out)
	}
	return nil
}
