// Package migrate converts a data directory of the first release (commit b7d6d8e) when a broker starts.
//
// That release kept terms and votes in stable.db, had no journal, and knew no feature levels. The migration has four
// steps, each durable before the next begins:
//
//  1. Mark broker.json as migrating. From now on, earlier releases refuse the directory.
//  2. Write votes.log from stable.db.
//  3. Create journal.log, and sync the files of all replicas.
//  4. Mark broker.json as migrated.
//
// The broker stores nothing else before step 4, so after a crash the next start repeats all steps. After step 4
// stable.db is never read again: its votes are out of date, and cannot replace a lost votes.log. The file stays because
// the first release would otherwise report it missing, and advise the operator to empty the directory.
//
// Raft logs and checkpoints are not rewritten, because replicas must hold equal entries. The packages partition, group
// and metadata read the old formats; see their files legacy.go.
package migrate

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/stable"
	"github.com/flotilla-log/flotilla/raftlog/journal"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// StableFile is the file in which the first release kept terms and votes.
const StableFile = "stable.db"

// Config describes a data directory that the caller has locked.
type Config struct {
	FS       vfs.FS
	Dir      string
	Identity *metadata.Identity
	// VotesPath and Journal say where the broker will look for the new files.
	VotesPath string
	Journal   journal.Options
	// Prepare is called before the first step. An error prevents the migration.
	Prepare func() error
	Logger  hclog.Logger
}

// Run migrates the directory if it is of the first release, or if a migration was interrupted. Otherwise it does
// nothing. The error wraps stable.ErrDamaged if stable.db is corrupt; Run has changed nothing then.
func Run(c Config) error {
	if needed, err := c.needed(); !needed {
		return err
	}
	if err := c.run(); err != nil {
		return fmt.Errorf("migrating the data directory %s from the first release: %w", c.Dir, err)
	}
	return nil
}

// needed does not rely on stable.db alone: the first release may have created that file in a newer directory.
func (c Config) needed() (bool, error) {
	if c.Identity.Migrating() {
		return true, nil
	}
	if c.Identity.Migrated() || c.Identity.Level() > 0 {
		return false, nil
	}
	_, err := c.FS.Stat(filepath.Join(c.Dir, StableFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

func (c Config) run() error {
	votes, err := readVotes(c.FS, filepath.Join(c.Dir, StableFile))
	if err != nil {
		return err
	}
	if err := c.Prepare(); err != nil {
		return err
	}
	for _, group := range votes.corrupt {
		c.Logger.Error("a stored term or vote is corrupt; the replica will be rebuilt from its peers", "group", group)
	}
	if err := c.Identity.BeginMigration(); err != nil {
		return err
	}
	if err := stable.Import(c.FS, c.VotesPath, votes.values); err != nil {
		return err
	}
	j, err := journal.Open(c.Journal)
	if err != nil {
		return err
	}
	if err := j.Close(); err != nil {
		return err
	}
	if err := c.Identity.EndMigration(); err != nil {
		return err
	}
	c.Logger.Info("migrated the data directory; earlier releases can no longer open it", "dir", c.Dir)
	return nil
}
