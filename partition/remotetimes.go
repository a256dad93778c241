package partition

import (
	"context"
	"io"
	"time"

	"github.com/flotilla-log/flotilla/partition/internal/archive"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// remoteAgeTimeout is short because monitoring asks for the ages of many partitions in turn. The download continues,
// so a later call finds the answer in the cache.
const remoteAgeTimeout = 100 * time.Millisecond

// searchLocal runs a search of the local log, and returns the offset from which it has seen everything.
func (r *Replica) searchLocal(search func() error) (localStart record.Offset, err error) {
	for {
		localStart = r.LocalStart()
		if err := search(); err != nil || localStart == r.LocalStart() {
			return localStart, err
		}
	}
}

// searchRemote reads the wanted objects that have offsets in [from, limit).
func (r *Replica) searchRemote(
	from, limit record.Offset, order func(a, b archive.Entry) int, wanted func(archive.Entry) bool,
	read func(*raftlog.Object, io.ReaderAt) error,
) error {
	c, logStart := r.catalog()
	if from = max(from, logStart); from >= limit {
		return nil
	}
	if c.End.Offset < limit {
		return r.remoteError(from, errBehind)
	}
	ctx, cancel := context.WithTimeout(r.stopCtx, remoteTimeout)
	defer cancel()
	inRange := func(e archive.Entry) bool { return e.NextOffset > from && e.BaseOffset < limit && wanted(e) }
	if err := r.readObjects(ctx, c, order, inRange, read); err != nil {
		return r.remoteError(from, err)
	}
	return nil
}

// batchForTimestamp is raftlog.Log.BatchForTimestamp over both tiers.
func (r *Replica) batchForTimestamp(ms int64, from, limit record.Offset) (batch []byte, ok bool, err error) {
	var local []byte
	localStart, err := r.searchLocal(func() (err error) {
		local, _, err = r.log.BatchForTimestamp(ms, from, limit)
		return err
	})
	if err != nil {
		return nil, false, err
	}
	wanted := func(e archive.Entry) bool { return batch == nil && e.MaxTimestamp >= ms }
	err = r.searchRemote(from, min(limit, localStart), nil, wanted, func(o *raftlog.Object, c io.ReaderAt) (err error) {
		batch, err = o.BatchForTimestamp(c, ms, from, limit)
		return err
	})
	if batch == nil {
		batch = local
	}
	return batch, batch != nil, err
}

// maxTimestampBatch is raftlog.Log.MaxTimestampBatch over both tiers.
func (r *Replica) maxTimestampBatch(from, limit record.Offset) (batch []byte, ok bool, err error) {
	best := record.Header{MaxTimestamp: record.NoTimestamp}
	beats := func(ms int64, at record.Offset) bool {
		return ms > best.MaxTimestamp || ms == best.MaxTimestamp && at < best.BaseOffset
	}
	consider := func(b []byte, err error) error {
		if err != nil || b == nil {
			return err
		}
		h, err := record.ParseHeader(b)
		if err == nil && beats(h.MaxTimestamp, h.BaseOffset) {
			batch, best = b, h
		}
		return err
	}
	localStart, err := r.searchLocal(func() error {
		b, _, err := r.log.MaxTimestampBatch(from, limit)
		return consider(b, err)
	})
	if err != nil {
		return nil, false, err
	}
	wanted := func(e archive.Entry) bool { return beats(e.MaxTimestamp, e.BaseOffset) }
	err = r.searchRemote(from, min(limit, localStart), archive.NewestFirst, wanted,
		func(o *raftlog.Object, content io.ReaderAt) error {
			b, _, err := o.MaxTimestampBatch(content, from, limit)
			return consider(b, err)
		})
	return batch, batch != nil, err
}

// appendedAt is raftlog.Log.AppendedAt over both tiers.
func (r *Replica) appendedAt(offset, limit record.Offset) (at time.Time, err error) {
	if offset >= r.LocalStart() || !r.hasArchived() {
		return r.log.AppendedAt(offset, limit)
	}
	ctx, cancel := context.WithTimeout(r.stopCtx, remoteAgeTimeout)
	defer cancel()
	err = r.readObjectAt(ctx, offset, func(o *raftlog.Object, content io.ReaderAt) (err error) {
		at, err = o.AppendedAt(content, offset)
		return err
	})
	if err != nil {
		return at, r.remoteError(offset, err)
	}
	return at, nil
}
