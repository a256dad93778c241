package replicas

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/raftlog"
)

// A new replica gets the sealed segments of its partition as files, from the leader. Raft has no part in that: the
// replica opens them as if it had been away since the newest of them was sealed, and gets the rest by replication. If
// anything fails, it gets more by replication, at worst everything.
//
// Compaction and the removal of settled records leave gaps, which replication cannot bring. Only the leader's log
// knows whether it may have any, so a new replica waits for its answer. If it may, a copy that fails begins anew. The
// leader does not rewrite the partition while it is copied. A replica that still meets a gap counts as corrupt, and
// another one takes its place.

const (
	// pieceBytes are read of a segment at a time. Other calls between the two brokers wait for a piece to pass.
	pieceBytes = 256 << 10
	// copyTimeout bounds each call. It includes the wait for the rate at which replicas are built.
	copyTimeout = 15 * time.Second
	// listAgain is the longest pause before a leader that has not answered is asked again.
	listAgain = 4 * time.Second
	// memberPoll is how often a leader looks whether a new replica is a member of the group.
	memberPoll = 50 * time.Millisecond
)

var (
	// errCopyAgain keeps a new replica closed, until the next try.
	errCopyAgain = errors.New("the segment files must first be copied from the leader")
	// errBeingCopied ends a pass of compaction, which would replace the files.
	errBeingCopied = errors.New("a new replica is copying segment files")
	errNotListed   = errors.New("the leader has not listed them")
	errNoSource    = errors.New("no other broker is known to lead the partition")
)

// copyingKey is 1 in the vote store while the files of a replica are a part of a copy that is of no use by itself. Raft
// has never run on such files.
var copyingKey = []byte("Copying")

// pieceRequest asks for bytes of a segment.
type pieceRequest struct {
	Group  transport.GroupID
	File   raftlog.SealedFile
	Offset int64
}

func pieceFields(f *calls.Fields, r *pieceRequest) {
	calls.Uint(f, &r.Group)
	sealedFileFields(f, &r.File)
	calls.Int(f, &r.Offset)
}

func sealedFileFields(f *calls.Fields, s *raftlog.SealedFile) {
	calls.Uint(f, &s.First)
	calls.Uint(f, &s.Salt)
	calls.Int(f, &s.Bytes)
}

func sealedFilesFields(f *calls.Fields, s *raftlog.SealedFiles) {
	calls.Bytes(f, &s.Begin)
	calls.Bytes(f, &s.End)
	calls.Int(f, &s.Compaction.Clean)
	calls.Int(f, &s.Compaction.Tombstones)
	calls.List(f, &s.Segments, sealedFileFields)
	calls.List(f, &s.Between, calls.Bytes)
	calls.Bool(f, &s.Condensed)
	s.Condensed = s.Condensed || s.Compaction.Clean > 0 // older releases leave compaction out
}

// onFiles lists what there is once the replica that asks is a member of the group. From then on tombstones stay until
// it has been compacted, too (agreeOnClean). Else it could copy an old record, and get the entries behind it after the
// tombstone has gone.
func (m *Manager) onFiles(ctx context.Context, n Name) (raftlog.SealedFiles, error) {
	r, err := m.openReplica(n.Group)
	if err != nil {
		return raftlog.SealedFiles{}, err
	}
	for !isMember(r, n.ServerID) {
		select {
		case <-time.After(memberPoll):
		case <-ctx.Done():
			return raftlog.SealedFiles{}, ctx.Err()
		}
	}
	return r.SealedFiles()
}

func isMember(r *partition.Replica, id string) bool {
	st := r.Status()
	return st.ConfigurationCommitted &&
		slices.ContainsFunc(st.Servers, func(s raft.Server) bool { return string(s.ID) == id })
}

func (m *Manager) onPiece(ctx context.Context, req pieceRequest) ([]byte, error) {
	if h := m.ByGroup(req.Group); h != nil {
		h.lastPiece.Store(new(time.Now()))
	}
	r, err := m.openReplica(req.Group)
	if err == nil {
		err = m.cfg.Transport.AwaitCatchUp(ctx, pieceBytes)
	}
	if err != nil {
		return nil, err
	}
	return r.ReadSealed(req.File, req.Offset, pieceBytes)
}

// onScrub checks the files of a replica at once, as those that came of it are damaged. Damage fails the replica.
func (m *Manager) onScrub(ctx context.Context, n Name) (struct{}, error) {
	r, err := m.openReplica(n.Group)
	if err == nil {
		err = r.Scrub(ctx, func(ctx context.Context, bytes int) error {
			return m.cfg.Transport.AwaitCatchUp(ctx, int64(bytes))
		})
	}
	return struct{}{}, err
}

// beingCopied says that another broker may be about to ask for the next piece of this replica's files.
func (h *Replica) beingCopied() bool {
	at := h.lastPiece.Load()
	return at != nil && time.Since(*at) < copyTimeout
}

func (m *Manager) openReplica(g transport.GroupID) (*partition.Replica, error) {
	if h := m.ByGroup(g); h != nil {
		if r := h.Open(); r != nil {
			return r, nil
		}
	}
	return nil, partition.ErrClosed
}

// copyFiles gets sealed segments from the partition's leader, if the replica is new here and the group is not.
func (h *Replica) copyFiles() error {
	path := filepath.Join(h.m.dir, h.dirName)
	topic, p := h.Assigned()
	if p.Bootstraps(h.ServerID) || h.chosen(p) {
		return nil
	}
	if found, err := h.m.fs().ReadDir(path); err != nil || len(found) > 0 {
		return err
	}
	files, err := h.listFiles(p.Leader)
	switch {
	case err != nil && topic.Kind != metadata.KindCoordinator && h.m.mayCondense():
		return notListed(err)
	case err == nil && files.Condensed:
		return h.copyAll(p.Leader, files, path)
	}
	return h.copySome(p.Leader, files, err, path)
}

func notListed(cause error) error { return fmt.Errorf("%w: %w: %w", errCopyAgain, errNotListed, cause) }

// pauseAfter shortens the pause after a failed call of listFiles. A new leader wakes the replica, but nothing tells it
// that a link works again.
func pauseAfter(err error, pause time.Duration) time.Duration {
	if errors.Is(err, errNotListed) && !errors.Is(err, errNoSource) {
		return min(pause, listAgain)
	}
	return pause
}

func (h *Replica) listFiles(leader api.BrokerID) (raftlog.SealedFiles, error) {
	if leader == api.NoBroker || leader == h.m.cfg.ID {
		return raftlog.SealedFiles{}, errNoSource
	}
	h.setTrouble(nil) // it may take long, and the broker is ready without this replica
	ctx, cancel := context.WithTimeout(h.ctx, copyTimeout)
	defer cancel()
	return methodFiles.Call(ctx, h.m.cfg.Transport, metadata.ServerAddress(leader), Name{h.Group, h.ServerID})
}

// copySome leaves to replication what does not come as a file. err is that of listFiles.
func (h *Replica) copySome(leader api.BrokerID, files raftlog.SealedFiles, err error, path string) error {
	if err == nil {
		err = h.copyFrom(leader, files, path)
	}
	if _, damaged := errors.AsType[*raftlog.DamageError](err); damaged {
		// The leader finds out by itself if its own files are damaged, when it has to send these entries.
		h.log.Warn("copied segment files are corrupt: falling back to log replication", "from", leader,
			"error", err)
		return h.emptyDir(path)
	}
	if err != nil && !errors.Is(err, errNoSource) {
		h.log.Info("not all segment files were copied: replicating the remaining entries", "from", leader, "error", err)
	}
	return h.ctx.Err()
}

// copyAll gets all files, or returns errCopyAgain. copyingKey is set before the first file is written, and reset when
// all are durable. So after an error or a crash, prepareDir removes what has come.
func (h *Replica) copyAll(leader api.BrokerID, files raftlog.SealedFiles, path string) error {
	votes := h.m.cfg.Stable.Group(h.Group)
	if err := votes.SetUint64(copyingKey, 1); err != nil {
		return err
	}
	err := h.copyFrom(leader, files, path)
	if errors.Is(err, raftlog.ErrNoSpace) {
		h.m.shortages.note(h.Group, h.m.spaceToCopy(files))
	}
	if _, damaged := errors.AsType[*raftlog.DamageError](err); damaged {
		h.log.Warn("copied segment files are corrupt: the leader will verify its own", "from", leader, "error", err)
		_, _ = methodScrub.Call(h.ctx, h.m.cfg.Transport, metadata.ServerAddress(leader), Name{Group: h.Group})
	}
	if err != nil {
		return fmt.Errorf("%w: %s", errCopyAgain, err) // not wrapped: this replica is not the damaged one
	}
	return votes.SetUint64(copyingKey, 0)
}

func (h *Replica) copyUnfinished() bool {
	copying, err := h.m.cfg.Stable.Group(h.Group).GetUint64(copyingKey)
	return err == nil && copying == 1
}

// spaceToCopy returns the free bytes that a copy of the files needs.
func (m *Manager) spaceToCopy(files raftlog.SealedFiles) int64 {
	size := m.cfg.DiskReserve
	for _, f := range files.Segments {
		size += f.Bytes
	}
	return size
}

// copyFrom makes the replica's log of the leader's files.
func (h *Replica) copyFrom(leader api.BrokerID, files raftlog.SealedFiles, path string) error {
	if len(files.Segments) == 0 {
		return nil
	}
	size := h.m.spaceToCopy(files)
	if free, err := h.m.fs().FreeBytes(path); err == nil && free < size {
		return fmt.Errorf("%w: %d bytes are free, and %d are needed", raftlog.ErrNoSpace, free, size)
	}
	h.m.shortages.forget(h.Group)
	end, err := raftlog.ReadCheckpoint(bytes.NewReader(files.End))
	if err != nil {
		return err
	}
	stored, began := false, time.Now()
	opts := raftlog.Options{FS: h.m.fs(), Dir: path, Logger: h.log, Now: h.m.cfg.Now, Scheduler: h.m.cfg.Scheduler}
	err = raftlog.CopySealed(opts, files, func(f raftlog.SealedFile, offset int64) ([]byte, error) {
		if !stored { // raft's term must not be below that of an entry
			if err := h.m.cfg.Stable.Group(h.Group).SetUint64(raftTermKey, end.Term); err != nil {
				return nil, err
			}
			stored = true
		}
		ctx, cancel := context.WithTimeout(h.ctx, copyTimeout)
		defer cancel()
		return methodPiece.Call(ctx, h.m.cfg.Transport, metadata.ServerAddress(leader), pieceRequest{h.Group, f, offset})
	})
	if err == nil {
		h.log.Info("copied segment files", "segments", len(files.Segments), "from", leader, "took", time.Since(began))
	}
	return err
}
