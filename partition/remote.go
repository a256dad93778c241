package partition

import (
	"context"
	"errors"
	"io"
	"iter"
	"time"

	"github.com/flotilla-log/flotilla/partition/internal/archive"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// Tiering is the settings of a topic with tiered storage.
type Tiering struct {
	// Enabled allows uploads and evictions. What is archived stays readable without it.
	Enabled    bool
	LocalAge   time.Duration // local.retention.ms; below 0: no limit
	LocalBytes int64         // local.retention.bytes; below 0: no limit
}

// RemoteStore is a partition's part of the object store. Names are relative to it.
type RemoteStore interface {
	// Create durably stores size bytes under a new name.
	Create(ctx context.Context, name string, body io.Reader, size int64) error
	// ReadPage returns a page of the catalog, which has the given checksum. The caller does not change it.
	ReadPage(ctx context.Context, page RemoteObject) ([]byte, error)
	// ReadObject calls read with an object's index and content.
	ReadObject(ctx context.Context, o RemoteObject, read func(*raftlog.Object, io.ReaderAt) error) error
	// CheckEvict returns an error unless every broker can read what this one has stored.
	CheckEvict() error
}

// RemoteReadAhead may be implemented by the content that RemoteStore.ReadObject passes to read.
type RemoteReadAhead interface {
	// ReadAhead is called after batches were read from the content, and must not block. following yields the later
	// objects in order. It may wait for pages of the catalog, ends if one fails, and can be called on any goroutine.
	ReadAhead(following func(context.Context) iter.Seq[RemoteObject])
}

// RemoteObject is an object that the catalog lists.
type RemoteObject struct {
	Name string
	// Page is set for a page of the catalog. Info.Checksum is then the CRC-32C of all its Info.Size bytes.
	Page bool
	Info raftlog.ObjectInfo
}

func remoteObject(e archive.Entry) RemoteObject {
	return RemoteObject{Name: e.Name(), Page: e.Level > 0, Info: e.ObjectInfo}
}

// RemoteObjects lists the objects and pages that the state in a checkpoint refers to, oldest first. load reads a page.
func RemoteObjects(state []byte, load func(name string) ([]byte, error)) iter.Seq2[RemoteObject, error] {
	c, err := ReadRemoteCatalog(state)
	if err != nil {
		return func(yield func(RemoteObject, error) bool) { yield(RemoteObject{}, err) }
	}
	return c.Objects(func(RemoteObject) bool { return true }, load)
}

// RemoteStatus describes a replica's two tiers.
type RemoteStatus struct {
	Enabled bool // Tiering.Enabled
	// ArchivedStart and ArchivedEnd bound the offsets in the catalog. Both are 0 until the first upload.
	ArchivedStart, ArchivedEnd record.Offset
	// LocalBytes and RemoteBytes count segments. A segment that is in both tiers counts in both.
	LocalBytes, RemoteBytes int64
	BacklogBytes            int64 // of sealed segments that wait for their upload
}

// RemoteStatus describes the tiers without any I/O. It is zero for a partition that was never tiered.
func (r *Replica) RemoteStatus() RemoteStatus {
	c, logStart := r.catalog()
	s := RemoteStatus{Enabled: r.settings.Load().Tiering.Enabled, ArchivedStart: c.Start.Offset,
		ArchivedEnd: c.End.Offset, RemoteBytes: c.End.Position - c.Start.Position}
	if !s.Enabled && !c.Used() {
		return s
	}
	for _, seg := range r.log.Segments() {
		s.LocalBytes += seg.Bytes
		if s.Enabled && seg.Sealed && seg.NextOffset > max(c.End.Offset, logStart, seg.BaseOffset) {
			s.BacklogBytes += seg.Bytes
		}
	}
	return s
}

// LocalStart is the first offset on this replica's disk. Reads from the log start up to it use the object store.
func (r *Replica) LocalStart() record.Offset { return r.log.FirstOffset() }

// catalog returns a snapshot of the catalog, and the log start at that moment.
func (r *Replica) catalog() (archive.Catalog, record.Offset) {
	r.state.mu.RLock()
	defer r.state.mu.RUnlock()
	return r.state.remote, r.state.logStart
}

var errNoStore = errors.New("this broker has no object store")

func (r *Replica) withPages(ctx context.Context, c archive.Catalog) archive.Reader {
	return archive.Reader{Catalog: c, Load: func(page archive.Entry) ([]byte, error) {
		if r.cfg.Remote == nil {
			return nil, errNoStore
		}
		return r.cfg.Remote.ReadPage(ctx, remoteObject(page))
	}}
}

func (r *Replica) readObject(ctx context.Context, e archive.Entry, f func(*raftlog.Object, io.ReaderAt) error) error {
	if r.cfg.Remote == nil {
		return errNoStore
	}
	return r.cfg.Remote.ReadObject(ctx, remoteObject(e), f)
}

// Garbage returns a test for the objects that the partition does not refer to now, and never will: trimmed objects and
// orphans. The test stays valid after any change. Leader only.
func (r *Replica) Garbage() (func(ctx context.Context, name string) (bool, error), error) {
	term, err := r.Serving()
	if err != nil {
		return nil, err
	}
	c, _ := r.catalog()
	return func(ctx context.Context, name string) (bool, error) { return r.withPages(ctx, c).Garbage(name, term) }, nil
}
