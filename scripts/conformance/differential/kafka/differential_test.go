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
		Server: "Kafka", StartReal: startKafkas, StartFlotilla: startFlotillas, Open: open, Generate: generate,
		Explain: explain, GoldenSeeds: 24,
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

// startKafkas runs the default server, and the one that the verb "secured" selects. The second also has remote storage,
// and looks for work on its logs so often that it would remove records in the scenarios of the first.
func startKafkas(t *testing.T) *harness.Server {
	server, secured := startKafka(t, ""), ports.For(t)
	startKafka(t, ",SASL_PLAINTEXT://"+secured,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
		"sasl.enabled.mechanisms=SCRAM-SHA-256", "super.users=User:ANONYMOUS;User:"+superUser,
		"listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config="+
			"org.apache.kafka.common.security.scram.ScramLoginModule required;",
		"remote.log.storage.system.enable=true", "rsm.config.dir="+t.TempDir(),
		"remote.log.storage.manager.class.name=org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
		"remote.log.metadata.manager.listener.name=PLAINTEXT", "rlmm.config.remote.log.metadata.topic.min.isr=1",
		"rlmm.config.remote.log.metadata.topic.replication.factor=1",
		"rlmm.config.remote.log.metadata.topic.num.partitions=1",
		"remote.log.manager.task.interval.ms=200", "log.retention.check.interval.ms=200", "log.initial.task.delay.ms=0",
		"log.cleaner.backoff.ms=200", "log.cleaner.dedupe.buffer.size=2097152")
	server.Addrs["secured"] = []string{secured}
	return server
}

// startFlotillas runs a cluster for each server of startKafkas. Both have a folder as their object store.
func startFlotillas(t *testing.T) *harness.Server {
	server, dir := harness.StartDev(t), t.TempDir()
	secured := harness.StartDev(t, "--secure", "--plaintext-listeners", "kafka", "--dir", dir)
	server.Addrs["secured"] = secured.Addrs["kafka"]
	for _, command := range []string{"cluster settings " + harness.FixedLeaders, "user set " + superUser} {
		args := append(strings.Fields(command), "--config", filepath.Join(dir, "clients", "flotilla.yaml"))
		cmd := exec.Command(server.Facts["binary"], args...)
		cmd.Stdin = strings.NewReader(password)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", command, err, out)
		}
	}
	return server
}

// startKafka runs one node that is both broker and controller. moreListeners is appended to its listeners, and the
// settings replace the common ones.
func startKafka(t *testing.T, moreListeners string, settings ...string) *harness.Server {
	jars, addr, controller := harness.Package(t, "kafka"), ports.For(t), ports.For(t)
	config := filepath.Join(t.TempDir(), "server.properties")
	err := os.WriteFile(config, []byte(strings.Join(append([]string{
		"process.roles=broker,controller", "node.id=1", "controller.quorum.voters=1@" + controller,
		"listeners=PLAINTEXT://" + addr + ",CONTROLLER://" + controller + moreListeners,
		"controller.listener.names=CONTROLLER", "log.dirs=" + t.TempDir(),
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
	}, settings...), "\n")), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	format := java(t.Context(), jars, "kafka.tools.StorageTool", "format", "-t", "4L6g3nShT-eMCtK--X86sw", "-c", config,
		"--add-scram", "SCRAM-SHA-256=[name="+superUser+",password="+password+"]")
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
