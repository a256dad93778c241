package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

// tombstone takes the name of a manifest that must never be written.
const tombstone = "abandoned\n"

// manifestPageBytes is how much of a manifest one request reads.
const manifestPageBytes = 256 << 10

// entry is a manifest or a tombstone in a listing.
type entry struct {
	objectstore.Info
	id, clusterID string
	time          time.Time
}

// eachObject visits the objects with a prefix. After a temporary error of the store it begins again, so it may visit an
// object more than once. An error of visit ends it.
func eachObject(ctx context.Context, store objectstore.Store, prefix string, visit func(objectstore.Info) error) error {
	var stopped error
	err := retry(ctx, func() error {
		for info, err := range store.List(ctx, prefix) {
			if err != nil {
				return fmt.Errorf("listing %s: %w", prefix, err)
			}
			stopped = visit(info)
			if stopped != nil {
				break
			}
		}
		return nil
	})
	return cmp.Or(stopped, err)
}

// listEntries returns the entries of one cluster, or of all, oldest first.
func listEntries(ctx context.Context, store objectstore.Store, clusterID string) ([]entry, error) {
	byName := map[string]entry{}
	err := eachObject(ctx, store, manifestPrefix, func(o objectstore.Info) error {
		if m := manifestPattern.FindStringSubmatch(o.Name); m != nil && (clusterID == "" || m[3] == clusterID) {
			at, _ := time.Parse(idTime, m[2])
			byName[o.Name] = entry{Info: o, id: m[1], clusterID: m[3], time: at}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b entry) int { return cmp.Compare(a.Name, b.Name) }), nil
}

// read returns up to limit bytes of a manifest from an offset on. The error wraps ErrNoBackup if it is deleted or a
// tombstone.
func (e entry) read(ctx context.Context, store objectstore.Store, offset, limit int64) (data []byte, err error) {
	err = stream(ctx, store, e.Name, offset, min(e.Size-offset, limit), func(r io.Reader) (err error) {
		data, err = io.ReadAll(r)
		return err
	})
	if errors.Is(err, objectstore.ErrNotFound) || err == nil && offset == 0 && string(data) == tombstone {
		return nil, fmt.Errorf("%w: %s", ErrNoBackup, e.id)
	}
	return data, err
}

// pageReader reads a manifest with one request for each page. A scan may take hours while it verifies objects, which
// no single response would last.
type pageReader struct {
	ctx   context.Context
	store objectstore.Store
	entry entry
	page  []byte // the unread part
	next  int64  // the offset after page
}

func (r *pageReader) Read(p []byte) (n int, err error) {
	if len(r.page) == 0 {
		if r.next >= r.entry.Size {
			return 0, io.EOF
		}
		if r.page, err = r.entry.read(r.ctx, r.store, r.next, manifestPageBytes); err != nil {
			r.page = nil
			return 0, err
		}
		r.next += int64(len(r.page))
	}
	n = copy(p, r.page)
	r.page = r.page[n:]
	return n, nil
}

// load scans a manifest, and returns its outline. That keeps the first page, which is all of a small manifest.
func (e entry) load(ctx context.Context, store objectstore.Store, visit visitor) (*manifest, error) {
	first, err := e.read(ctx, store, 0, manifestPageBytes)
	if err != nil {
		return nil, err
	}
	m, err := scanManifest(ctx, func(ctx context.Context) io.Reader {
		return &pageReader{ctx: ctx, store: store, entry: e, page: first, next: int64(len(first))}
	}, visit)
	if err == nil && manifestName(m.info.ID, m.info.ClusterID) != e.Name {
		err = fmt.Errorf("%w: it is the manifest of backup %q", errCorrupt, m.info.ID)
	}
	if err != nil {
		return nil, fmt.Errorf("object %s: %w", e.Name, err)
	}
	return m, nil
}

// find returns the manifest with an ID, for which IsLatest may be true. A corrupt one is not skipped.
func find(ctx context.Context, store objectstore.Store, clusterID, id string) (entry, error) {
	if named, ok := strings.CutPrefix(id, Latest+":"); ok {
		clusterID = named
	}
	entries, err := listEntries(ctx, store, clusterID)
	if err != nil {
		return entry{}, err
	}
	if !IsLatest(id) {
		entries = slices.DeleteFunc(entries, func(e entry) bool { return e.id != id })
	}
	e, err := findLatest(ctx, store, entries)
	if errors.Is(err, ErrNoBackup) {
		err = fmt.Errorf("%w in the object store: %.100q", ErrNoBackup, id)
	}
	return e, err
}

func loadManifest(
	ctx context.Context, store objectstore.Store, clusterID, id string, visit visitor,
) (*manifest, error) {
	e, err := find(ctx, store, clusterID, id)
	if err != nil {
		return nil, err
	}
	return e.load(ctx, store, visit)
}

// List describes the finished backups of all clusters in a store, oldest first.
func List(ctx context.Context, store objectstore.Store) (all []Info, err error) {
	entries, err := listEntries(ctx, store, "")
	if err != nil {
		return nil, coded(err)
	}
	for _, e := range entries {
		info, err := e.describe(ctx, store)
		switch {
		case errors.Is(err, ErrNoBackup):
			continue
		case Unusable(err):
			info = Info{ID: e.id, ClusterID: e.clusterID, Time: e.time, Problem: err.Error()}
		case err != nil:
			return nil, coded(err)
		}
		all = append(all, info)
	}
	return all, nil
}

// describe reads only the header, unless the backup has gaps.
func (e entry) describe(ctx context.Context, store objectstore.Store) (Info, error) {
	data, err := e.read(ctx, store, 0, headerBytesMax)
	if err != nil {
		return Info{}, err
	}
	h, _, err := decodeHeader(data)
	if err != nil || h.GapCount == 0 {
		return h.Info, nameObject(e.Name, err)
	}
	m, err := e.load(ctx, store, ignoreExtents)
	if err != nil {
		return Info{}, err
	}
	return m.info, nil
}
