package metadata

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/flotilla-log/flotilla/broker/metadata/boltfile"
	"github.com/flotilla-log/flotilla/partition/shim"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// Stores are a log and snapshots that are not files. What either has answered is durable.
type Stores struct {
	Log       LogBackend
	Snapshots raft.SnapshotStore
}

const logFile = "raft.db"

// LogBackend holds the entries: raft.db, or what Config.Stores has.
type LogBackend interface {
	raft.LogStore
	io.Closer
}

// logStore is the group's log. It gives each entry a check (logcheck.go).
type logStore struct {
	LogBackend
	shim.Guard
	// fail is told why the node must not go on: a damaged entry was read, or see StoreLogs.
	fail func(error)
	// onWrite is Config.OnWrite.
	onWrite func() (end func())
	// snapshots are the group's; nil: the log stands alone.
	snapshots raft.SnapshotStore

	from atomic.Uint64 // seal.from, for readers
	// base stands for the entry before the log's first one, if a snapshot ends with that entry. See beginAt.
	base atomic.Pointer[raft.Log]

	// gate has a place for whoever changes the log: raft does so from two goroutines. It is no mutex, as it is held
	// during disk writes, which take virtual time in a simulation.
	gate  chan struct{}
	seal  sealed
	last  uint64 // of the newest entry, 0 if there is none
	check uint32 // of the newest entry
	// removed is the last entry that raft had removed since it last stored any; 0 if there is none.
	removed uint64
}

// newLogStore takes over a log and reads all of it. ErrDamaged, ErrNewerFormat.
func newLogStore(b LogBackend) (*logStore, error) {
	l := &logStore{LogBackend: b, gate: make(chan struct{}, 1)}
	if err := l.verify(); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return l, nil
}

// openLog opens raft.db. What bbolt would not survive is found before. ErrDamaged, ErrNewerFormat.
func openLog(dir string) (l *logStore, err error) {
	_, err = boltfile.Read(filepath.Join(dir, logFile))
	switch {
	case errors.Is(err, boltfile.ErrDamaged):
		return nil, fmt.Errorf("%w: raft.db: %w", ErrDamaged, err)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("open raft.db: %w", err)
	}
	bolt, err := raftboltdb.New(raftboltdb.Options{
		Path: filepath.Join(dir, logFile),
		BoltOptions: &bbolt.Options{Timeout: time.Second, NoFreelistSync: true,
			FreelistType: bbolt.FreelistMapType},
		MsgpackUseNewTimeFormat: true,
	})
	if err != nil {
		return nil, fmt.Errorf("open raft.db: %w", err)
	}
	// bbolt syncs its file, and not the names that lead to it. Both may be new.
	if err := errors.Join(vfs.OS().SyncDir(dir), vfs.OS().SyncDir(filepath.Dir(dir))); err != nil {
		return nil, errors.Join(fmt.Errorf("open raft.db: %w", err), bolt.Close())
	}
	return newLogStore(bolt)
}

// beginAt notes that the log begins with entry first. A log that a leader's snapshot has emptied begins right behind
// that snapshot. Raft asks the log for the term of the snapshot's last entry when the entries behind it come a second
// time, and refuses them for ever without an answer. So GetLog answers with a no-op of that term.
//
// A leader never sends the no-op, as it would need the entry before. That is why raft's trimming of the log, which may
// come between the two reads, does not call beginAt.
func (l *logStore) beginAt(first uint64) error {
	if l.snapshots == nil {
		return nil
	}
	list, err := l.snapshots.List()
	for _, m := range list {
		if m.Index+1 == first {
			l.base.Store(&raft.Log{Index: m.Index, Term: m.Term, Type: raft.LogNoop})
		}
	}
	return err
}

// snapshotWithin says whether the newest snapshot is known to end with an index in the range.
func (l *logStore) snapshotWithin(from, to uint64) bool {
	if l.snapshots == nil {
		return false
	}
	list, _ := l.snapshots.List()
	return len(list) > 0 && from <= list[0].Index && list[0].Index <= to
}

// term is that of an entry which the log has, or right behind which it begins.
func (l *logStore) term(index uint64) (term uint64, ok bool) {
	if base := l.base.Load(); base != nil && base.Index == index {
		return base.Term, true
	}
	var e raft.Log
	err := l.backendGet(index, &e)
	return e.Term, err == nil
}

// StoreLog implements raft.LogStore.
func (l *logStore) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore. If it cannot store a configuration, the broker has to stop, since raft goes on
// with it all the same. The next start finds the configuration that is in the log. Node.reconfigure sees to it that
// this happens only if the disk fails at that very moment.
//
// The broker has to stop, too, if entries cannot be stored in the place of some that raft has just removed. Raft still
// believes in the removed ones: it would vote by them, and refuse all others in their place until it is started again.
func (l *logStore) StoreLogs(logs []*raft.Log) error {
	if l.onWrite != nil {
		defer l.onWrite()()
	}
	l.gate <- struct{}{}
	defer func() { <-l.gate }()
	err := l.storeChecked(logs)
	switch {
	case l.Stored(logs, err):
		l.fail(fmt.Errorf("%w: %w", ErrConfigurationNotStored, err))
	case err == nil:
		l.removed = 0
	case logs[0].Index <= l.removed:
		l.fail(fmt.Errorf("%w: %w", ErrReplacementNotStored, err))
	}
	return err
}
