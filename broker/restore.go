package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/backup"
	"github.com/flotilla-log/flotilla/broker/wake"
)

func (b *Broker) openBackups(context.Context) error {
	b.backups = backup.New(b.route, backup.Config{
		Store: b.objects, Now: b.cfg.Seams.Now, View: b.view, CreateTopic: b.topics.CreateTopic, Modules: b.modules,
		TempDir: b.cfg.DataDir,
	})
	if b.cfg.RestoreFrom != "" && b.objects == nil {
		return fmt.Errorf("%w: --restore-from needs --object-store", ErrConfig)
	}
	return nil
}

// awaitRestored keeps the broker from serving a cluster that is to begin from a backup and has not. A failure that
// needs the operator stops the broker.
func (b *Broker) awaitRestored(ctx context.Context) error {
	pauses, checked := wake.NewBackoff(20*time.Millisecond, time.Second), false
	for {
		var err error
		switch s, id := b.node.Latest(), b.cfg.RestoreFrom; {
		case s.ClusterID == "": // the first command says whether there is a restore
		case s.Restored == nil && id != "":
			return b.failRestore(fmt.Errorf("cluster %s did not begin from a backup: remove --restore-from, or start "+
				"all brokers with it on empty data directories", s.ClusterID))
		case !s.AwaitsRestore():
			if id != "" && !backup.IsLatest(id) && id != s.Restored.Backup {
				b.log.Warn("ignoring --restore-from: the cluster is already restored", "from", s.Restored.Backup)
			}
			return nil
		case id == "" && b.node.IsLeader():
			return b.failRestore(errors.New("the cluster is to begin from a backup: start this broker with --restore-from"))
		case id != "" && !checked:
			err = b.backups.CheckManifest(ctx, id)
			checked = err == nil
		case b.node.IsLeader() && b.bootstrapBrokersRegistered():
			err = b.backups.RestoreCluster(ctx, id)
		}
		if backup.Unusable(err) {
			b.route.Sync(ctx) // a backup of the restored cluster itself makes "latest" ambiguous
			if b.node.Latest().AwaitsRestore() {
				return b.failRestore(err)
			}
		}
		if err != nil && ctx.Err() == nil {
			b.log.Warn("could not restore the cluster; will retry", "error", err)
		}
		select {
		case <-b.node.Changed():
		case <-time.After(pauses.NextBackOff()):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (b *Broker) failRestore(cause error) error {
	err := fmt.Errorf("restore: %w", cause)
	b.fail(err)
	return err
}

func (b *Broker) bootstrapBrokersRegistered() bool {
	_, all := b.registered()
	return all && len(b.node.Latest().Brokers) >= b.cfg.BootstrapExpect
}
