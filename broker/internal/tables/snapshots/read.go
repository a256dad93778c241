package snapshots

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strconv"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

// Larger files are refused. A manifest list is held in memory, whereas a manifest is read one block at a time.
const (
	listBytesMax         = 16 << 20
	manifestReadBytesMax = 256 << 20
)

// Entry is an entry of a manifest, with the values that it inherits from the manifest list.
type Entry struct {
	// File has its partition values and bounds in the types that the columns have now.
	File               format.DataFile
	Status             iceberg.ManifestEntryStatus
	SnapshotID         int64
	SequenceNumber     int64
	FileSequenceNumber *int64
	Content            iceberg.ManifestEntryContent

	// foreign is set for another program's file. It has the fields that Flotilla only copies.
	foreign iceberg.DataFile
}

// Target returns the URI of the one data file that a position delete file concerns, or "" if there may be several.
func (e *Entry) Target() string {
	if e.foreign != nil && e.foreign.ReferencedDataFile() != nil {
		return *e.foreign.ReferencedDataFile()
	}
	lower, upper := e.File.LowerBounds[format.DeletePathID], e.File.UpperBounds[format.DeletePathID]
	if !bytes.Equal(lower, upper) {
		return ""
	}
	return string(lower)
}

// Manifests reads the manifest list of a snapshot. A nil snapshot has no manifests.
func Manifests(ctx context.Context, fs format.Files, s *format.Snapshot) ([]iceberg.ManifestFile, error) {
	if s == nil {
		return nil, nil
	}
	list, err := readList(ctx, fs, s)
	if err != nil {
		return nil, fmt.Errorf("read the manifest list %s: %w", s.ManifestList, err)
	}
	return list, nil
}

func readList(ctx context.Context, fs format.Files, s *format.Snapshot) ([]iceberg.ManifestFile, error) {
	body, err := open(ctx, fs, s.ManifestList, listBytesMax)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	content := newContainer(body, listLimits)
	defer content.close()
	list, err := recovering(func() ([]iceberg.ManifestFile, error) { return iceberg.ReadManifestList(content) })
	if err != nil {
		return nil, err
	}
	// Avro has no end marker, so a file that is cut between two blocks looks complete. The summaries of other programs
	// are not reliable enough for this check.
	for total, kind := range map[string]string{totalDataFiles: "data", totalDeleteFiles: "delete"} {
		want, err := strconv.ParseInt(s.Summary[total], 10, 64)
		got, known := count(list)[total]
		if err == nil && known && got != want && format.IsOwn(s.ManifestList) {
			return nil, fmt.Errorf("it has %d %s files, and its snapshot has %d", got, kind, want)
		}
	}
	return list, nil
}

// HasLiveFiles reports whether a manifest has, or may have, an entry that is not deleted.
func HasLiveFiles(manifest iceberg.ManifestFile) bool {
	return manifest.HasAddedFiles() || manifest.HasExistingFiles()
}

// DataFiles yields the live data files of the current snapshot. It ends after an error.
func DataFiles(ctx context.Context, fs format.Files, m *format.Metadata) iter.Seq2[format.DataFile, error] {
	return func(yield func(format.DataFile, error) bool) {
		list, err := Manifests(ctx, fs, m.Current())
		if err != nil {
			yield(format.DataFile{}, err)
			return
		}
		for _, manifest := range list {
			if manifest.ManifestContent() != iceberg.ManifestContentData || !HasLiveFiles(manifest) {
				continue
			}
			for e, err := range Entries(ctx, fs, m, manifest) {
				if err == nil && e.Status == iceberg.EntryStatusDELETED {
					continue
				}
				if !yield(e.File, err) || err != nil {
					return
				}
			}
		}
	}
}

// Entries yields all entries of a manifest, also deleted ones. It ends after an error.
func Entries(ctx context.Context, fs format.Files, m *format.Metadata, manifest iceberg.ManifestFile,
) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		l, err := newLayout(m, int(manifest.PartitionSpecID()))
		if err != nil {
			yield(Entry{}, fmt.Errorf("read the manifest %s: %w", manifest.FilePath(), err))
			return
		}
		err = scan(ctx, fs, manifest, iceberg.NewManifestReader, func(e iceberg.ManifestEntry) error {
			file, err := recovering(func() (format.DataFile, error) { return l.decode(e.DataFile()) })
			if err != nil {
				return err
			}
			entry := Entry{File: file, Status: e.Status(), SnapshotID: e.SnapshotID(), SequenceNumber: e.SequenceNum(),
				FileSequenceNumber: e.FileSequenceNum(), Content: e.DataFile().ContentType()}
			if !format.IsOwn(file.URI) {
				entry.foreign = e.DataFile()
			}
			if !yield(entry, nil) {
				return errStopped
			}
			return nil
		})
		if err != nil && !errors.Is(err, errStopped) {
			yield(Entry{}, err)
		}
	}
}

// EachLiveFile calls visit for the data files or delete files of a manifest that are not deleted. It skips the
// statistics of columns, so it is faster than Entries.
func EachLiveFile(ctx context.Context, fs format.Files, manifest iceberg.ManifestFile, visit func(iceberg.DataFile),
) error {
	withoutStatistics := func(manifest iceberg.ManifestFile, r io.Reader) (*iceberg.ManifestReader, error) {
		return iceberg.NewManifestReaderWithProjection(manifest, r, iceberg.ManifestEntryProjection{})
	}
	return scan(ctx, fs, manifest, withoutStatistics, func(e iceberg.ManifestEntry) error {
		if e.Status() != iceberg.EntryStatusDELETED {
			visit(e.DataFile())
		}
		return nil
	})
}

var errStopped = errors.New("the caller has stopped reading")

// scan calls visit for each entry. It fails if the manifest has fewer live entries than the manifest list says.
func scan(ctx context.Context, fs format.Files, manifest iceberg.ManifestFile,
	newReader func(iceberg.ManifestFile, io.Reader) (*iceberg.ManifestReader, error),
	visit func(iceberg.ManifestEntry) error,
) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("read the manifest %s: %w", manifest.FilePath(), err)
		}
	}()
	body, err := open(ctx, fs, manifest.FilePath(), manifestReadBytesMax)
	if err != nil {
		return err
	}
	defer body.Close()
	content := newContainer(body, manifestLimits)
	defer content.close()
	r, err := recovering(func() (*iceberg.ManifestReader, error) { return newReader(manifest, content) })
	if err != nil {
		return err
	}
	defer r.Close()
	var live int64
	for {
		e, err := recovering(r.ReadEntry)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		if e.Status() != iceberg.EntryStatusDELETED {
			live++
		}
		if err := visit(e); err != nil {
			return err
		}
	}
	if want := LiveFiles(manifest); live < want {
		return fmt.Errorf("it ends after %d of %d files", live, want)
	}
	return nil
}

// LiveFiles is the number of a manifest's entries that are not deleted. It is negative if the manifest list lacks it.
func LiveFiles(manifest iceberg.ManifestFile) int64 {
	if manifest.AddedDataFiles() < 0 || manifest.ExistingDataFiles() < 0 {
		return -1
	}
	return int64(manifest.AddedDataFiles()) + int64(manifest.ExistingDataFiles())
}

// recovering turns a panic into an error. iceberg-go panics on an Avro file that lacks the fields of a manifest.
func recovering[T any](f func() (T, error)) (_ T, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the content is malformed: %v", p)
		}
	}()
	return f()
}

// limitedBody fails where io.LimitReader would report the end of the file.
type limitedBody struct {
	io.ReadCloser
	ctx         context.Context
	read, limit int64
}

func open(ctx context.Context, fs format.Files, uri string, limit int64) (io.ReadCloser, error) {
	body, err := fs.Open(ctx, uri, 0, -1)
	if err != nil {
		return nil, err
	}
	return &limitedBody{ReadCloser: body, ctx: ctx, limit: limit}, nil
}

func (b *limitedBody) Read(p []byte) (int, error) {
	if err := b.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := b.ReadCloser.Read(p)
	b.read += int64(n)
	if b.read > b.limit {
		return 0, fmt.Errorf("the file is larger than %d MiB", b.limit>>20)
	}
	if err != nil && err != io.EOF && errors.Is(err, io.EOF) {
		// The decoder would take a broken connection that wraps io.EOF for the end of the file.
		return n, fmt.Errorf("%w: %v", io.ErrUnexpectedEOF, err)
	}
	return n, err
}
