package maintain

import (
	"context"
	"errors"
	"fmt"
	"path"
	"time"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/base/bloom"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/snapshots"
)

const filterBytesPerFile = 20

// RemoveOrphans deletes the files that Flotilla has written for t, that t does not refer to, and that are older than
// age. It deletes nothing unless the table allows garbage collection and it can read the manifests of all snapshots.
//
// t must have been loaded after the time that cfg.Now returns, and age must exceed the time from the upload of a file
// to its commit.
func RemoveOrphans(ctx context.Context, cfg Config, t *format.Table, age time.Duration) (deleted int, _ error) {
	if !t.Metadata.GCEnabled() {
		return 0, nil
	}
	cutoff := cfg.Now().Add(-age)
	direct, tag := namesInMetadata(t), format.TagOf(t.Metadata.UUID)
	isCandidate := func(f format.FileInfo) bool {
		old := !f.Modified.IsZero() && f.Modified.Before(cutoff)
		return old && tag.Marks(f.URI) && !direct[nameOf(f.URI)]
	}
	var files, candidates int64
	for f, err := range cfg.Files.List(ctx) {
		if err != nil {
			return 0, fmt.Errorf("list the files of %s: %w", cfg.Files.Location(), err)
		}
		files++
		if isCandidate(f) {
			candidates++
		}
	}
	if candidates == 0 {
		return 0, nil
	}
	used := bloom.New(files * filterBytesPerFile)
	if err := addNamesInSnapshots(ctx, cfg, t.Metadata, used); err != nil {
		return 0, fmt.Errorf("no orphans are removed while a snapshot is unreadable: %w", err)
	}
	return deleteEach(ctx, cfg, func(f format.FileInfo) bool { return isCandidate(f) && !used.MayHave(nameOf(f.URI)) })
}

// nameOf returns the part of a URI that is compared. Programs spell one location in several ways, such as s3:// and
// s3a://, or file:/ and file:///. The last element is the same in all, and Flotilla's are unique.
func nameOf(uri string) string { return path.Base(uri) }

func namesInMetadata(t *format.Table) map[string]bool {
	names := map[string]bool{nameOf(t.MetadataLocation): true}
	for _, e := range t.Metadata.MetadataLog {
		names[nameOf(e.File)] = true
	}
	for _, s := range t.Metadata.Snapshots {
		names[nameOf(s.ManifestList)] = true
	}
	return names
}

func addNamesInSnapshots(ctx context.Context, cfg Config, m *format.Metadata, used *bloom.Filter) error {
	// This set is exact, because skipping a manifest by mistake would delete its files.
	read := map[string]bool{}
	for i := range m.Snapshots {
		list, err := snapshots.Manifests(ctx, cfg.Files, &m.Snapshots[i])
		if err != nil {
			return err
		}
		for _, manifest := range list {
			if read[manifest.FilePath()] {
				continue
			}
			read[manifest.FilePath()] = true
			used.Add(nameOf(manifest.FilePath()))
			err := snapshots.EachLiveFile(ctx, cfg.Files, manifest, func(f iceberg.DataFile) {
				used.Add(nameOf(f.FilePath()))
			})
			if err != nil {
				return err
			}
			if err := cfg.pace(ctx); err != nil {
				return err
			}
		}
		if err := cfg.pace(ctx); err != nil {
			return err
		}
	}
	return nil
}

// PurgeOwn deletes the files that Flotilla has written for a dropped table whose location may have other tables' files.
func PurgeOwn(ctx context.Context, files format.Files, tableUUID string) error {
	tag := format.TagOf(tableUUID)
	_, err := deleteEach(ctx, Config{Files: files}, func(f format.FileInfo) bool { return tag.Marks(f.URI) })
	return err
}

// Purge deletes all files of a dropped table that has had its location to itself, also those of other programs.
func Purge(ctx context.Context, files format.Files) error {
	_, err := deleteEach(ctx, Config{Files: files}, func(format.FileInfo) bool { return true })
	return err
}

func deleteEach(ctx context.Context, cfg Config, unused func(format.FileInfo) bool) (deleted int, _ error) {
	for f, err := range cfg.Files.List(ctx) {
		if err != nil {
			return deleted, fmt.Errorf("list the files of %s: %w", cfg.Files.Location(), err)
		}
		if !unused(f) {
			continue
		}
		if err := cfg.Files.Delete(ctx, f.URI); err != nil && !errors.Is(err, objectstore.ErrNotFound) {
			return deleted, fmt.Errorf("delete %s: %w", f.URI, err)
		}
		deleted++
		if err := cfg.pace(ctx); err != nil {
			return deleted, err
		}
	}
	return deleted, nil
}
