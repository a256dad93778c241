package replicas

import (
	"fmt"
	"math"

	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/raftlog"
)

// restore builds the log from a backup, if this is one of the first replicas of a restored partition and has no log
// yet. copyingKey is set until the log is complete, so prepareDir discards a partial one.
func (h *Replica) restore(cfg partition.Config) error {
	t, p := h.Assigned()
	if t.Origin == nil || p.Partition >= t.Origin.Partitions || len(cfg.Initial) == 0 || raftlog.Exists(cfg.FS, cfg.Dir) {
		return nil
	}
	if err := cfg.Stable.SetUint64(copyingKey, 1); err != nil {
		return err
	}
	var term uint64
	backup, err := h.m.cfg.OpenBackup(h.ctx, t.Origin, p.Partition)
	if err == nil {
		term, err = partition.Restore(cfg, backup)
	}
	if err != nil {
		return h.restoreFailed(t.Origin, cfg.Dir, err)
	}
	if err := cfg.Stable.SetUint64(raftTermKey, term); err != nil {
		return err
	}
	return cfg.Stable.SetUint64(copyingKey, 0)
}

// restoreFailed has the replica rebuilt from its peers once they have restored the topic, since the backup may be
// deleted from then on. Until then it tries again, and must not count as corrupt.
func (h *Replica) restoreFailed(o *metadata.Origin, dir string, cause error) error {
	err := fmt.Errorf("restoring from backup %s: %v", o.Backup, cause)
	if o.Pending {
		return err
	}
	return &raftlog.DamageError{File: dir, Reason: err.Error()}
}

// pauseRetention keeps all records and tombstones.
func pauseRetention(s *partition.Settings) {
	s.RetentionAge, s.RetentionBytes, s.Compaction.TombstoneAge = -1, -1, math.MaxInt64
}
