package backup

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/record/crc"
	"github.com/flotilla-log/flotilla/raftlog"
)

// transfers is how many objects one operation reads or writes at a time on a broker.
const transfers = 4

// Verify reads every byte that a backup needs. The error names an object that is missing or corrupt. The gaps that the
// backup was taken with are in the Info, and are no error.
func Verify(ctx context.Context, store objectstore.Store, id string) (Info, error) {
	return VerifyWithProgress(ctx, store, id, nil)
}

// VerifyWithProgress is Verify, and calls notify after each read. The calls do not overlap.
func VerifyWithProgress(
	ctx context.Context, store objectstore.Store, id string, notify func(storage.Progress),
) (Info, error) {
	m, err := loadManifest(ctx, store, "", id, ignoreExtents)
	if err != nil {
		return Info{}, coded(err)
	}
	return m.verifyAll(ctx, store, &meter{notify: notify})
}

func (m *manifest) verifyAll(ctx context.Context, store objectstore.Store, progress *meter) (Info, error) {
	return m.info, coded(m.verify(ctx, store, m.state.SortedTopics(), math.MaxInt64, progress))
}

// verify checks the logs of some topics. Beyond tieredBytes of the objects that stay remote, it checks only sizes.
func (m *manifest) verify(
	ctx context.Context, store objectstore.Store, topics []*metadata.Topic, tieredBytes int64, progress *meter,
) error {
	var total int64
	err := m.eachNeeded(ctx, topics, tieredBytes, func(x listed, read bool) error {
		if read {
			total += x.Info.Size
		}
		return nil
	})
	if err != nil {
		return err
	}
	progress.begin(phaseVerifying, total)
	g, ctx := panics.WithContext(ctx)
	g.SetLimit(transfers)
	err = m.eachNeeded(ctx, topics, tieredBytes, func(x listed, read bool) error {
		g.Go(func() error {
			err := x.checkSize(ctx, store)
			if err == nil && read {
				err = x.stream(ctx, store, progress.counting(x.verify))
			}
			if err != nil {
				return fmt.Errorf("backup %s: %s: %w", m.info.ID, x.partition, err)
			}
			return nil
		})
		return ctx.Err()
	})
	return cmp.Or(g.Wait(), err)
}

// eachNeeded visits each extent of some topics once. read is false beyond tieredBytes of the objects that stay remote.
func (m *manifest) eachNeeded(
	ctx context.Context, topics []*metadata.Topic, tieredBytes int64, visit func(x listed, read bool) error,
) error {
	wanted := map[transport.GroupID]bool{}
	for _, t := range topics {
		for _, p := range t.Partitions {
			wanted[p.Group] = true
		}
	}
	return nameObject(manifestName(m.info.ID, m.info.ClusterID), m.eachExtent(ctx, func(x listed) error {
		if !wanted[x.partition.Group] || x.role == roleTieredRange {
			return nil
		}
		if x.role != roleTiered {
			return visit(x, true)
		}
		tieredBytes -= x.Info.Size
		return visit(x, tieredBytes >= 0)
	}))
}

// checkSize tells a truncated object from an interrupted download.
func (x extent) checkSize(ctx context.Context, store objectstore.Store) error {
	return retry(ctx, func() error {
		info, err := store.Stat(ctx, x.Object)
		if err == nil && info.Size-x.Offset < x.Info.Size {
			err = fmt.Errorf("%w: it ends after %d bytes", errCorrupt, info.Size)
		}
		return nameObject(x.Object, err)
	})
}

func (x extent) verify(r io.Reader) error {
	if x.isRange() {
		return raftlog.VerifyObject(r, x.Info)
	}
	_, err := x.readVerified(r)
	return err
}

// readVerified reads a checkpoint or a page.
func (x extent) readVerified(r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, raftlog.MaxCheckpointBytes))
	if err == nil && x.sum(data) != x.Info.Checksum {
		err = fmt.Errorf("%w: the CRC of %d bytes at %d does not match", errCorrupt, x.Info.Size, x.Offset)
	}
	return data, err
}

// sum is the checksum of a page or a checkpoint. A checkpoint ends with its own CRC-32C, so that all of them have the
// same one, and needs another polynomial.
func (x extent) sum(data []byte) uint32 {
	if x.Info.LastIndex > 0 {
		return crc32.ChecksumIEEE(data)
	}
	return crc.Sum(data)
}

func (x extent) load(ctx context.Context, store objectstore.Store) (data []byte, err error) {
	err = x.stream(ctx, store, func(r io.Reader) (err error) {
		data, err = x.readVerified(r)
		return err
	})
	return data, err
}

func (x extent) stream(ctx context.Context, store objectstore.Store, use func(io.Reader) error) error {
	return stream(ctx, store, x.Object, x.Offset, x.Info.Size, use)
}

// stream calls use with a part of an object, and again after a temporary error.
func stream(
	ctx context.Context, store objectstore.Store, name string, offset, length int64, use func(io.Reader) error,
) error {
	return nameObject(name, retry(ctx, func() error {
		body, err := store.Get(ctx, name, offset, length)
		if err != nil {
			return err
		}
		defer body.Close()
		return use(body)
	}))
}

func nameObject(name string, err error) error {
	if err == nil || strings.Contains(err.Error(), name) {
		return err
	}
	return fmt.Errorf("object %s: %w", name, err)
}
