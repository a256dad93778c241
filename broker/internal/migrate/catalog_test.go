package migrate_test

import (
	"flag"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/scripts/ports"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

var lastBinary = flag.String("last-release", "", "absolute path of an earlier release, for TestRollingUpgrade")

// wantCatalog checks that the newest metadata snapshot of a data directory has objects in place of settings.
func wantCatalog(t *testing.T, dir fs.FS) {
	t.Helper()
	newest, newestIndex := "", 0
	for _, e := range try(fs.ReadDir(dir, "metadata/snapshots")).must(t) {
		var term, index int
		if try(fmt.Sscanf(e.Name(), "%d-%d", &term, &index)).must(t); index > newestIndex {
			newest, newestIndex = e.Name(), index
		}
	}
	stored := string(try(fs.ReadFile(dir, "metadata/snapshots/"+newest+"/state.bin")).must(t))
	stored = strings.ReplaceAll(stored, `"pubsub.schema`, "") // ordinary topic settings, which belong to no object
	for _, prefix := range []string{`"sqs.`, `"pubsub.`} {
		objects := strings.Count(stored, `"kind":`+prefix)
		if keys := strings.Count(stored, prefix) - objects; objects == 0 || keys > 0 {
			t.Errorf(`the snapshot has %d objects and %d settings that begin with %s"`, objects, keys, prefix)
		}
	}
}

func (s *session) awaitLevel(level feature.Level) {
	s.eventually(fmt.Sprint("the cluster is healthy at feature level ", level), func() bool {
		status, err := s.admin.Status(s.ctx)
		return err == nil && feature.Level(status.FeatureLevel) == level && len(status.Problems) == 0
	})
}

func TestSettingsMoveIntoTheCatalog(t *testing.T) {
	t.Parallel()
	c, m := startFixture(t, "testdata/7bf496b3.zip", "killed")
	connectTo(t, c).awaitLevel(feature.Newest)
	c.Stop(1)
	wantCatalog(t, os.DirFS(c.Node(1).Dir))
	c.Restart(1)
	checkAll(t, c, m, 1)
}

// TestFixtures covers stored objects only if a fixture has some.
func TestFixtureHasCatalog(t *testing.T) {
	files, _ := openFixture(t, "testdata/3a07c362.zip", "stopped")
	wantCatalog(t, files)
}

// TestRollingUpgrade upgrades three broker processes one by one, and rolls the first one back once. After each restart,
// the restarted broker and its neighbour read the SQS and Pub/Sub state that the other one wrote.
func TestRollingUpgrade(t *testing.T) {
	if *binary == "" || *lastBinary == "" {
		t.Skip("needs -binary and -last-release")
	}
	lease := try(ports.Reserve(6)).must(t)
	defer lease.Release()
	flags := []string{"--sqs-addr=", "--pubsub-addr=", "--offsets-partitions=1"} // restart fills in the addresses
	c := try(procs.NewCluster(procs.Config{Binary: *lastBinary, Brokers: 3, Kafka: true, Extra: flags})).must(t)
	defer c.Close()
	ok(t, c.StartAll(t.Context()))
	at := func(i int) *session {
		return connect(t, addresses{c.Addrs()[i], c.KafkaAddrs()[i], lease.Addrs[i], lease.Addrs[3+i], "", nil, nil})
	}
	restart := func(i int, binary string, level feature.Level) {
		ok(t, c.Stop(i, time.Minute))
		ok(t, c.Use(binary))
		flags[0], flags[1] = "--sqs-addr="+lease.Addrs[i], "--pubsub-addr="+lease.Addrs[3+i]
		ok(t, c.Start(t.Context(), i))
		for j := range 3 { // an earlier release creates no topic until its controller has seen the broker return
			connect(t, addresses{grpc: c.Addrs()[j], kafka: c.KafkaAddrs()[j]}).awaitLevel(level)
		}
	}
	first := connect(t, addresses{grpc: c.Addrs()[0], kafka: c.KafkaAddrs()[0]})
	var old feature.Level
	first.eventually("the cluster has a feature level", func() bool {
		old = feature.Level(try(first.admin.Status(first.ctx)).must(t).FeatureLevel)
		return old != 0
	})
	for i := range 3 {
		restart(i, *lastBinary, old)
	}
	for n, step := range []struct {
		broker int
		binary string
		level  feature.Level
	}{{0, *binary, old}, {0, *lastBinary, old}, {0, *binary, old}, {1, *binary, old},
		{2, *binary, feature.Newest}, {0, *binary, feature.Newest}} {
		pair := []int{step.broker, (step.broker + 1) % 3}
		for i, writer := range pair {
			writeSQS(at(writer), fmt.Sprint("sqs-", n, "-", i))
			writePubSub(at(writer), fmt.Sprint("pubsub-", n, "-", i))
		}
		restart(step.broker, step.binary, step.level)
		for i := range pair {
			checkSQS(at(pair[1-i]), fmt.Sprint("sqs-", n, "-", i))
			checkPubSub(at(pair[1-i]), fmt.Sprint("pubsub-", n, "-", i))
		}
	}
	wantCatalog(t, os.DirFS(c.Dir(0)))
}
