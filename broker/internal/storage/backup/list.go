package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

// tombstone takes the name of a manifest that must never be written.
const tombstone = "abandoned\n"

// entry is a manifest or a tombstone in a listing.
type entry struct {
	objectstore.Info
	id, clusterID string
	time          time.Time
}

func listObjects(ctx context.Context, store objectstore.Store, prefix string) (all []objectstore.Info, err error) {
	err = retry(ctx, func() error {
		all = nil
		for info, err := range store.List(ctx, prefix) {
			if err != nil {
				return fmt.Errorf("listing %s: %w", prefix, err)
			}
			all = append(all, info)
		}
		return nil
	})
	return all, err
}

// listEntries returns the entries of one cluster, or of all, oldest first.
func listEntries(ctx context.Context, store objectstore.Store, clusterID string) (entries []entry, err error) {
	objects, err := listObjects(ctx, store, manifestPrefix)
	if err != nil {
		return nil, err
	}
	for _, o := range objects {
		if m := manifestPattern.FindStringSubmatch(o.Name); m != nil && (clusterID == "" || m[3] == clusterID) {
			at, _ := time.Parse(idTime, m[2])
			entries = append(entries, entry{Info: o, id: m[1], clusterID: m[3], time: at})
		}
	}
	return entries, nil
}

// read returns up to limit bytes of a manifest. The error wraps ErrNoBackup if it is deleted or a tombstone.
func (e entry) read(ctx context.Context, store objectstore.Store, limit int64) (data []byte, err error) {
	err = stream(ctx, store, e.Name, 0, min(e.Size, limit), func(r io.Reader) (err error) {
		data, err = io.ReadAll(r)
		return err
	})
	if errors.Is(err, objectstore.ErrNotFound) || err == nil && string(data) == tombstone {
		return nil, fmt.Errorf("%w: %s", ErrNoBackup, e.id)
	}
	return data, err
}

func (e entry) load(ctx context.Context, store objectstore.Store) (*manifest, error) {
	data, err := e.read(ctx, store, manifestBytesMax)
	if err != nil {
		return nil, err
	}
	m, err := decodeManifest(data)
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

func loadManifest(ctx context.Context, store objectstore.Store, clusterID, id string) (*manifest, error) {
	e, err := find(ctx, store, clusterID, id)
	if err != nil {
		return nil, err
	}
	return e.load(ctx, store)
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
	data, err := e.read(ctx, store, headerBytesMax)
	if err != nil {
		return Info{}, err
	}
	h, _, err := decodeHeader(data)
	if err != nil || h.GapCount == 0 {
		return h.Info, nameObject(e.Name, err)
	}
	m, err := e.load(ctx, store)
	if err != nil {
		return Info{}, err
	}
	return m.info, nil
}
