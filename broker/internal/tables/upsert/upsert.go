// Package upsert finds the rows that the records of a commit supersede.
//
// # The problem
//
// A position delete names a file and a row in it. The log cannot say where a key's row is: the earlier record may have
// been compacted, expired or aborted, and other programs move rows between files in any order. An index from keys to
// positions would grow with the table, and be wrong after each such rewrite. So the only source is the table itself,
// whose rows have their key, partition and offset.
//
// # The steps
//
// The changes of a commit are the rows of its new data files, and the records in its removal files. A Search joins them
// with the table:
//
//  1. It reads the keys of as many changes as its memory allows into a hash table (keytable.go). That is one pass.
//  2. It reads the keys of each data file, including the new ones, and marks the superseded rows. It skips files by
//     their bounds, and in a small pass row groups by their Bloom filters (pass.go).
//  3. After the last pass, it deletes the marked rows that the snapshot still has.
//
// # Invariants
//
//  1. A change supersedes exactly the rows with its key, its partition and a lower offset. That depends on no order of
//     files, rows or passes, and on no timestamp.
//  2. Records of different partitions have no order. Neither supersedes the other, and the Search reports a Conflict.
//  3. The marks of a file depend only on the file and the changes, and neither is ever modified. So they stay valid
//     when a commit fails, and the next attempt reads only the files that another program has added meanwhile.
//  4. Rows are deleted only once all data files of the very snapshot that the commit requires have had all passes.
package upsert

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/broker/internal/tables/edit"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

// Comparison says when two keys are the same.
type Comparison int

// The comparisons.
const (
	// ByBytes compares flotilla.key, with the Aliases.
	ByBytes Comparison = iota
	// ByID compares flotilla.key_id. The files must have the bounds of that column: see edit.Config.KeyIDs.
	ByID
	// ByEither takes each pass once for each of the two columns.
	ByEither
)

// Changes are what one commit applies.
type Changes struct {
	Files, Removals []format.DataFile
	// Truncated has, for some partitions, the offset below which all rows are deleted.
	Truncated map[int32]int64
	// EarlierRemovals are removal files of earlier commits. They only reveal conflicts, and may no longer exist.
	EarlierRemovals []format.DataFile
	Aliases         Aliases
	Comparison      Comparison
}

// Record identifies a record. It is a stored format, in the table's progress.
type Record struct {
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
}

// Conflict has two records with one key in different partitions.
type Conflict [2]Record

// Search finds the rows that some changes supersede. It can go on after any error. It is not safe for concurrent use.
type Search struct {
	changes Changes
	columns datafile.RecordColumns
	// There are total changes, and each pass has perPass of them.
	total, perPass int64
	passes         int

	files    map[string]searched
	conflict *Conflict
}

// searchedBytes is the memory of an entry in Search.files, besides its URI and its rows.
const searchedBytes = 160

// searched is what is known of one file.
type searched struct {
	passes     int
	superseded datafile.PackedRows
	missing    bool
}

// NewSearch returns a search whose hash table takes at most half of memoryBytes, and exists only during Run.
func NewSearch(changes Changes, columns datafile.RecordColumns, memoryBytes int64) *Search {
	s := &Search{changes: changes, columns: columns, files: map[string]searched{}}
	for _, f := range slices.Concat(changes.Files, changes.Removals) {
		s.total += f.Rows
	}
	s.perPass = max(min(s.total, keysWithin(memoryBytes/2)), 1)
	s.passes = int(max((s.total+s.perPass-1)/s.perPass, 1))
	if changes.Comparison == ByEither {
		s.passes *= 2
	}
	return s
}

// Run searches the data files of a snapshot, which must include Changes.Files. It reports whether all have had all
// passes. Once it has searched for longer than limit, it returns after the current file. It uses only Files and Pace of
// cfg.
func (s *Search) Run(ctx context.Context, cfg datafile.Config, files []*edit.File, limit time.Duration) (bool, error) {
	data := len(files)
	files = slices.Clip(files)
	for _, f := range s.changes.EarlierRemovals {
		files = append(files, &edit.File{DataFile: f})
	}
	s.keepOnly(files)
	var p pass
	var spent time.Duration
	for number := range s.passes {
		loaded := false
		for i, f := range files {
			if s.files[f.URI].passes > number {
				continue
			}
			if spent > limit {
				return false, nil
			}
			if !loaded {
				if err := p.load(ctx, cfg, s, number); err != nil {
					return false, err
				}
				loaded = true
			}
			began := time.Now()
			err := s.search(ctx, cfg, &p, f)
			if i >= data && errors.Is(err, objectstore.ErrNotFound) {
				s.files[f.URI] = searched{passes: s.passes, missing: true}
			} else if err != nil {
				return false, err
			}
			spent += time.Since(began)
		}
	}
	return true, nil
}

// keepOnly forgets the files that another program has removed since the last attempt. It makes a new map, because a map
// never shrinks.
func (s *Search) keepOnly(files []*edit.File) {
	kept := map[string]searched{}
	for _, f := range files {
		if state, ok := s.files[f.URI]; ok {
			kept[f.URI] = state
		}
	}
	s.files = kept
}

// MemoryBytes estimates what the search holds between two calls of Run.
func (s *Search) MemoryBytes() (size int64) {
	for uri, state := range s.files {
		size += searchedBytes + int64(len(uri)) + state.superseded.MemoryBytes()
	}
	return size
}

// search gives a file its next pass. After an error it has changed nothing.
func (s *Search) search(ctx context.Context, cfg datafile.Config, p *pass, f *edit.File) error {
	state := s.files[f.URI]
	if p.mayConcern(f) {
		rows := state.superseded.Unpack(f.Rows)
		conflict, err := p.mark(ctx, cfg, f.DataFile, rows)
		if err != nil {
			return err
		}
		state.superseded = rows.Pack()
		if s.conflict == nil {
			s.conflict = conflict
		}
	}
	state.passes++
	s.files[f.URI] = state
	return nil
}

// Delete deletes the superseded rows of a file that Run has finished, and returns their number.
func (s *Search) Delete(ctx context.Context, e *edit.Editor, f *edit.File) (int64, error) {
	state := s.files[f.URI]
	if state.passes != s.passes {
		return 0, fmt.Errorf("%s has had %d of %d passes", f.URI, state.passes, s.passes)
	}
	if state.superseded.Empty() {
		return 0, nil
	}
	return e.Delete(ctx, f, state.superseded.Unpack(f.Rows))
}

// Conflict returns the first conflict that Run has found, or nil.
func (s *Search) Conflict() *Conflict { return s.conflict }

// EarlierRemovals returns those of Changes.EarlierRemovals that still exist.
func (s *Search) EarlierRemovals() []format.DataFile {
	missing := func(f format.DataFile) bool { return s.files[f.URI].missing }
	return slices.DeleteFunc(slices.Clone(s.changes.EarlierRemovals), missing)
}
