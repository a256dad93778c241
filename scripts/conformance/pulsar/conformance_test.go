// Package conformance runs Pulsar's Java client, pulsar-admin and pulsar-perf against broker processes:
// 'make conformance-pulsar'.
package conformance

import (
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/scripts/ports"
	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

var compare = flag.Bool("pulsar", false, "also run the programs against a standalone Pulsar")

// target has the URLs of a cluster.
type target struct{ service, admin string }

func java(t testing.TB, args ...string) *exec.Cmd {
	jars := "pulsar-jars/*"
	if args[0] == "Administration" { // pulsar-admin needs the libraries of its own release
		jars = "pulsar-admin-jars/*"
	}
	argv := []string{"java", "-cp", clienttest.Built("pulsar-classes") + ":" + clienttest.Built(jars),
		"-Dlog4j2.configurationFile=log4j2.properties", "-Djava.io.tmpdir=" + t.TempDir(),
		"-Dio.netty.tryReflectionSetAccessible=true"}
	for _, name := range []string{"java.io", "java.nio", "java.util.zip", "jdk.internal.misc", "sun.net"} {
		argv = append(argv, "--add-opens=java.base/"+name+"=ALL-UNNAMED")
	}
	if _, timed := t.(*testing.B); !timed {
		argv = append(argv, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")
	}
	return clienttest.Command(t, slices.Concat(argv, args)...)
}

func startFlotilla(t testing.TB) (*clienttest.Cluster, target) {
	c := clienttest.Start(t, "pulsar", "pulsar-http")
	return c, target{"pulsar://" + c.Balanced["pulsar"], "http://" + c.Balanced["pulsar-http"]}
}

func startPulsar(t testing.TB) target {
	lease, err := ports.Reserve(2)
	clienttest.Must(t, err)
	t.Cleanup(lease.Release)
	config, err := os.ReadFile("standalone.conf")
	clienttest.Must(t, err)
	for i, key := range []string{"brokerServicePort", "webServicePort"} {
		_, port, _ := net.SplitHostPort(lease.Addrs[i])
		config = fmt.Appendf(config, "%s=%s\n", key, port)
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "standalone.conf")
	clienttest.Must(t, os.WriteFile(file, config, 0o600))
	cmd := java(t, "-Xms2g", "-Xmx2g", "-XX:MaxDirectMemorySize=4g", "org.apache.pulsar.PulsarStandaloneStarter",
		"--config", file, "--no-functions-worker", "--no-stream-storage", "--bookkeeper-port", "0",
		"--metadata-dir", filepath.Join(dir, "metadata"), "--bookkeeper-dir", filepath.Join(dir, "bookie"))
	cmd.Stderr = os.Stderr
	clienttest.Must(t, cmd.Start())
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	at := target{"pulsar://" + lease.Addrs[0], "http://" + lease.Addrs[1]}
	for deadline := time.Now().Add(3 * time.Minute); time.Now().Before(deadline); time.Sleep(200 * time.Millisecond) {
		if resp, err := http.Get(at.admin + "/admin/v2/namespaces/public/default"); err == nil {
			if _ = resp.Body.Close(); resp.StatusCode == http.StatusOK {
				return at
			}
		}
	}
	t.Fatal("Pulsar did not start")
	return at
}

func TestJava(t *testing.T) {
	c, at := startFlotilla(t)
	t.Run("features", func(t *testing.T) { t.Log(clienttest.Output(t, java(t, "Features", at.service, at.admin))) })
	t.Run("kills", func(t *testing.T) { t.Log(c.UnderKills(t, "ready", java(t, "Ledger", at.service, at.admin))) })
}

func TestAdministration(t *testing.T) {
	_, at := startFlotilla(t)
	t.Log(clienttest.Output(t, java(t, "Administration", at.service, at.admin)))
}

func TestPulsarAgrees(t *testing.T) {
	if !*compare {
		t.Skip("needs -pulsar")
	}
	at := startPulsar(t)
	for _, program := range []string{"Features", "Ledger", "Administration", "Transactions", "Transform"} {
		t.Run(program, func(t *testing.T) { t.Log(clienttest.Output(t, java(t, program, at.service, at.admin))) })
	}
}
