package azure

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

var (
	errStopped = errors.New("the caller has ended the listing")
	errOrder   = errors.New("the service lists names out of order")
)

// List implements objectstore.Store.
//
// A flat namespace lists names in byte order. A hierarchical namespace also lists directories, and sorts the slash
// before all other characters, so that a/b precedes a.b. The two orders agree until the first directory. From there,
// List reads one directory at a time.
func (s *Store) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Info, error] {
	return func(yield func(objectstore.Info, error) bool) {
		l := listing{store: s, yield: yield}
		if err := l.run(ctx, prefix); err != nil && !errors.Is(err, errStopped) {
			yield(objectstore.Info{}, wrap("listing "+prefix, err))
		}
	}
}

// listing is one call of List. A key is a name with the store's prefix.
type listing struct {
	store *Store
	yield func(objectstore.Info, error) bool
	// last is the key that was yielded last, and listedFlat is its value at the first directory.
	last, listedFlat string
}

// entry is a blob, or a directory. The key of a directory ends with a slash, and its properties are nil.
type entry struct {
	key        string
	properties *container.BlobProperties
}

func (l *listing) run(ctx context.Context, prefix string) error {
	if err := objectstore.CheckPrefix(prefix); err != nil {
		return err
	}
	prefix = l.store.cfg.KeyPrefix() + prefix
	for opts := (container.ListBlobsFlatOptions{Prefix: &prefix}); ; {
		page, err := l.store.flatPage(ctx, &opts)
		if err != nil {
			return err
		}
		for _, item := range page.Segment.BlobItems {
			if item.Name == nil || item.Properties == nil {
				return errIncomplete
			}
			if value(item.Properties.ResourceType) == "directory" {
				l.listedFlat = l.last
				return l.walk(ctx, prefix)
			}
			if err := l.emit(entry{*item.Name, item.Properties}); err != nil {
				return err
			}
		}
		opts.Marker = page.NextMarker
		if value(opts.Marker) == "" { // an empty page does not end a listing
			return nil
		}
	}
}

// flatPage takes the current credentials for each page, because a listing can outlast them.
func (s *Store) flatPage(
	ctx context.Context, opts *container.ListBlobsFlatOptions,
) (page container.ListBlobsFlatResponse, _ error) {
	account, err := s.clients.current()
	if err != nil {
		return page, err
	}
	page, err = account.NewContainerClient(s.cfg.Container).NewListBlobsFlatPager(opts).NextPage(ctx)
	if err == nil && page.Segment == nil {
		err = errIncomplete
	}
	return page, err
}

// walk yields the blobs under a prefix, one directory at a time. The service may sort the directory a/ as a, and so
// before a.b. An entry therefore waits until the listing has passed its key, which can be on a later page.
func (l *listing) walk(ctx context.Context, prefix string) error {
	var waiting []entry
	var passed string
	for marker := (*string)(nil); ; {
		entries, next, err := l.directoryPage(ctx, prefix, marker)
		if err != nil {
			return err
		}
		for _, e := range entries {
			passed = max(passed, strings.TrimSuffix(e.key, "/"))
		}
		waiting = append(waiting, entries...)
		slices.SortFunc(waiting, func(a, b entry) int { return strings.Compare(a.key, b.key) })
		waiting = slices.CompactFunc(waiting, func(a, b entry) bool { return a.key == b.key })
		for ; len(waiting) > 0 && (next == "" || waiting[0].key <= passed); waiting = waiting[1:] {
			if err := l.visit(ctx, waiting[0]); err != nil {
				return err
			}
		}
		if next == "" {
			return nil
		}
		marker = &next
	}
}

func (l *listing) visit(ctx context.Context, e entry) error {
	if e.properties != nil {
		return l.emit(e)
	}
	// The limit on the length of a name also limits the depth of the walk.
	if objectstore.CheckPrefix(strings.TrimPrefix(e.key, l.store.cfg.KeyPrefix())) != nil {
		return nil
	}
	return l.walk(ctx, e.key)
}

func (l *listing) directoryPage(
	ctx context.Context, prefix string, marker *string,
) (entries []entry, next string, _ error) {
	account, err := l.store.clients.current()
	if err != nil {
		return nil, "", err
	}
	opts := &container.ListBlobsHierarchyOptions{Prefix: &prefix, Marker: marker}
	page, err := account.NewContainerClient(l.store.cfg.Container).NewListBlobsHierarchyPager("/", opts).NextPage(ctx)
	if err != nil {
		return nil, "", err
	}
	if page.Segment == nil {
		return nil, "", errIncomplete
	}
	for _, directory := range page.Segment.BlobPrefixes {
		if len(value(directory.Name)) <= len(prefix) {
			return nil, "", errIncomplete
		}
		entries = append(entries, entry{key: *directory.Name})
	}
	for _, item := range page.Segment.BlobItems {
		if item.Name == nil || item.Properties == nil {
			return nil, "", errIncomplete
		}
		if value(item.Properties.ResourceType) != "directory" {
			entries = append(entries, entry{*item.Name, item.Properties})
		}
	}
	return entries, value(page.NextMarker), nil
}

// emit yields a blob, unless the flat listing has yielded it or no object can have its name.
func (l *listing) emit(e entry) error {
	name := strings.TrimPrefix(e.key, l.store.cfg.KeyPrefix())
	switch {
	case e.key <= l.listedFlat || objectstore.CheckName(name) != nil:
		return nil
	case e.key <= l.last:
		return errOrder
	}
	l.last = e.key
	info := objectstore.Info{Name: name, Size: value(e.properties.ContentLength),
		Modified: value(e.properties.LastModified)}
	if !l.yield(info, nil) {
		return errStopped
	}
	return nil
}
