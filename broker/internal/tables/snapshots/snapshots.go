// Package snapshots reads and writes the manifests and manifest lists of Iceberg tables.
//
// A new snapshot is a child of the current one. It shares its parent's manifests, whichever program wrote them, so the
// cost of an append depends on the number of manifests and not on the number of files. This package commits nothing
// and deletes nothing: the files of a snapshot that is never committed are orphans, which package maintain removes.
package snapshots

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

const formatVersion = 2

// Append writes a manifest and a manifest list, and returns a child of the table's current snapshot with these files
// added. files may be empty. It commits nothing.
func Append(ctx context.Context, fs format.Files, m *format.Metadata, files []format.DataFile, now time.Time,
) (format.Snapshot, error) {
	c, err := NewChild(ctx, fs, m)
	if err != nil {
		return format.Snapshot{}, err
	}
	for _, f := range files {
		if err := c.Add(ctx, f); err != nil {
			return format.Snapshot{}, err
		}
	}
	return c.Finish(ctx, "append", now)
}

// Child is a snapshot that is being written. It is unusable after an error, and needs no cleanup.
type Child struct {
	fs format.Files
	m  *format.Metadata
	id int64

	inherited []iceberg.ManifestFile
	replaced  map[string]bool
	open      map[stream]*manifestWriter
	written   []iceberg.ManifestFile

	added, removed tally
}

// stream identifies the entries that share manifests. New files are the ones that are merged next, so they are kept
// apart from old ones, which then need no rewrite. Manifests of deleted entries vanish with the next snapshot.
type stream struct {
	specID  int
	status  iceberg.ManifestEntryStatus
	content iceberg.ManifestContent
}

// NewChild begins a child of the table's current snapshot, with the same files.
func NewChild(ctx context.Context, fs format.Files, m *format.Metadata) (*Child, error) {
	if m.FormatVersion != formatVersion {
		return nil, fmt.Errorf("the table has format version %d, and Flotilla writes only version %d", m.FormatVersion,
			formatVersion)
	}
	list, err := Manifests(ctx, fs, m.Current())
	if err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(manifest iceberg.ManifestFile) bool { return !HasLiveFiles(manifest) })
	return &Child{
		fs: fs, m: m, id: 1 + rand.Int64N(math.MaxInt64), inherited: list,
		replaced: map[string]bool{}, open: map[stream]*manifestWriter{},
	}, nil
}

// Inherited returns the parent's manifests that have live files. The caller must not change the slice.
func (c *Child) Inherited() []iceberg.ManifestFile { return c.inherited }

// Add adds a data file.
func (c *Child) Add(ctx context.Context, f format.DataFile) error {
	c.added.add(iceberg.EntryContentData, f)
	return c.write(ctx, Entry{File: f, Status: iceberg.EntryStatusADDED})
}

// AddDeletes adds a position delete file. It also applies to the data files that this snapshot adds.
func (c *Child) AddDeletes(ctx context.Context, f format.DataFile) error {
	c.added.add(iceberg.EntryContentPosDeletes, f)
	return c.write(ctx, Entry{File: f, Status: iceberg.EntryStatusADDED, Content: iceberg.EntryContentPosDeletes})
}

// Rewrite replaces an inherited manifest of data files or delete files. Its files move to new manifests, with their
// snapshot IDs and sequence numbers. Those for which remove returns true are deleted from the table.
func (c *Child) Rewrite(ctx context.Context, manifest iceberg.ManifestFile, remove func(format.DataFile) bool) error {
	uri := manifest.FilePath()
	if c.replaced[uri] {
		return fmt.Errorf("the manifest %s has been rewritten already", uri)
	}
	c.replaced[uri] = true
	for e, err := range Entries(ctx, c.fs, c.m, manifest) {
		if err != nil {
			return err
		}
		if e.Status == iceberg.EntryStatusDELETED {
			continue
		}
		e.Status = iceberg.EntryStatusEXISTING
		if remove(e.File) {
			e.Status = iceberg.EntryStatusDELETED
			c.removed.add(e.Content, e.File)
		}
		if err := c.write(ctx, e); err != nil {
			return err
		}
	}
	return nil
}

func (c *Child) write(ctx context.Context, e Entry) error {
	s := stream{e.File.SpecID, e.Status, iceberg.ManifestContentData}
	if e.Content != iceberg.EntryContentData {
		s.content = iceberg.ManifestContentDeletes
	}
	if c.open[s] == nil {
		w, err := newManifestWriter(c.m, s.specID, s.content, c.id)
		if err != nil {
			return fmt.Errorf("%s: %w", e.File.URI, err)
		}
		c.open[s] = w
	}
	if err := c.open[s].write(e); err != nil {
		return fmt.Errorf("write the manifest entry of %s: %w", e.File.URI, err)
	}
	if c.open[s].full() {
		return c.upload(ctx, s)
	}
	return nil
}

func (c *Child) upload(ctx context.Context, s stream) error {
	manifest, err := c.open[s].upload(ctx, c.fs, format.TagOf(c.m.UUID))
	if err != nil {
		return err
	}
	delete(c.open, s)
	c.written = append(c.written, manifest)
	return nil
}

// Finish writes the remaining manifests and then the manifest list. The operation is "append" if rows are only added,
// "replace" if no row changes, and otherwise "overwrite". An overwrite that adds no data file is stored as "delete",
// and one that deletes nothing as "append".
func (c *Child) Finish(ctx context.Context, operation string, now time.Time) (format.Snapshot, error) {
	streams := slices.SortedFunc(maps.Keys(c.open), func(a, b stream) int {
		return cmp.Or(cmp.Compare(a.content, b.content), cmp.Compare(a.specID, b.specID),
			cmp.Compare(a.status, b.status))
	})
	for _, s := range streams {
		if err := c.upload(ctx, s); err != nil {
			return format.Snapshot{}, err
		}
	}
	list := slices.Clone(c.written)
	for _, manifest := range c.inherited {
		if !c.replaced[manifest.FilePath()] {
			list = append(list, manifest)
		}
	}
	schemaID := c.m.CurrentSchemaID
	s := format.Snapshot{
		ID:             c.id,
		SequenceNumber: c.m.LastSequenceNumber + 1,
		TimestampMs:    now.UnixMilli(),
		ManifestList:   format.TagOf(c.m.UUID).NewURI(c.fs.Location(), "metadata", ".avro"),
		Summary:        c.summary(ctx, operation, list),
		SchemaID:       &schemaID,
	}
	if parent := c.m.Current(); parent != nil {
		parentID := parent.ID
		s.ParentID = &parentID
		// Time travel needs ordered timestamps, and the parent may come from a broker whose clock is ahead.
		s.TimestampMs = max(s.TimestampMs, parent.TimestampMs)
	}
	var buf bytes.Buffer
	if err := iceberg.WriteManifestList(formatVersion, &buf, s.ID, s.ParentID, &s.SequenceNumber, 0, list); err != nil {
		return format.Snapshot{}, fmt.Errorf("encode a manifest list: %w", err)
	}
	if err := checkList(buf.Bytes()); err != nil {
		return format.Snapshot{}, fmt.Errorf("the list of the table's %d manifests is too large; merge them: %w",
			len(list), err)
	}
	if err := c.fs.Create(ctx, s.ManifestList, buf.Bytes()); err != nil {
		return format.Snapshot{}, fmt.Errorf("write the manifest list %s: %w", s.ManifestList, err)
	}
	return s, nil
}
