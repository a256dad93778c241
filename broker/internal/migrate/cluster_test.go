package migrate_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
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
