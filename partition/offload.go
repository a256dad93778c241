package partition

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"

	"github.com/flotilla-log/flotilla/partition/internal/archive"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// Offload does the leader's next step of tiering. It evicts what local retention allows, drops trimmed objects from
// the catalog, and uploads at most one object. It may take as long as the store does. Call it from one goroutine at a
// time, and again at once if it has uploaded something.
func (r *Replica) Offload(ctx context.Context) (uploaded bool, err error) {
	term, err := r.Serving()
	if err != nil {
		return false, err
	}
	if r.cfg.Remote == nil {
		return false, errNoStore
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.stopCtx, cancel)()
	s := r.settings.Load()
	if !s.Tiering.Enabled || s.Compaction.Enabled {
		return false, r.forget(ctx)
	}
	upkeep := errors.Join(r.evict(ctx, s), r.forget(ctx))
	uploaded, err = r.upload(ctx, term)
	return uploaded, errors.Join(err, upkeep)
}

// upload archives the next page or object. The object is durable and has been read back before the catalog lists it. A
// failure in between leaves an orphan.
func (r *Replica) upload(ctx context.Context, term uint64) (uploaded bool, err error) {
	c, logStart := r.catalog()
	e, page := c.NextPage(term, rand.Uint64())
	if page != nil {
		err = r.uploadPage(ctx, e, page)
	} else {
		segments := segmentsFrom(r.log.Segments(), max(c.End.Offset, logStart))
		if len(segments) == 0 || !segments[0].Sealed || segments[0].LastIndex > r.passed() {
			return false, nil
		}
		e = archive.Entry{Term: term, Nonce: rand.Uint64(), Position: c.End.Position, Newest: r.retentionTime(segments[0])}
		err = r.uploadRange(ctx, &e, max(c.End.Index+1, segments[0].FirstIndex), segments[0].LastIndex)
	}
	if errors.Is(err, raftlog.ErrOutOfRange) { // retention was faster
		return false, nil
	}
	if err == nil {
		err = r.proposeRemote(ctx, archiveCommand{e})
	}
	if err != nil {
		return false, fmt.Errorf("upload of entries %d to %d: %w", e.FirstIndex, e.LastIndex, err)
	}
	return true, nil
}

// segmentsFrom drops the segments that end at or before an offset.
func segmentsFrom(segments []raftlog.SegmentInfo, offset record.Offset) []raftlog.SegmentInfo {
	i := slices.IndexFunc(segments, func(s raftlog.SegmentInfo) bool { return s.NextOffset > offset })
	if i < 0 {
		return nil
	}
	return segments[i:]
}

// retentionTime is the time from which retention.ms counts for a segment, Unix ms. A missing or future timestamp is
// replaced by the time of the upload. The log's clock guards against a leader whose own is behind.
func (r *Replica) retentionTime(seg raftlog.SegmentInfo) int64 {
	now := r.cfg.Now().UnixMilli()
	r.state.mu.RLock()
	defer r.state.mu.RUnlock()
	if now = max(now, r.state.clock/1e6); seg.MaxTimestamp < 0 {
		return now
	}
	return min(seg.MaxTimestamp, now)
}

func (r *Replica) uploadPage(ctx context.Context, e archive.Entry, page []byte) error {
	if err := r.cfg.Remote.Create(ctx, e.Name(), bytes.NewReader(page), e.Size); err != nil {
		return err
	}
	_, err := r.cfg.Remote.ReadPage(ctx, remoteObject(e))
	return err
}

// uploadRange stores log entries as an object, and completes e.
func (r *Replica) uploadRange(ctx context.Context, e *archive.Entry, first, last raftlog.Index) error {
	export, err := r.log.Export(first, last)
	if err != nil {
		return err
	}
	defer export.Close()
	e.ObjectInfo = export.Info()
	if err := r.cfg.Remote.Create(ctx, e.Name(), export, e.Size); err != nil {
		return err
	}
	e.ObjectInfo = export.Info()
	if err := r.uploadKeyFiles(ctx, *e); err != nil {
		return err
	}
	return r.readObject(ctx, *e, func(*raftlog.Object, io.ReaderAt) error { return nil })
}

var errCatalogChanged = errors.New("the catalog or the leader has changed")

func (r *Replica) proposeRemote(ctx context.Context, cmd remoteCommand) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	applied, err := r.propose(ctx, submission{data: cmd.encode(), upkeep: true})
	if err == nil && applied != true {
		return errCatalogChanged
	}
	return err
}

// evict moves the local start past the archived segments that local retention does not keep.
func (r *Replica) evict(ctx context.Context, s *Settings) error {
	c, logStart := r.catalog()
	segments, from := r.log.Segments(), max(c.LocalStart, logStart)
	limit := min(retainedFrom(segments, s.local(), r.believedNow()), c.End.Offset)
	if k, ok := r.cfg.Machine.(Keeper); ok && s.KeepUnsettled && limit > from {
		limit = min(limit, k.Unsettled())
	}
	to := from
	for _, seg := range segments {
		if seg.NextOffset <= limit {
			to = max(to, seg.NextOffset)
		}
	}
	if to == from {
		return nil
	}
	if err := r.cfg.Remote.CheckEvict(); err != nil {
		return fmt.Errorf("local segments are kept: %w", err)
	}
	return r.proposeRemote(ctx, evictCommand{to})
}

// local is local retention in the form of the overall one.
func (s *Settings) local() *Settings {
	return &Settings{RetentionAge: s.Tiering.LocalAge, RetentionBytes: s.Tiering.LocalBytes}
}

// forget drops the objects below the log start from the catalog.
func (r *Replica) forget(ctx context.Context) error {
	c, logStart := r.catalog()
	if logStart <= c.Start.Offset {
		return nil
	}
	to, err := r.withPages(ctx, c).Skip(func(e archive.Entry) bool { return e.NextOffset <= logStart })
	if to != c.Start {
		err = errors.Join(err, r.proposeRemote(ctx, forgetCommand{to}))
	}
	return err
}
