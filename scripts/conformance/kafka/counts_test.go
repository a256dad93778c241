package conformance

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestQuix: an application on Quix Streams (clients/quix.py) keeps its counts in a table, and that in a changelog. The
// second time that it is killed, it loses its disk, too.
func TestQuix(t *testing.T) {
	countExactlyOnce(t, "Quix Streams", "quix", true, cache("quix", "bin", "python"), filepath.Join("clients", "quix.py"))
}

// TestFlink: a job of Flink (clients/Flink.java) keeps its counts in checkpoints. It commits a transaction when the
// checkpoint that it belongs to is complete; if it was killed in between, another process has to.
func TestFlink(t *testing.T) {
	classes := cache("flink", "classes") + string(os.PathListSeparator) + cache("flink", "lib", "*")
	countExactlyOnce(t, "Flink", "flink", false, "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx384m",
		"--add-opens=java.base/java.util=ALL-UNNAMED", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", classes,
		"Flink")
}

// countExactlyOnce runs an application that counts the words of a topic and writes each count to another one. Twice it
// is killed with SIGKILL, and a broker with it.
func countExactlyOnce(t *testing.T, name, step string, losesDisk bool, argv ...string) {
	const partitions, keys, each = 3, 7, 150
	i := installed{name: name, step: step, check: append(argv[:len(argv):len(argv)], "version"),
		client: &program{argv: argv}}
	if why := i.reason(); why != "" {
		note("not run: %s: %s", i.name, why)
		return
	}
	c := startCluster(t)
	c.createTopic(t, "words", partitions)
	c.createTopic(t, "counts", partitions)
	reader := c.client(
		t,
		kgo.ConsumeTopics("counts"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	)
	state := t.TempDir()
	run := func() *running { return start(t, func(string) {}, argv, strings.Join(c.seeds(), ","), state) }
	counts := map[string]int{}
	judge := func(rs []*kgo.Record) {
		t.Helper()
		for _, r := range rs {
			if counts[string(r.Key)]++; string(r.Value) != strconv.Itoa(counts[string(r.Key)]) {
				t.Fatalf(
					"counts/%d, offset %d: %s has count %s where %d belongs",
					r.Partition,
					r.Offset,
					r.Key,
					r.Value,
					counts[string(r.Key)],
				)
			}
		}
	}
	sent := 0
	feed := func() {
		t.Helper()
		var more []*kgo.Record
		for range each {
			for k := range keys {
				word := fmt.Appendf(nil, "word-%d", k)
				more = append(more, &kgo.Record{Topic: "words", Key: word, Value: word})
			}
		}
		if err := c.client(t).ProduceSync(testContext(t), more...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		sent += len(more)
	}
	total := func() (n int) {
		for _, count := range counts {
			n += count
		}
		return n
	}
	app := run()
	for round := range 3 {
		feed()
		enough := sent - total()
		if round < 2 {
			enough /= 2 // it dies in the middle
		}
		judge(readUntil(t, reader, func(rs []*kgo.Record) bool { return len(rs) >= enough }))
		if round == 2 {
			break
		}
		_ = app.cmd.Process.Kill()
		_ = app.wait()
		c.procs.Kill(round)
		if round == 1 && losesDisk {
			if err := os.RemoveAll(state); err != nil {
				t.Fatal(err)
			}
		}
		app = run()
		if err := c.procs.Start(testContext(t), round); err != nil {
			t.Fatal(err)
		}
	}
	_ = app.cmd.Process.Kill()
	_ = app.wait()
	judge(c.rest(t, reader, partitions, "counts"))
	for k := range keys {
		if key := fmt.Sprint("word-", k); counts[key] != 3*each {
			t.Errorf("%s is counted %d times instead of %d", key, counts[key], 3*each)
		}
	}
	note("%s, exactly once, killed twice, and a broker with it: %s", strings.TrimSpace(i.client.title(t)),
		map[bool]string{true: "FAILED", false: "ok"}[t.Failed()])
}
