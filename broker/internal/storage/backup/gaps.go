package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// A tiered object that is missing or truncated does not stop a backup. The catalog fixes each object's checksum, and
// the bytes differ between replicas, so only an exact copy can take its place. A backup tries these in turn:
//
//  1. The leader puts the object back, if it uploaded the object and still has the segment.
//  2. The coordinator puts it back, if an earlier backup has uploaded the same segment.
//  3. The backup holds the leader's local copy of the records. The restored topic evicts nothing, to keep them.
//  4. The backup has a gap. It names an earlier backup that has the records, if there is one.

// gapsNamedMax bounds the lines of Info.Gaps.
const gapsNamedMax = 100

// lostObject is a tiered object, or a page with all objects below it, that the store lacks.
type lostObject struct {
	Object string             `json:"object"`
	Info   raftlog.ObjectInfo `json:"info"`
	// From is its first offset that retention has not deleted.
	From record.Offset `json:"from"`
	// Local is set if the log's Ranges have its records. Otherwise it is a gap.
	Local bool `json:"local,omitempty"`
	// Backup is the ID of an earlier backup that has its records, if there is one.
	Backup string `json:"backup,omitempty"`
}

// listTiered visits the extents of Tiered, and returns Lost. Below feature.BackupGaps a lost object stays in Tiered,
// and fails the backup.
func (u *uploader) listTiered(p *source, visit func(extent) error) (lost []lostObject, err error) {
	catalog, err := partition.ReadRemoteCatalog(p.cut.State)
	if err != nil || !catalog.Used() {
		return nil, err
	}
	prefix := objectstore.PartitionPrefix(u.clusterID, p.topic.ID, p.handle.TP.Partition)
	objects, err := newListing(u.ctx, u.store, u.lists.dir, prefix)
	if err != nil {
		return nil, err
	}
	defer objects.close()
	stored := func(o partition.RemoteObject) bool {
		x := extent{Object: prefix + o.Name, Info: o.Info}
		switch {
		case !objects.missing(x):
			return true
		case o.Info.NextOffset <= catalog.LogStart():
			return false
		}
		if err := u.putBack(p.replica, o, x); err == nil || !u.allowsGaps {
			return true
		}
		lost = append(lost, lostObject{Object: x.Object, Info: o.Info, From: max(o.Info.BaseOffset, catalog.LogStart()),
			Local: o.Info.FirstIndex > p.pin.Start && o.Info.BaseOffset >= catalog.Evicted()})
		return false
	}
	for o, err := range catalog.Objects(stored, func(name string) ([]byte, error) { return u.loadPage(prefix + name) }) {
		if err != nil {
			return nil, err
		}
		if o.Page {
			o.Info = raftlog.ObjectInfo{Size: o.Info.Size, Checksum: o.Info.Checksum}
		}
		if err := visit(extent{Object: prefix + o.Name, Info: o.Info}); err != nil {
			return nil, err
		}
	}
	return lost, objects.err
}

func (u *uploader) loadPage(name string) (data []byte, err error) {
	err = stream(u.ctx, u.store, name, 0, -1, func(r io.Reader) (err error) {
		data, err = objectstore.ReadSmall(name, r)
		return err
	})
	return data, err
}

// putBack recreates a tiered object from the local log. It returns nil if the store has the object now.
func (u *uploader) putBack(r *partition.Replica, o partition.RemoteObject, x extent) error {
	if o.Page {
		return objectstore.ErrNotFound
	}
	err := retry(u.ctx, func() error {
		export, err := r.Export(x.Info.FirstIndex, x.Info.LastIndex)
		if err != nil {
			return err
		}
		defer export.Close()
		if export.Info().Size != x.Info.Size {
			return errCorrupt
		}
		return x.create(u.ctx, u.store, x.Object, export)
	})
	if err != nil {
		return err
	}
	return x.checkSize(u.ctx, u.store)
}

// mend looks for the lost objects in this cluster's earlier backups, newest first.
func (e *Engine) mend(ctx context.Context, m *manifest) error {
	if !m.hasLost() {
		return nil
	}
	entries, err := listEntries(ctx, e.cfg.Store, e.clusterID())
	if err != nil {
		return err
	}
	objects, err := newListing(ctx, e.cfg.Store, e.cfg.TempDir, objectstore.ClusterPrefix(e.clusterID()))
	if err != nil {
		return err
	}
	defer objects.close()
	keepUseful := func(x listed) error {
		l := m.Logs[x.partition.Group]
		if x.role != roleRange || l == nil || !slices.ContainsFunc(l.Lost, x.overlaps) || objects.missing(x.extent) {
			return objects.err
		}
		x.log.Ranges = append(x.log.Ranges, x.extent)
		return objects.err
	}
	for _, found := range slices.Backward(entries) {
		earlier, err := found.load(ctx, e.cfg.Store, keepUseful)
		if Unusable(err) {
			continue
		}
		if err != nil {
			return err
		}
		for group, l := range m.Logs {
			if old := earlier.Logs[group]; old != nil && len(l.Lost) > 0 {
				e.mendLog(ctx, l, earlier.info.ID, old.Ranges)
			}
		}
	}
	return ctx.Err()
}

// overlaps reports whether a range has or adjoins the offsets of a lost object.
func (x extent) overlaps(lost lostObject) bool {
	return x.Info.BaseOffset <= lost.Info.NextOffset && x.Info.NextOffset >= lost.Info.BaseOffset
}

func (m *manifest) hasLost() bool {
	for _, l := range m.Logs {
		if len(l.Lost) > 0 {
			return true
		}
	}
	return false
}

// mendLog puts back the lost objects that are among the ranges of an earlier backup.
func (e *Engine) mendLog(ctx context.Context, l *partitionLog, backupID string, ranges []extent) {
	var left []lostObject
	for _, lost := range l.Lost {
		x := extent{Object: lost.Object, Info: lost.Info}
		if i := slices.IndexFunc(ranges, func(r extent) bool { return r.Info == lost.Info }); i >= 0 {
			err := ranges[i].copyTo(ctx, e.cfg.Store, x.Object)
			if err = errors.Join(err, x.checkSize(ctx, e.cfg.Store)); err == nil {
				e.log.Warn("put back a missing tiered object", "object", x.Object, "backup", backupID)
				l.Tiered = append(l.Tiered, x)
				continue
			}
		}
		if lost.Backup == "" && holds(ranges, lost) {
			lost.Backup = backupID
		}
		left = append(left, lost)
	}
	l.Lost = left
}

// holds reports whether ranges, which are in order, have all the records of a lost object.
func holds(ranges []extent, lost lostObject) bool {
	next := lost.From
	for _, x := range ranges {
		if x.Info.BaseOffset <= next {
			next = max(next, x.Info.NextOffset)
		}
	}
	return next >= lost.Info.NextOffset
}

// describe returns the backup's Info with the gaps of some topics.
func (m *manifest) describe(topics []*metadata.Topic) Info {
	info := m.info
	info.GapCount = 0
	var lines []string
	for _, t := range topics {
		for _, p := range t.Partitions {
			for _, lost := range m.Logs[p.Group].Lost {
				if lost.Local {
					continue
				}
				info.GapCount++
				if len(lines) < gapsNamedMax {
					lines = append(lines, fmt.Sprintf("%s: %s", p, lost))
				}
			}
		}
	}
	if more := info.GapCount - len(lines); more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	info.Gaps = strings.Join(lines, "\n")
	return info
}

func (o lostObject) String() string {
	text := fmt.Sprintf("offsets %d to %d: tiered object %.512s is missing or truncated", o.From, o.Info.NextOffset-1,
		o.Object)
	if o.Backup != "" {
		text += fmt.Sprintf("; backup %.64s has these records", o.Backup)
	}
	return text
}

// prepareLost adapts the topics of a restore to their lost objects, and logs their gaps.
func (e *Engine) prepareLost(m *manifest, topics []*metadata.Topic) {
	if info := m.describe(topics); info.GapCount > 0 {
		e.log.Warn("restoring a backup that lacks records", "id", info.ID, "gaps", info.Gaps)
	}
	onlyLocal := func(p *metadata.Partition) bool {
		return slices.ContainsFunc(m.Logs[p.Group].Lost, func(o lostObject) bool { return o.Local })
	}
	for _, t := range topics {
		if t.Config().Tiering.Enabled && slices.ContainsFunc(t.Partitions, onlyLocal) {
			e.log.Warn("restoring a topic with remote.log.copy.disable=true, because the store lacks some of its records",
				"topic", t.Name)
			t.Settings["remote.log.copy.disable"] = "true"
		}
	}
}
