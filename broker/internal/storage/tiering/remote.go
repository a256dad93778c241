package tiering

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record/crc"
	"github.com/flotilla-log/flotilla/raftlog"
)

const (
	// An upload may take uploadTimeout, plus its size at uploadRateMin bytes per second.
	uploadTimeout = time.Minute
	uploadRateMin = 256 << 10
	// corruptPause paces the readers of a corrupt object, since each retry downloads it again.
	corruptPause = 250 * time.Millisecond
)

// partitionID names a partition for as long as the cluster exists.
type partitionID struct {
	topic  [16]byte
	number int32
}

// remote implements partition.RemoteStore.
type remote struct {
	s  *Service
	id partitionID
}

// Remote returns a partition's part of the store, or nil if s is nil.
func (s *Service) Remote(topicID [16]byte, number int32) partition.RemoteStore {
	if s == nil {
		return nil
	}
	return remote{s, partitionID{topicID, number}}
}

func (s *Service) prefix(id partitionID) string {
	return objectstore.PartitionPrefix(s.cfg.ClusterID(), id.topic, id.number)
}

func (r remote) CheckEvict() error { return r.s.cfg.CheckEvict() }

func (r remote) Create(ctx context.Context, name string, body io.Reader, size int64) error {
	ctx, cancel := context.WithTimeout(ctx, uploadTimeout+time.Duration(size/uploadRateMin)*time.Second)
	defer cancel()
	return r.s.cfg.Store.Create(ctx, r.s.prefix(r.id)+name, body, size)
}

func (r remote) ReadPage(ctx context.Context, page partition.RemoteObject) ([]byte, error) {
	name := r.s.prefix(r.id) + page.Name
	it, err := r.whole(ctx, name, page.Info.Size, func(it *item) error {
		it.data = make([]byte, it.size)
		_, err := directReader{r.s, name}.ReadAt(it.data, 0)
		if err == nil && crc.Sum(it.data) != page.Info.Checksum {
			return raftlog.ErrCorruptObject
		}
		return err
	})
	if err != nil {
		return nil, r.failed(ctx, name, err)
	}
	return it.data, nil
}

func (r remote) ReadObject(
	ctx context.Context, o partition.RemoteObject, read func(*raftlog.Object, io.ReaderAt) error,
) error {
	name := r.s.prefix(r.id) + o.Name
	it, err := r.index(ctx, name, o.Info)
	if err == nil {
		err = read(it.index, &objectReader{chunkReader{ctx: ctx, s: r.s, name: name, size: o.Info.SegmentBytes}, r})
	}
	if err != nil {
		return r.failed(ctx, name, err)
	}
	return nil
}

func (r remote) index(ctx context.Context, name string, info raftlog.ObjectInfo) (*item, error) {
	// The checkpoint is not kept, so a large one must not displace the whole cache.
	size := min(info.Size-info.SegmentBytes, info.SegmentBytes/4)
	return r.whole(ctx, name, size, func(it *item) (err error) {
		it.index, err = raftlog.OpenObject(newTailReader(directReader{r.s, name}, info), info)
		return err
	})
}

// ReadKeyFile implements partition.RemoteKeyStore. A replica reads each file once, so it bypasses the cache.
func (r remote) ReadKeyFile(ctx context.Context, name string, limit int64) ([]byte, error) {
	body, err := r.s.cfg.Store.Get(ctx, r.s.prefix(r.id)+name, 0, -1)
	if errors.Is(err, objectstore.ErrNotFound) {
		return nil, fs.ErrNotExist
	}
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(io.LimitReader(body, limit))
}

// whole returns an index or a page. Their memory is not reused, so the caller need not hold the item.
func (r remote) whole(ctx context.Context, name string, size int64, fill func(*item) error) (*item, error) {
	k := key{name: name, chunk: wholeItem}
	it, err := r.s.cache.get(ctx, k, size, func(it *item) { r.s.load([]*item{it}, fill, func() {}) })
	if err == nil {
		r.s.cache.release(it)
	}
	return it, err
}

// failed names the object, and reports it if it is corrupt or missing.
func (r remote) failed(ctx context.Context, name string, err error) error {
	err = fmt.Errorf("object %s: %w", name, err)
	corrupt := errors.Is(err, raftlog.ErrCorruptObject)
	if corrupt || errors.Is(err, objectstore.ErrNotFound) {
		r.s.noteUnreadable(r.id, err)
	}
	if corrupt {
		r.s.cache.forget(name) // the fault may have been in the transfer, or the operator may repair the object
		wake.Pause(ctx, corruptPause)
	}
	return err
}
