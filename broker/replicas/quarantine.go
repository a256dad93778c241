package replicas

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/raftlog"
)

// markerKey is the key in the vote store under which a group's replica on this broker is on record, by server ID.
const markerKey = "replica"

// raftTermKey is where hashicorp/raft keeps the current term. It is stored only after the replica's log was opened.
var raftTermKey = []byte("CurrentTerm")

// prepareDir makes the directory of a replica that is new here, and finds out whether that of an old one has gone.
//
// The order is: directory, durably; then the marker; then Open, which may vote and acknowledge. So a marker without a
// directory means that the directory was deleted, and a replica that forgot what it acknowledged does not come back
// under its name.
func (h *Replica) prepareDir() error {
	path := filepath.Join(h.m.dir, h.dirName)
	mine := string(h.m.cfg.Stable.Get(h.Group, markerKey)) == h.ServerID
	if mine && h.copyUnfinished() {
		return h.emptyDir(path)
	}
	if mine && raftlog.Exists(h.m.fs(), path) {
		return nil
	}
	files, err := h.m.fs().ReadDir(path)
	missing := errors.Is(err, fs.ErrNotExist)
	if err != nil && !missing {
		return err
	}
	switch {
	case mine && missing:
		return &raftlog.DamageError{File: path, Reason: "the replica's directory is missing"}
	case mine && !slices.ContainsFunc(files, raftlog.PartOfLog) && h.hasTerm():
		return &raftlog.DamageError{File: path, Reason: "the replica's files are missing"}
	case mine:
		return nil
	case len(files) > 0:
		return &raftlog.DamageError{File: path, Reason: "the vote store has no record of the replica: its votes are lost"}
	}
	return h.makeDir(path)
}

func (h *Replica) hasTerm() bool {
	term, err := h.m.cfg.Stable.Group(h.Group).GetUint64(raftTermKey)
	return err == nil && term > 0
}

// makeDir begins a replica. What the vote store has of another replica of the group that was here before is of no
// meaning for the new name.
func (h *Replica) makeDir(path string) error {
	if err := h.m.fs().MkdirAll(path); err != nil {
		return fmt.Errorf("creating the replica's directory: %w", err)
	}
	h.m.madeDir(h.dirName)
	if err := h.m.fs().SyncDir(h.m.dir); err != nil {
		return fmt.Errorf("creating the replica's directory: %w", err)
	}
	if err := h.m.cfg.Stable.Replace(h.Group, markerKey, []byte(h.ServerID)); err != nil {
		return fmt.Errorf("writing the vote store: %w", err)
	}
	return nil
}

// emptyDir begins anew with a replica whose raft has never run.
func (h *Replica) emptyDir(path string) error {
	if err := h.m.fs().RemoveAll(path); err != nil {
		return err
	}
	return h.makeDir(path)
}

// quarantine sets the damaged files aside and has the cluster know. First the renaming, then the report: a crash in
// between leaves a marker without a directory, which is reported at the next start. The controller answers with a fresh
// replica, which the manager opens; the files stay until the partition is whole again (Manager.clean).
func (h *Replica) quarantine(cause error) {
	h.log.Error("the replica is corrupt; quarantining its files and rebuilding it from its peers", "error", cause)
	h.damaged.Store(true)
	h.m.rebuilds.begin(h.Group, h.ServerID)
	h.m.cfg.Metrics.Quarantines.Inc()
	h.setTrouble(fmt.Errorf("corrupt, being rebuilt: %w", cause))
	if err := h.setAside(); err != nil {
		h.log.Error("quarantining corrupt files", "error", err)
	}
	for h.ctx.Err() == nil {
		_, p := h.Assigned()
		if p.IsQuarantined(h.ServerID) || p.Surplus(h.ServerID) {
			return
		}
		_, err := h.m.cfg.Metadata.Propose(h.ctx, &metadata.QuarantineReplica{TP: h.TP, Group: h.Group, ServerID: h.ServerID,
			Reason: cause.Error()})
		if err != nil && h.ctx.Err() == nil {
			h.log.Warn("reporting the corrupt replica", "error", err)
		}
		h.awaitUpdate(time.Second)
	}
}

// awaitUpdate waits for news from the metadata, and at most d.
func (h *Replica) awaitUpdate(d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-h.wake:
	case <-t.C:
	case <-h.ctx.Done():
	}
}

func (h *Replica) setAside() error {
	from := filepath.Join(h.m.dir, h.dirName)
	if _, err := h.m.fs().Stat(from); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	to := filepath.Join(h.m.dir, damagedName(h.dirName, h.m.cfg.Now()))
	if err := h.m.fs().Rename(from, to); err != nil {
		return err
	}
	h.m.relist.Store(true)
	return h.m.fs().SyncDir(h.m.dir)
}
