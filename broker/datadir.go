package broker

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/flotilla-log/flotilla/broker/internal/migrate"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// Errors of Start about the data directory.
var (
	// ErrDataDirInUse: another process has the data directory open. Stop it, or use another directory.
	ErrDataDirInUse = errors.New("data directory is in use")
	// ErrDataDirIncomplete: parts of the data directory were deleted that must not be lost apart from the rest. Restore
	// them, or empty the whole directory: then the broker comes back as a new one and its replicas are rebuilt from the
	// others.
	ErrDataDirIncomplete = errors.New("data directory is incomplete")
)

// What is in a data directory:
//
//	LOCK         flock by the running process
//	broker.json  identity: format, cluster, broker ID, incarnation
//	location.json  tells a copy of the directory from the original; see package ownership
//	metadata/    the metadata group's log and snapshots
//	votes.log    terms, votes and markers of all Raft groups
//	journal.log  small writes to the replicas' files, until those are synced
//	partitions/  one directory per replica; see package replicas
//	audit.log    who did what, unless --audit-log puts it elsewhere; see package audit
//	scrub.json   how far the scrub has come; see package replicas
//	probe.tmp    exists for a moment while the disk is measured; see package health
//	stable.db    terms and votes of the first release, unused after the migration; see package migrate
const (
	lockFile      = "LOCK"
	identityFile  = "broker.json"
	metadataDir   = "metadata"
	stableFile    = "votes.log"
	journalFile   = "journal.log"
	partitionsDir = "partitions"
	probeFile     = "probe.tmp"
	scrubFile     = "scrub.json"
)

// lockDataDir makes the directory and takes its lock, which the operating system releases with the process, however it
// ends.
func lockDataDir(fsys vfs.FS, dir string) (io.Closer, error) {
	if err := fsys.MkdirAll(dir); err != nil {
		return nil, fmt.Errorf("creating the data directory: %w", err)
	}
	_ = fsys.SyncDir(filepath.Dir(filepath.Clean(dir))) // its name may be new; a broker need not have access there
	l, err := fsys.Lock(filepath.Join(dir, lockFile))
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("%w: another process runs on %s; stop it or choose another directory", ErrDataDirInUse, dir)
	}
	if err != nil {
		return nil, fmt.Errorf("locking the data directory: %w", err)
	}
	return l, nil
}

// checkDataDir finds a directory of which a part is gone. The identity and the votes must not be lost while replicas
// remain: a broker that forgot its votes could elect two leaders in one term.
func checkDataDir(fsys vfs.FS, dir string) error {
	have := func(name string) bool {
		_, err := fsys.Stat(filepath.Join(dir, name))
		return err == nil
	}
	replicas, err := fsys.ReadDir(filepath.Join(dir, partitionsDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	switch {
	case !have(identityFile) && (have(stableFile) || have(migrate.StableFile) || len(replicas) > 0):
		return fmt.Errorf("%w: %s is missing in %s while there is other data: restore it, or empty the whole directory "+
			"so that the broker joins as a new one",
			ErrDataDirIncomplete, identityFile, dir)
	case !have(journalFile) && len(replicas) > 0:
		return fmt.Errorf("%w: %s is missing in %s while there are replicas, whose newest records it held: restore it, "+
			"or empty the whole directory so that the broker joins as a new one",
			ErrDataDirIncomplete, journalFile, dir)
	case !have(stableFile) && len(replicas) > 0:
		return fmt.Errorf("%w: %s is missing in %s while there are replicas, whose votes it held: restore it, or empty "+
			"the whole directory so that the broker joins as a new one",
			ErrDataDirIncomplete, stableFile, dir)
	}
	return nil
}
