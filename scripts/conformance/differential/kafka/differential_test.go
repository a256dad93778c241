package kafka

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
	"github.com/flotilla-log/flotilla/scripts/ports"
)

func TestDifferential(t *testing.T) {
	harness.Run(t, harness.Suite{
		Server: "Kafka", StartReal: startKafka, Open: open, Generate: generate, Explain: explain, GoldenSeeds: 24,
		Replays: func(s harness.Scenario) bool {
			return !slices.ContainsFunc(s.Steps, func(step harness.Step) bool { return step.Verb == "tool" })
		},
	})
}

func java(ctx context.Context, jars string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "java", append([]string{
		"-Xmx1g", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=off",
		"-cp", filepath.Join(jars, "*"),
	}, args...)...)
}

// startKafka runs one node that is both broker and controller.
func startKafka(t *testing.T) *harness.Server {
	jars, addr, controller := harness.Package(t, "kafka"), ports.For(t), ports.For(t)
	config := filepath.Join(t.TempDir(), "server.properties")
	err := os.WriteFile(config, []byte(strings.Join([]string{
		"process.roles=broker,controller", "node.id=1", "controller.quorum.voters=1@" + controller,
		"listeners=PLAINTEXT://" + addr + ",CONTROLLER://" + controller, "controller.listener.names=CONTROLLER",
		"log.dirs=" + t.TempDir(),
		"offsets.topic.replication.factor=1", "offsets.topic.num.partitions=1",
		"transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1",
		"transaction.state.log.num.partitions=1",
		"share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1",
		"share.coordinator.state.topic.num.partitions=1",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
		"errors.deadletterqueue.topic.name.prefix=",
		// Without these delays, the answers do not depend on the time between two steps.
		"group.initial.rebalance.delay.ms=0",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms=200",
		"group.consumer.assignment.interval.ms=0", "group.consumer.assignor.offload.enable=false",
		"group.share.assignment.interval.ms=0", "group.share.assignor.offload.enable=false",
	}, "\n")), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	format := java(t.Context(), jars, "kafka.tools.StorageTool", "format", "-t", "4L6g3nShT-eMCtK--X86sw", "-c", config)
	if out, err := format.CombinedOutput(); err != nil {
		t.Fatalf("format the log directory: %v: %s", err, out)
	}
	process := harness.StartProcess(t, java(context.Background(), jars, "kafka.Kafka", config))
	process.AwaitListener(addr)
	server := &harness.Server{Addrs: map[string][]string{"kafka": {addr}}}
	process.Await("an answer to Metadata", func() bool {
		s, err := open(t.Context(), server, "start")
		if err == nil {
			s.Close()
		}
		return err == nil
	})
	return server
}
