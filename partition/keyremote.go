package partition

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"time"

	"github.com/flotilla-log/flotilla/partition/internal/archive"
	"github.com/flotilla-log/flotilla/partition/internal/keyindex"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// RemoteKeyStore is a RemoteStore that also returns the key index files of objects. Without it, a new replica reads the
// objects themselves to build its index.
type RemoteKeyStore interface {
	RemoteStore
	// ReadKeyFile returns at most limit bytes of what Create has stored. The error wraps fs.ErrNotExist if it is missing.
	ReadKeyFile(ctx context.Context, name string, limit int64) ([]byte, error)
}

const (
	// keyFileOffsets is how many offsets of an object each of its key files covers. It is part of the format.
	keyFileOffsets = keyindex.ChunkEntries
	// keyFileTimeout bounds the download of a key file, and of each chunk of an object.
	keyFileTimeout = time.Minute
)

// keyStoreFor returns nil for an object without key files. One that consists mostly of gaps is cheaper to read itself.
func (r *Replica) keyStoreFor(e archive.Entry) RemoteKeyStore {
	if int64(e.NextOffset-e.BaseOffset) > max(e.SegmentBytes, keyFileOffsets) {
		return nil
	}
	store, _ := r.cfg.Remote.(RemoteKeyStore)
	return store
}

// keyFileChunk returns the empty chunk of the key file that begins at an offset.
func keyFileChunk(e archive.Entry, from record.Offset) *keyindex.Chunk {
	return &keyindex.Chunk{Next: from, To: from + min(keyFileOffsets, e.NextOffset-from), Limit: keyFileOffsets}
}

// uploadKeyFiles stores the key files of an object whose records are local.
func (r *Replica) uploadKeyFiles(ctx context.Context, e archive.Entry) error {
	store := r.keyStoreFor(e)
	if store == nil || !r.settings.Load().KeyIndex {
		return nil
	}
	for from := e.BaseOffset; from < e.NextOffset; {
		c := keyFileChunk(e, from)
		for !c.Done() {
			if (keySource{r}).ReadLocal(ctx, c) != nil {
				return ctx.Err() // a batch that cannot be decoded must not stop tiering; the indexer reports it
			}
		}
		b := c.Encode(from)
		if err := store.Create(ctx, e.KeyFileName(from), bytes.NewReader(b), int64(len(b))); err != nil {
			return err
		}
		from = c.To
	}
	return nil
}

func (k keySource) ReadArchived(ctx context.Context, c *keyindex.Chunk) error {
	catalog, _ := k.r.catalog()
	holds := func(e archive.Entry) bool { return e.BaseOffset <= c.Next && c.Next < e.NextOffset }
	for e, err := range k.r.withPages(ctx, catalog).Objects(nil, holds) {
		if err != nil {
			return err
		}
		if store := k.r.keyStoreFor(e); store != nil {
			return k.readKeyFile(ctx, store, e, c)
		}
		return k.scanObject(ctx, e, c)
	}
	return errBehind
}

// readKeyFile advances c to the end of a key file. It rebuilds a bad or missing file from the object, and a leader
// uploads a missing one.
func (k keySource) readKeyFile(ctx context.Context, store RemoteKeyStore, e archive.Entry, c *keyindex.Chunk) error {
	from := c.Next - (c.Next-e.BaseOffset)%keyFileOffsets
	name := e.KeyFileName(from)
	download, cancel := context.WithTimeout(ctx, keyFileTimeout)
	defer cancel()
	b, err := store.ReadKeyFile(download, name, keyindex.EncodedBytesMax)
	missing := errors.Is(err, fs.ErrNotExist)
	if err == nil {
		if err = c.AddEncoded(b); err == nil {
			return nil
		}
		k.Corrupt(name, err)
	} else if !missing {
		return err
	}
	whole := keyFileChunk(e, from)
	if err := k.scanObject(ctx, e, whole); err != nil {
		return err
	}
	b = whole.Encode(from)
	if missing && k.r.IsLeader() && k.r.settings.Load().Tiering.Enabled {
		_ = store.Create(ctx, name, bytes.NewReader(b), int64(len(b))) // it only saves later replicas the scan
	}
	return c.AddEncoded(b)
}

// scanObject advances c by the records of an object.
func (k keySource) scanObject(ctx context.Context, e archive.Entry, c *keyindex.Chunk) (err error) {
	for err == nil && !c.Done() && c.Next < e.NextOffset {
		ctx, cancel := context.WithTimeout(ctx, keyFileTimeout)
		err = k.r.readObject(ctx, e, func(o *raftlog.Object, content io.ReaderAt) error {
			read, err := o.ReadBatches(content, c.Next, e.NextOffset, readChunk)
			if err != nil {
				return err
			}
			return k.add(ctx, c, read)
		})
		cancel()
	}
	return err
}
