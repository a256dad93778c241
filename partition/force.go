package partition

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition/internal/archive"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// Tail describes the end of a replica's log, whether or not it is known to be committed.
type Tail struct {
	LastIndex, LastTerm uint64
	NextOffset          record.Offset
	// Servers is the latest configuration in the log.
	Servers []raft.Server
	// Committed is the offset below which the replica knows its records to be committed. A later leader may have put
	// other records at the offsets from there on. A replica that has had no leader since its start knows only its
	// checkpoint.
	Committed record.Offset
	// LastAppended is when a leader appended the last entry, by its own clock. It is zero if the log does not tell.
	LastAppended time.Time
}

// Tail describes the end of the log.
func (r *Replica) Tail() Tail {
	t := Tail{NextOffset: r.log.NextOffset(), Servers: r.raft.GetConfiguration().Configuration().Servers}
	t.LastIndex, t.LastTerm = r.log.End()
	_, t.Committed = r.Bounds()
	t.LastAppended = appendTime(r.log, t.LastIndex)
	return t
}

// appendTime returns the zero time for an entry that cannot be read.
func appendTime(log *raftlog.Log, index uint64) time.Time {
	var e raft.Log
	if err := log.GetLog(index, &e); err != nil {
		return time.Time{}
	}
	return e.AppendedAt
}

// ReadTail is Replica.Tail for a replica that is not open. It opens the log, and so has the errors of raftlog.Open.
func ReadTail(fsys vfs.FS, dir string) (t Tail, err error) {
	log, err := raftlog.Open(raftlog.Options{FS: fsys, Dir: dir})
	if err != nil {
		return t, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	checkpoint, _, err := log.LatestCheckpoint()
	if err != nil {
		return t, err
	}
	t.LastIndex, t.LastTerm = log.End()
	t.NextOffset, t.Servers = log.NextOffset(), checkpoint.Configuration.Servers
	t.Committed, t.LastAppended = checkpoint.NextOffset, appendTime(log, t.LastIndex)
	for i := t.LastIndex; i > uint64(checkpoint.Index); i-- {
		if log.NoConfiguration(i) {
			continue
		}
		var e raft.Log
		if err := log.GetLog(i, &e); err != nil {
			return t, err
		}
		if e.Type == raft.LogConfiguration {
			config, err := raftlog.DecodeConfiguration(e.Data)
			t.Servers = config.Servers
			return t, err
		}
	}
	return t, nil
}

// Force makes this replica the only voter of a group that has lost its majority, in at least the given term. Its whole
// log becomes committed. Force does nothing, and returns false, if the log has reached that term, so it can be
// repeated.
// The caller must have made sure that no other replica can be elected, or be forced.
func (r *Replica) Force(ctx context.Context, term uint64) (forced bool, err error) {
	if _, last := r.log.End(); last >= term {
		return false, nil
	}
	if err := r.group.ForceSoleVoter(ctx, max(term, r.raft.CurrentTerm()+1), r.log.End); err != nil {
		return false, fmt.Errorf("%s: %w", r.cfg.Name, err)
	}
	r.elector.Consider()
	return true, nil
}

// UploadedBefore reports whether a name of RemoteStore is that of an object which a leader of an earlier term stored.
func UploadedBefore(name string, term uint64) bool { return archive.UploadedBefore(name, term) }
