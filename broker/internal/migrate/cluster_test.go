package migrate_test

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/migrate"
)

// refusesWithout stops broker 1, and checks that it does not start while one of the new files, or both, are missing.
func refusesWithout(t *testing.T, c *brokertest.Cluster) {
	c.Stop(1)
	dir := c.Node(1).Dir
	for _, lost := range [][]string{{"journal.log"}, {"votes.log"}, {"journal.log", "votes.log"}} {
		for _, name := range lost {
			ok(t, os.Rename(filepath.Join(dir, name), filepath.Join(dir, name+".away")))
		}
		if err := c.TryRestart(1); !errors.Is(err, broker.ErrDataDirIncomplete) || !strings.Contains(err.Error(), lost[0]) {
			t.Fatalf("without %v: %v", lost, err)
		}
		for _, name := range lost {
			ok(t, os.Rename(filepath.Join(dir, name+".away"), filepath.Join(dir, name)))
		}
	}
	c.Restart(1)
}

// The state survives a kill and a clean stop after the migration, and the migration never runs a second time.
func TestRestartsAfterMigration(t *testing.T) {
	t.Parallel()
	c, m := startFixture(t, firstRelease, "killed")
	c.Crash(1)
	c.Restart(1)
	equal(t, "offset", connectTo(t, c).committed("offsets-2", "offsets-2", 0).Offset, 2)
	refusesWithout(t, c)
	checkAll(t, c, m, 1)
}

// A stray stable.db does not make a current directory an old one.
func TestCurrentDirectoryIsNotMigrated(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("t", 1, 1)
	files, _ := openFixture(t, firstRelease, "stopped")
	votes := try(fs.ReadFile(files, migrate.StableFile)).must(t)
	ok(t, os.WriteFile(filepath.Join(c.Node(1).Dir, migrate.StableFile), votes, 0o600))
	refusesWithout(t, c)
}

// A broker that joins later receives the entries and checkpoints of the first release, and builds the same state.
func TestNewBrokerTakesOver(t *testing.T) {
	t.Parallel()
	c, _ := startFixture(t, firstRelease, "killed")
	c.Add(2)
	try(connectTo(t, c).admin.Decommission(t.Context(), 1)).must(t)
	for _, topic := range []string{"__consumer_offsets", "trimmed-1", "producer-1"} {
		c.WaitReplicated(topic, 0, 2)
	}
	s := connect(t, addresses{grpc: c.Broker(2).GRPCAddr(), kafka: c.Broker(2).KafkaAddr()})
	equal(t, "offset", s.committed("offsets-1", "offsets-1", 0).Offset, 2)
	checkClassicGroup(s, "classic-2")
	checkTrimmed(s, "trimmed-1")
	checkProducer(s, "producer-1")
}

// A broker that finds a peer on the first release does not migrate, so the old binary can still start.
func TestRollingUpgradeIsRefused(t *testing.T) {
	t.Parallel()
	c, m := startFixture(t, firstRelease, "stopped")
	var peerAddr string
	c.Add(2, func(cfg *broker.Config) { peerAddr = cfg.PeerAddr })
	c.StopAll()
	// Broker 1 gets back its old identity, and keeps the metadata that names broker 2.
	identity, old := filepath.Join(c.Node(1).Dir, "broker.json"), readOldDir(t).identity
	ok(t, os.WriteFile(identity, old, 0o600))

	peer := try(net.Listen("tcp", peerAddr)).must(t)
	var serving sync.WaitGroup
	defer serving.Wait()
	defer peer.Close()
	serving.Go(func() {
		if conn, err := peer.Accept(); err == nil {
			defer conn.Close()
			refusal := fmt.Sprintf("\x01\x00\x01\x00%c\x00%s\x00\x00", len(m.Cluster), m.Cluster) // by transport version 1
			fmt.Fprintf(conn, "FLOTILLA%c\x00%s", len(refusal), refusal)
			_, _ = io.Copy(io.Discard, conn)
		}
	})
	if err := c.TryRestart(1); !errors.Is(err, broker.ErrRollingUpgrade) {
		t.Fatalf("got %v", err)
	}
	equal(t, "broker.json", string(try(os.ReadFile(identity)).must(t)), string(old))
}
