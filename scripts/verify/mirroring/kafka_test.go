package mirroring

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/scripts/ports"
)

var jars = flag.String("jars", "", "directory that scripts/conformance/kafka/setup installed tools and connect in")

func java(t testing.TB, set string, args ...string) *exec.Cmd {
	return exec.CommandContext(t.Context(), "java",
		append([]string{"-Xmx1g", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
			"-cp", filepath.Join(*jars, set, "lib", "*")}, args...)...)
}

func properties(t testing.TB, lines ...string) string {
	file := filepath.Join(t.TempDir(), "config.properties")
	check(t, os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600))
	return file
}

func background(t testing.TB, cmd *exec.Cmd) {
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
}

func foreground(t testing.TB, cmd *exec.Cmd) {
	t.Helper()
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out[max(0, len(out)-4000):])
	check(t, err)
}

const quickStart = "-XX:TieredStopAtLevel=1"

// TestMoveFromKafka starts a real Kafka and a Flotilla cluster. The application in Move.java does the rest.
func TestMoveFromKafka(t *testing.T) {
	target := startRegion(t, 3, &wan{})
	addr, controller := ports.For(t), ports.For(t)
	config := properties(t, "process.roles=broker,controller", "node.id=1", "controller.quorum.voters=1@"+controller,
		"listeners=PLAINTEXT://"+addr+",CONTROLLER://"+controller, "controller.listener.names=CONTROLLER",
		"log.dirs="+t.TempDir(), "offsets.topic.replication.factor=1", "offsets.topic.num.partitions=1",
		"transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1",
		"transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0", "log.cleaner.backoff.ms=200")
	foreground(t, java(t, "tools", quickStart, "kafka.tools.StorageTool", "format", "-t", "4L6g3nShT-eMCtK--X86sw",
		"-c", config))
	background(t, java(t, "tools", quickStart, "kafka.Kafka", config))
	foreground(t, java(t, "tools", quickStart, "testdata/Move.java",
		addr, target.KafkaAddrs()[0], *binary, target.Addrs()[0]))
}
