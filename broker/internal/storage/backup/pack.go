package backup

import (
	"bytes"
	"context"
	"errors"
	"io"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/raftlog"
)

// Checkpoints, and ranges below packedBytesMax, share objects of about packBytes, since each request costs money.
const (
	packedBytesMax = 1 << 20
	packBytes      = 4 << 20
)

// uploader stores extents, one at a time. Those in its pack are durable only after flush.
type uploader struct {
	ctx        context.Context
	store      objectstore.Store
	clusterID  string
	allowsGaps bool
	progress   *meter
	lists      *spool // takes the lists of done; the session's uploaders share it

	done     logs
	pending  []transport.GroupID // those of done that have an extent in the pack
	bytes    int64
	pack     []byte
	packName string
	packErr  error // the pack may or may not be stored, so it cannot grow
}

func (u *uploader) unsent(x extent) bool { return x.Object == u.packName }

func (u *uploader) addCheckpoint(data []byte, at raftlog.Index) (extent, error) {
	x := extent{Info: raftlog.ObjectInfo{LastIndex: at, Size: int64(len(data))}}
	x.Info.Checksum = x.sum(data)
	return u.addPacked(x, data)
}

func (u *uploader) addPacked(x extent, data []byte) (extent, error) {
	if len(u.pack)+len(data) > packBytes || u.packErr != nil {
		if err := u.flush(); err != nil {
			return x, err
		}
	}
	if u.packName == "" {
		u.packName = newDataName(u.clusterID)
	}
	x.Object, x.Offset = u.packName, int64(len(u.pack))
	u.pack = append(u.pack, data...)
	return x, nil
}

func (u *uploader) flush() error {
	if len(u.pack) == 0 || u.packErr != nil {
		return u.packErr
	}
	size := int64(len(u.pack))
	err := retry(u.ctx, func() error { return u.store.Create(u.ctx, u.packName, bytes.NewReader(u.pack), size) })
	if err != nil && !errors.Is(err, objectstore.ErrConflict) { // a conflict follows a lost response
		u.packErr = err
		return err
	}
	u.bytes, u.pack, u.packName, u.pending = u.bytes+size, nil, "", nil
	return nil
}

// addRange stores the entries from first to last, or to the end of first's segment.
func (u *uploader) addRange(r *partition.Replica, first, last raftlog.Index) (x extent, err error) {
	var small []byte
	err = retry(u.ctx, func() error {
		export, err := r.Export(first, last)
		if err != nil {
			return err
		}
		defer export.Close()
		x, small = extent{Object: newDataName(u.clusterID), Salt: export.Salt()}, nil
		if size := export.Info().Size; size < packedBytesMax {
			small, err = io.ReadAll(export)
		} else if err = u.store.Create(u.ctx, x.Object, export, size); err == nil {
			u.bytes += size
		}
		x.Info = export.Info()
		return err
	})
	if err != nil || small == nil {
		return x, err
	}
	return u.addPacked(x, small)
}
