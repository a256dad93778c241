// Package objectstore is the interface to the bucket that holds tiered segments and backups.
package objectstore

import (
	"context"
	"errors"
	"io"
	"iter"
	"time"
)

// Errors that a Store wraps. Any other error may be temporary, and a write that returns one may have succeeded.
var (
	ErrNotFound = errors.New("the object does not exist")
	ErrConflict = errors.New("the object exists or has changed")
	// ErrDenied means that the service has refused the credentials or the operation, with status 401 or 403.
	ErrDenied = errors.New("access denied")
	// ErrNoIdentity means that the platform has issued no credentials, so that no request was sent to the store.
	ErrNoIdentity = errors.New("no credentials from workload identity")
)

// Version identifies the content of an object, for Replace.
type Version string

// Info describes an object.
type Info struct {
	Name     string
	Size     int64
	Modified time.Time
}

// Store holds objects. Names are paths with slashes, relative to the configured prefix. Writes are atomic and durable.
type Store interface {
	// Create stores exactly size bytes under a new name. It stores nothing if body fails or ends early.
	Create(ctx context.Context, name string, body io.Reader, size int64) error
	// Get reads length bytes from an offset, or the rest if length is negative. A short body is a read error.
	Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error)
	Stat(ctx context.Context, name string) (Info, error)
	// Load reads a small object and its version.
	Load(ctx context.Context, name string) ([]byte, Version, error)
	// Replace writes a small object if it still has a version. An empty version requires that it does not exist.
	Replace(ctx context.Context, name string, data []byte, ifVersion Version) error
	// List yields the objects whose names have a prefix, in order. It ends after an error.
	List(ctx context.Context, prefix string) iter.Seq2[Info, error]
	// Delete removes an object. Deleting a missing object succeeds.
	Delete(ctx context.Context, name string) error
}

// UploadAgeMax is the age at which an unfinished upload counts as abandoned.
const UploadAgeMax = 24 * time.Hour

// Aborter is a Store in which a crashed writer can leave an unfinished upload, which takes space but is not listed.
type Aborter interface {
	// AbortUploads discards the unfinished uploads under a prefix that began before a time.
	AbortUploads(ctx context.Context, prefix string, before time.Time) error
}
