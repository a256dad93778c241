package partition

import (
	"context"
	"errors"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition/internal/keyindex"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// keySource implements keyindex.Source.
type keySource struct{ r *Replica }

func (k keySource) View() keyindex.View {
	c, local, s := k.r.log.Compaction(), k.r.log.FirstOffset(), k.r.state
	s.mu.RLock()
	defer s.mu.RUnlock()
	return keyindex.View{Start: s.logStart, End: s.next, Local: local, Clean: c.Clean,
		Generation: uint64(c.Clean + c.Tombstones), Applied: keyindex.Position{Index: uint64(s.applied), Term: s.appliedTerm}}
}

func (k keySource) Holds(p keyindex.Position) (bool, error) {
	applied := k.View().Applied
	var e raft.Log
	err := k.r.log.GetLog(p.Index, &e)
	if errors.Is(err, raft.ErrLogNotFound) {
		return p.Index <= applied.Index, nil
	}
	return e.Term == p.Term, err
}

func (k keySource) ReadLocal(ctx context.Context, c *keyindex.Chunk) error {
	return k.readAs(ctx, raftlog.WorkAwaited, c)
}

func (k keySource) readAs(ctx context.Context, work raftlog.Work, c *keyindex.Chunk) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	_, end := k.r.Bounds()
	read, err := k.r.log.ReadBatchesAs(work, c.Next, end, keyIndexStep)
	if err != nil {
		return k.r.readError(c.Next, err)
	}
	return k.add(ctx, c, read)
}

// add adds a read to a chunk, and releases it.
func (k keySource) add(ctx context.Context, c *keyindex.Chunk, read record.Read) error {
	if read.Release != nil {
		defer read.Release()
	}
	return k.r.decodeStored(ctx, read.Batches, func() error { return c.Add(read, k.r.cfg.Limits.StateBytes) })
}

// decodeStored runs f, which decodes batches. It waits for one of the broker's decoders if any of them is compressed.
func (r *Replica) decodeStored(ctx context.Context, batches [][]byte, f func() error) error {
	if slices.ContainsFunc(batches, func(b []byte) bool {
		h, err := record.ParseHeader(b)
		return err == nil && h.Attributes.Compression() != record.None
	}) {
		return r.seq.decoders().decode(ctx, f)
	}
	return f()
}

// CheckSpace lets the index use half of the reserve, so that it can cover what producers have filled the disk with.
func (k keySource) CheckSpace(bytes int64) error {
	if free := k.r.space.ask(); free >= 0 && free-bytes < max(k.r.space.reserve, 0)/2 {
		return ErrStorageFull
	}
	return nil
}

func (k keySource) Corrupt(path string, err error) {
	k.r.logger.Warn("a key index file is corrupt or missing; rebuilding it", "partition", k.r.cfg.Name, "file", path,
		"error", err)
	k.r.cfg.Meter.Repaired()
}
