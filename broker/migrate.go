package broker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/broker/internal/migrate"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/membership"
	"github.com/flotilla-log/flotilla/partition/stable"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/raftlog/journal"
)

// ErrRollingUpgrade means that another broker of the cluster still runs the first release (commit b7d6d8e). Stop all
// brokers, and then start them with this release.
var ErrRollingUpgrade = errors.New("a rolling upgrade from the first release is not supported")

func rollingUpgradeError(id int32, addr string) error {
	return fmt.Errorf("%w: broker %d at %s still runs it: stop all brokers, then start them with this release",
		ErrRollingUpgrade, id, addr)
}

// migrateDataDir converts a data directory of the first release, and leaves any other as it is.
func (b *Broker) migrateDataDir(ctx context.Context) error {
	fsys, dir := b.cfg.Seams.FS, b.cfg.DataDir
	if _, err := fsys.Stat(filepath.Join(dir, identityFile)); errors.Is(err, fs.ErrNotExist) {
		return nil // the directory is new, or checkDataDir refuses it
	}
	identity, err := metadata.OpenIdentityOn(fsys, dir, b.cfg.ID)
	if err != nil {
		return err
	}
	err = migrate.Run(migrate.Config{
		FS: fsys, Dir: dir, Identity: identity, VotesPath: filepath.Join(dir, stableFile), Logger: b.log,
		Journal: journal.Options{
			FS: b.cfg.Seams.PartitionFS, Root: filepath.Join(dir, partitionsDir),
			JournalFS: fsys, Path: filepath.Join(dir, journalFile), Bytes: b.cfg.JournalBytes,
		},
		Prepare: func() error { return b.prepareMigration(ctx, identity) },
	})
	if errors.Is(err, stable.ErrDamaged) {
		return fmt.Errorf("%w: this broker's votes are lost: upgrade the other brokers, then empty this data directory "+
			"so that its replicas are rebuilt from them", err)
	}
	return err
}

// prepareMigration refuses a rolling upgrade while the first release can still open the directory. A broker that is
// out of reach now, or starts later, is refused by the transport instead (see inMigratedCluster).
func (b *Broker) prepareMigration(ctx context.Context, identity *metadata.Identity) error {
	dir := filepath.Join(b.cfg.DataDir, metadataDir)
	brokers, err := metadata.StoredBrokers(dir, identity, b.log.Named("metadata"))
	if err != nil {
		return fmt.Errorf("reading the metadata: %w", err)
	}
	var probes errgroup.Group
	for _, peer := range brokers {
		probes.Go(func() error {
			if peer.ID != b.cfg.ID && b.needsUpgrade(ctx, identity.ClusterID(), peer) {
				return rollingUpgradeError(int32(peer.ID), peer.PeerAddr)
			}
			return ctx.Err()
		})
	}
	if err := probes.Wait(); err != nil {
		return err
	}
	// The metadata may hold credentials from now on.
	if err := os.Chmod(dir, 0o700); err != nil {
		b.log.Warn("cannot restrict the metadata directory to its owner", "error", err)
	}
	return nil
}

// needsUpgrade says whether a peer answers, and runs the first release.
func (b *Broker) needsUpgrade(ctx context.Context, cluster string, peer *metadata.Broker) bool {
	ctx, cancel := context.WithTimeout(ctx, b.cfg.Timing.CallTimeout)
	defer cancel()
	dial := b.cfg.Seams.DialPeer
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	conn, err := dial(ctx, "tcp", peer.PeerAddr)
	if err != nil {
		return false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	old, _ := transport.NeedsUpgrade(conn, cluster, metadata.ServerAddress(b.cfg.ID), metadata.ServerAddress(peer.ID))
	return old
}

// inMigratedCluster says whether the first release created this broker's cluster.
func (b *Broker) inMigratedCluster() bool {
	n := b.nodeRef.Load()
	return b.identity.Migrated() || n != nil && n.Latest().MigratedBelow > 0
}

// runsFirstRelease recognizes the gossip of the first release. It has no feature levels, and uses their field for the
// text of its named Kafka listeners, which reads as a level of 32 or more.
func runsFirstRelease(m membership.Member) bool {
	return m.Levels.Oldest == 0 || m.Levels.Oldest >= ' '
}
