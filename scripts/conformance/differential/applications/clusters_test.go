package applications

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
	"github.com/flotilla-log/flotilla/scripts/ports"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const brokerCount = 3

// commonSettings make the groups of both servers rebalance quickly.
var commonSettings = []string{"group.consumer.heartbeat.interval.ms=1000", "group.share.heartbeat.interval.ms=1000"}

var kafkaSettings = []string{
	"controller.listener.names=CONTROLLER", "default.replication.factor=3", "min.insync.replicas=2",
	"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
	"share.coordinator.state.topic.num.partitions=3", "auto.leader.rebalance.enable=false",
	"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
	"log.cleaner.dedupe.buffer.size=4194304", "num.network.threads=1", "num.io.threads=4", "metric.reporters=",
	// A broker that stops hands nothing over, as if it had died. A busy machine must not pass for a failure.
	"controlled.shutdown.enable=false", "broker.session.timeout.ms=120000", "replica.lag.time.max.ms=120000",
	"controller.quorum.fetch.timeout.ms=30000", "controller.quorum.request.timeout.ms=30000",
	"offsets.commit.timeout.ms=30000",
	// These only shorten waits.
	"replica.fetch.backoff.ms=100", "group.initial.rebalance.delay.ms=0",
	"group.consumer.min.heartbeat.interval.ms=1000", "group.share.min.heartbeat.interval.ms=1000",
	"group.consumer.assignment.interval.ms=0", "group.share.assignment.interval.ms=0",
}

// world is what all scenarios share.
type world struct {
	t        *testing.T
	drivers  drivers
	flotilla *procs.Cluster
}

// startKafka runs a controller as node 0, and the brokers.
func startKafka(t *testing.T) *harness.Server {
	control, controller := ports.For(t), ports.For(t)
	server := &harness.Server{Addrs: map[string][]string{"control": {control}}}
	args := []string{"drivers/Cluster.java", port(control)}
	for id := range brokerCount + 1 {
		lines := []string{"process.roles=controller", "listeners=CONTROLLER://" + controller}
		if id > 0 {
			addr := ports.For(t)
			server.Addrs["kafka"] = append(server.Addrs["kafka"], addr)
			lines = []string{"process.roles=broker", "listeners=PLAINTEXT://" + addr}
		}
		lines = append(lines, fmt.Sprint("node.id=", id), "controller.quorum.voters=0@"+controller, "log.dirs="+t.TempDir())
		lines = append(append(lines, commonSettings...), kafkaSettings...)
		file := filepath.Join(t.TempDir(), "server.properties")
		if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
			t.Fatal(err)
		}
		args = append(args, file)
	}
	harness.StartProcess(t, java(filepath.Join(harness.Package(t, "kafka"), "*"), args...)).AwaitListener(control)
	awaitCoordinators(t, server)
	return server
}

func (w *world) startFlotilla(t *testing.T) *harness.Server {
	binary := harness.Binary(t)
	cluster, err := procs.NewCluster(procs.Config{
		Binary: binary, Brokers: brokerCount, Kafka: true, Extra: []string{"--offsets-partitions", "3"},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cluster.Close() })
	if err := cluster.StartAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	w.flotilla = cluster
	harness.KeepOnFailure(t, "cluster", filepath.Dir(cluster.Dir(0)))
	server := &harness.Server{
		Addrs: map[string][]string{"kafka": cluster.KafkaAddrs(), "grpc": cluster.Addrs()},
		Facts: map[string]string{"binary": binary},
	}
	for _, setting := range commonSettings {
		harness.Configure(t, server, "--set="+setting)
	}
	awaitCoordinators(t, server)
	return server
}

// awaitCoordinators makes a server create its internal topics, so that the first scenario is like the others.
func awaitCoordinators(t *testing.T, server *harness.Server) {
	o, err := newObserver(server.Addrs["kafka"], "start")
	if err != nil {
		t.Fatal(err)
	}
	defer o.client.Close()
	err = await(t.Context(), func() error {
		if err := o.admin.FindGroupCoordinators(t.Context(), o.topic).Error(); err != nil {
			return err
		}
		return o.admin.FindTxnCoordinators(t.Context(), o.topic).Error()
	})
	if err != nil {
		t.Fatal(err)
	}
}

// control tells a broker to "stop" or to "start". Flotilla's broker is stopped with SIGKILL.
func (w *world) control(ctx context.Context, server *harness.Server, verb string, broker int32) error {
	if server.Real {
		c, err := dial(ctx, server.Addr("control", 0))
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = c.ask(ctx, verb, fmt.Sprint(broker))
		return err
	}
	if verb == "start" {
		return w.flotilla.Start(ctx, int(broker-1))
	}
	w.flotilla.Kill(int(broker - 1))
	return nil
}
