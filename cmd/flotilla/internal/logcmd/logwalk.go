package logcmd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/raftlog/journal"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// logSearchDepth is how far below the directory given logs are looked for: enough for the directory of a broker, or
// that of 'flotilla dev'.
const logSearchDepth = 4

// Names in a broker's data directory; see broker/datadir.go.
const (
	BrokerLock     = "LOCK"
	BrokerIdentity = "broker.json"
	BrokerJournal  = "journal.log"
	PartitionsDir  = "partitions"
)

// inspectFunc reads one log and prints what it finds.
type inspectFunc func(fsys vfs.FS, dir string) (*raftlog.Report, error)

// inspectAll calls inspect for every log at or below root, in order, and for all of them even if some are damaged.
func inspectAll(root string, inspect inspectFunc) error {
	root, err := filepath.Abs(root)
	if err != nil {
		return err
	}
	if target, err := filepath.EvalSymlinks(root); err == nil && dataDirOf(root) == "" && dataDirOf(target) != "" {
		root = target
	}
	w := &logWalk{inspect: inspect}
	if dataDir := dataDirOf(root); dataDir != "" {
		w.note(dataDir, w.walkBroker(dataDir, root, 0))
	} else {
		w.note(root, w.walk(vfs.OS(), root, 0))
	}
	if w.damaged > 0 {
		w.damage(fmt.Errorf("%d of %s corrupt", w.damaged, cli.Count(w.logs, "log")))
	}
	if w.logs == 0 && len(w.errs) == 0 {
		return cli.WithCode(cli.ExitNotFound, fmt.Errorf("%s: no log here or below", root))
	}
	return errors.Join(w.errs...)
}

func HasFile(dir, name string) bool {
	_, err := os.Stat(filepath.Join(dir, name))
	return err == nil
}

func isDataDir(dir string) bool {
	return HasFile(dir, BrokerIdentity) || HasFile(dir, BrokerJournal) && HasFile(dir, PartitionsDir)
}

// dataDirOf returns the data directory that dir is, or whose journal covers dir. It returns "" if there is none.
func dataDirOf(dir string) string {
	if isDataDir(dir) {
		return dir
	}
	for _, p := range []string{dir, filepath.Dir(dir)} {
		if filepath.Base(p) == PartitionsDir && isDataDir(filepath.Dir(p)) {
			return filepath.Dir(p)
		}
	}
	return ""
}

// logWalk is one search for logs, and what it has found.
type logWalk struct {
	inspect       inspectFunc
	logs, damaged int
	errs          []error // the first one with an exit code decides
}

func (w *logWalk) damage(err error) {
	w.errs = slices.Insert(w.errs, 0, cli.WithCode(cli.ExitBadData, err))
}

// note keeps the error of a directory, if there is one.
func (w *logWalk) note(dir string, err error) {
	if errors.Is(err, vfs.ErrLocked) {
		w.errs = append(w.errs, cli.WithCode(cli.ExitRefused, fmt.Errorf("%s is in use: stop its broker first", dir)))
	} else if err != nil {
		w.errs = append(w.errs, fmt.Errorf("%s: %w", dir, err))
	}
}

// walk inspects the logs at or below dir.
func (w *logWalk) walk(fsys vfs.FS, dir string, depth int) error {
	isLog, err := raftlog.IsLogDir(fsys, dir)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return nil
	case isLog:
		w.logs++
		report, err := w.inspect(fsys, dir)
		if report != nil && !report.Healthy() {
			w.damaged++
		}
		return err
	case err != nil, depth == logSearchDepth:
		return err
	}
	infos, err := fsys.ReadDir(dir)
	for _, info := range infos {
		if sub := filepath.Join(dir, info.Name); isDataDir(sub) { // also by a symbolic link, as to another disk
			w.note(sub, w.walkBroker(sub, sub, depth+1))
		} else if info.Dir || info.Name == PartitionsDir { // that may be such a link, too
			w.note(sub, w.walk(fsys, sub, depth+1))
		}
	}
	return err
}

// walkBroker is walk for a dir in a data directory. It holds the broker's lock, so that no broker starts meanwhile. It
// makes no lock file where there is none. Where it may not write, as in a read-only copy, it does without the lock.
func (w *logWalk) walkBroker(dataDir, dir string, depth int) error {
	if HasFile(dataDir, BrokerLock) {
		lock, err := vfs.OS().Lock(filepath.Join(dataDir, BrokerLock))
		if err == nil {
			defer lock.Close()
		} else if !errors.Is(err, fs.ErrPermission) && !errors.Is(err, syscall.EROFS) {
			return err
		}
	}
	fsys, err := w.view(dataDir)
	if err != nil {
		return err
	}
	return w.walk(fsys, dir, depth)
}

// ofFirstRelease says whether a data directory has yet to be migrated from the first release, which had no journal.
func ofFirstRelease(dataDir string) bool {
	_, oldVotes := os.Stat(filepath.Join(dataDir, "stable.db"))
	_, newVotes := os.Stat(filepath.Join(dataDir, "votes.log"))
	return oldVotes == nil && errors.Is(newVotes, fs.ErrNotExist)
}

// view returns a broker's files as its next start will find them. If the journal is damaged or missing, view notes
// that and returns the files alone: somebody may have to rescue records from them.
func (w *logWalk) view(dataDir string) (vfs.FS, error) {
	const advice = `The broker will not start. Its logs are shown without the journal, and may lack their newest records.
Restore the journal, or empty the whole data directory: the broker then rejoins as a new one, and its replicas are rebuilt from the others`
	root, path := filepath.Join(dataDir, PartitionsDir), filepath.Join(dataDir, BrokerJournal)
	fsys, err := journal.View(vfs.OS(), root, path)
	switch {
	case err == nil:
		return fsys, nil
	case errors.Is(err, journal.ErrDamaged):
		w.damage(fmt.Errorf("%s: %w\n%s", path, err, advice))
	case errors.Is(err, fs.ErrNotExist):
		// A broker without replicas makes a new journal, and so does the migration.
		if replicas, _ := os.ReadDir(root); len(replicas) > 0 && !ofFirstRelease(dataDir) {
			w.damage(fmt.Errorf("%s is missing\n%s", path, advice))
		}
	default:
		return nil, fmt.Errorf("%s: %w", BrokerJournal, err)
	}
	return vfs.OS(), nil
}
