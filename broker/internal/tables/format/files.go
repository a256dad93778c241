package format

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

// ErrOutside means that a URI is not below the table's location, or a location not in the store. No retry helps.
var ErrOutside = errors.New("the URI is outside the permitted location")

// NewFiles returns the files of the table at a location. root is the URI of the store's empty name, such as
// s3://bucket/prefix, and the location must be below it.
func NewFiles(store objectstore.Store, root, location string) (Files, error) {
	location = strings.TrimRight(location, "/")
	name, err := Relative(root, location)
	if err != nil {
		return nil, err
	}
	if err := objectstore.CheckName(name); err != nil {
		return nil, fmt.Errorf("the table's location: %w", err)
	}
	return &storeFiles{store: store, location: location, prefix: name + "/"}, nil
}

// Relative returns the path of a URI below a parent. It wraps ErrOutside.
func Relative(parent, uri string) (string, error) {
	path, below := strings.CutPrefix(Canonical(uri), strings.TrimSuffix(Canonical(parent), "/")+"/")
	if !below || path == "" || slices.Contains(strings.Split(path, "/"), "..") {
		return "", fmt.Errorf("%w: %.300q is not below %.300q", ErrOutside, uri, parent)
	}
	return path, nil
}

type storeFiles struct {
	store    objectstore.Store
	location string
	prefix   string // of the objects' names, with a slash at its end
}

func (f *storeFiles) Location() string { return f.location }

func (f *storeFiles) name(uri string) (string, error) {
	path, err := Relative(f.location, uri)
	if err != nil {
		return "", err
	}
	return f.prefix + path, objectstore.CheckName(f.prefix + path)
}

// Create succeeds if the object exists with this content, because an earlier attempt may have lost only its response.
func (f *storeFiles) Create(ctx context.Context, uri string, data []byte) error {
	name, err := f.name(uri)
	if err != nil {
		return err
	}
	err = f.store.Create(ctx, name, bytes.NewReader(data), int64(len(data)))
	if !errors.Is(err, objectstore.ErrConflict) {
		return err
	}
	same, readErr := f.holds(ctx, name, data)
	if same || readErr != nil {
		return readErr
	}
	return err
}

// holds compares an object with data, without a second copy in memory.
func (f *storeFiles) holds(ctx context.Context, name string, data []byte) (bool, error) {
	body, err := f.store.Get(ctx, name, 0, -1)
	if err != nil {
		return false, err
	}
	defer body.Close()
	chunk := make([]byte, 32<<10)
	for {
		n, err := body.Read(chunk)
		rest, same := bytes.CutPrefix(data, chunk[:n])
		switch {
		case !same:
			return false, nil
		case err == io.EOF:
			return len(rest) == 0, nil
		case err != nil:
			return false, fmt.Errorf("%s: %w", name, err)
		}
		data = rest
	}
}

func (f *storeFiles) Open(ctx context.Context, uri string, offset, length int64) (io.ReadCloser, error) {
	name, err := f.name(uri)
	if err != nil {
		return nil, err
	}
	return f.store.Get(ctx, name, offset, length)
}

func (f *storeFiles) List(ctx context.Context) iter.Seq2[FileInfo, error] {
	return func(yield func(FileInfo, error) bool) {
		for info, err := range f.store.List(ctx, f.prefix) {
			if err != nil {
				yield(FileInfo{}, err)
				return
			}
			uri := f.location + "/" + strings.TrimPrefix(info.Name, f.prefix)
			if !yield(FileInfo{URI: uri, Size: info.Size, Modified: info.Modified}, nil) {
				return
			}
		}
	}
}

func (f *storeFiles) Delete(ctx context.Context, uri string) error {
	name, err := f.name(uri)
	if err != nil {
		return err
	}
	return f.store.Delete(ctx, name)
}

// ReadFile reads a whole file, and fails if it has more than limit bytes.
func ReadFile(ctx context.Context, files Files, uri string, limit int64) ([]byte, error) {
	body, err := files.Open(ctx, uri, 0, -1)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	data, err := io.ReadAll(io.LimitReader(body, limit+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", uri, err)
	case int64(len(data)) > limit:
		return nil, fmt.Errorf("%s: the file exceeds the limit of %d bytes", uri, limit)
	}
	return data, nil
}
