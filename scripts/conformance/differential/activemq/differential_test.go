package activemq

import (
	"context"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
	"github.com/flotilla-log/flotilla/scripts/ports"
)

func TestDifferential(t *testing.T) {
	java := sync.OnceValues(func() (*jvm, error) { return startJVM(t) })
	harness.Run(t, harness.Suite{
		Server: "ActiveMQ", StartReal: startActiveMQ, Generate: generate, Explain: explain, GoldenSeeds: 30,
		Replays: func(s harness.Scenario) bool { return !slices.ContainsFunc(s.Steps, needsJava) },
		Open: func(_ context.Context, server *harness.Server, namespace string) (harness.Session, error) {
			return newSession(server, namespace, java), nil
		},
	})
}

func needsJava(s harness.Step) bool {
	return s.Verb == "connect" && (s.Arg(1) == "openwire" || s.Arg(1) == "qpid")
}

// javaCommand runs a source file with ActiveMQ's libraries.
func javaCommand(t *testing.T, args ...string) *exec.Cmd {
	libraries := filepath.Join(harness.Package(t, "activemq"), "*")
	return exec.Command("java", append([]string{
		"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m", "-Dactivemq.idgenerator.hostname=localhost",
		"-Dactivemq.idgenerator.localport=1",
		"-Dorg.apache.activemq.SERIALIZABLE_PACKAGES=java.lang,org.fusesource.hawtbuf,com.thoughtworks.xstream.mapper",
		"-cp", libraries,
	}, args...)...)
}

// convertingListener is for AMQP 1.0 with transport.transformer=jms. Flotilla's only listener also converts.
const convertingListener = "amqp-jms"

func startActiveMQ(t *testing.T) *harness.Server {
	server := &harness.Server{Addrs: map[string][]string{}}
	args := []string{"Broker.java", t.TempDir()}
	for _, listener := range []string{"openwire", "amqp", "stomp", convertingListener} {
		server.Addrs[listener] = []string{ports.For(t)}
		args = append(args, server.Addr(listener, 0))
	}
	process := harness.StartProcess(t, javaCommand(t, args...))
	process.Await("the ready line", func() bool { return strings.Contains(process.Output(), "ready\n") })
	return server
}
