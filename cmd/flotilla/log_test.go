package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/logcmd"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/raftlog/journal"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

func mustSucceed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// crashedBroker makes a data directory with a log of two entries. The files and the journal both have all of the log.
func crashedBroker(t *testing.T) (dataDir, logDir string) {
	t.Helper()
	dataDir = filepath.Join(t.TempDir(), "broker-1")
	logDir = filepath.Join(dataDir, logcmd.PartitionsDir, "orders-0.17")
	j, err := journal.Open(journal.Options{FS: vfs.OS(), Root: filepath.Dir(logDir),
		Path: filepath.Join(dataDir, logcmd.BrokerJournal), Bytes: 1 << 20})
	mustSucceed(t, err, os.WriteFile(filepath.Join(dataDir, logcmd.BrokerIdentity), nil, 0o600))
	l, err := raftlog.Open(raftlog.Options{FS: j, Dir: logDir})
	mustSucceed(t, err)
	for i := range uint64(2) {
		mustSucceed(t, l.StoreLog(&raft.Log{Index: i + 1, Term: 1, Type: raft.LogNoop}))
	}
	j.Abandon()
	_ = l.Close() // fails without the journal
	return dataDir, logDir
}

// wantLogs runs verify and dump. Both have to show the log of crashedBroker.
func wantLogs(t *testing.T, dir string, code int, stderr string) {
	t.Helper()
	for command, stdout := range map[string]string{"verify": "ok, 1 segment, 2 entries", "dump": "index 2  term 1"} {
		got := runCLI(t, "", "log", command, dir)
		if got.code != code || !strings.Contains(got.stdout, stdout) || !strings.Contains(got.stderr, stderr) {
			t.Errorf("log %s %s: %+v", command, dir, got)
		}
	}
}

// TestDumpOfADamagedBatch: who rescues records by a script has to learn that some are missing.
func TestDumpOfADamagedBatch(t *testing.T) {
	dir := t.TempDir()
	l, err := raftlog.Open(raftlog.Options{FS: vfs.OS(), Dir: dir})
	mustSucceed(t, err)
	batch := recordtest.Corrupt(recordtest.Batch(1, 10, recordtest.At(0, 1)))
	mustSucceed(t, l.StoreLog(&raft.Log{Index: 1, Term: 1, Data: batch}), l.Close())
	if got := runCLI(t, "", "log", "dump", dir, "--records"); got.code != cli.ExitBadData {
		t.Errorf("%+v", got)
	}
}

func TestLogOnlyInJournal(t *testing.T) {
	dataDir, logDir := crashedBroker(t)
	mustSucceed(t, os.RemoveAll(logDir))
	linked := t.TempDir()
	mustSucceed(t, os.Symlink(dataDir, filepath.Join(linked, "broker-1")))
	for _, dir := range []string{linked, filepath.Dir(dataDir), dataDir, filepath.Dir(logDir), logDir} {
		wantLogs(t, dir, cli.ExitOK, "")
	}
	if logcmd.HasFile(logDir, ".") || logcmd.HasFile(dataDir, logcmd.BrokerLock) {
		t.Error("the commands have made files")
	}
}

func TestLogTornInItsFile(t *testing.T) {
	_, logDir := crashedBroker(t)
	link := filepath.Join(t.TempDir(), "link")
	mustSucceed(t, os.Truncate(filepath.Join(logDir, "00000000000000000001.log"), 80), os.Symlink(logDir, link))
	wantLogs(t, logDir, cli.ExitOK, "")
	wantLogs(t, link, cli.ExitOK, "")
}

func TestLogWithBadJournal(t *testing.T) {
	dataDir, logDir := crashedBroker(t)
	path := filepath.Join(dataDir, logcmd.BrokerJournal)
	mustSucceed(t, os.Truncate(path, 0))
	wantLogs(t, dataDir, cli.ExitBadData, "journal.log: the journal is corrupt")
	wantLogs(t, logDir, cli.ExitBadData, "empty the whole data directory")
	mustSucceed(t, os.Remove(path))
	wantLogs(t, dataDir, cli.ExitBadData, "journal.log is missing")
	mustSucceed(t, os.RemoveAll(logDir))
	if got := runCLI(t, "", "log", "verify", dataDir); got.code != cli.ExitNotFound {
		t.Errorf("neither a journal nor replicas: %+v", got)
	}
}

func TestLogCopiedAlone(t *testing.T) {
	_, logDir := crashedBroker(t)
	dir := filepath.Join(t.TempDir(), logcmd.PartitionsDir, "copy")
	mustSucceed(t, os.CopyFS(dir, os.DirFS(logDir)))
	wantLogs(t, dir, cli.ExitOK, "")
}

func TestLogOfRunningBroker(t *testing.T) {
	dataDir, logDir := crashedBroker(t)
	lock, err := vfs.OS().Lock(filepath.Join(dataDir, logcmd.BrokerLock))
	mustSucceed(t, err)
	defer lock.Close()
	for _, dir := range []string{filepath.Dir(dataDir), dataDir, logDir} {
		if got := runCLI(t, "", "log", "verify", dir); got.code != cli.ExitRefused || got.stdout != "" {
			t.Errorf("%s: %+v", dir, got)
		}
	}
}

// TestPartitionsOnAnotherDisk: the logs of a broker must not be left out because a symbolic link leads to them.
func TestPartitionsOnAnotherDisk(t *testing.T) {
	dataDir, logDir := crashedBroker(t)
	disk := filepath.Join(t.TempDir(), "disk")
	mustSucceed(t, os.Rename(filepath.Dir(logDir), disk), os.Symlink(disk, filepath.Dir(logDir)))
	wantLogs(t, dataDir, cli.ExitOK, "")
}
