package pulsar

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
	"github.com/flotilla-log/flotilla/scripts/ports"
)

// conformance is the folder that has the configuration of a standalone Pulsar.
const conformance = "../../pulsar"

// settings replace those of standalone.conf. They shorten waits and save memory. Acknowledged messages stay as long as
// in Flotilla, since Pulsar would otherwise delete them at a moment that a scenario cannot know (default-retention).
// A watcher's pattern may be as long as in Flotilla.
const settings = `journalSyncData=false
delayedDeliveryTickTimeMillis=50
activeConsumerFailoverDelayTimeMillis=0
dbStorage_writeCacheMaxSizeMb=32
dbStorage_readAheadCacheMaxSizeMb=32
defaultNumberOfNamespaceBundles=1
defaultRetentionTimeInMinutes=10080
defaultRetentionSizeInMB=-1
nettyMaxFrameSizeBytes=5253120
subscriptionPatternMaxLength=512
`

func startPulsar(t *testing.T) *harness.Server {
	lease, err := ports.Reserve(2)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(lease.Release)
	dir := t.TempDir()
	config := filepath.Join(dir, "standalone.conf")
	if err := writeConfig(config, lease.Addrs); err != nil {
		t.Fatal(err)
	}
	args := []string{"-cp", filepath.Join(harness.Package(t, "pulsar"), "*"), "-Xmx2g", "-XX:MaxDirectMemorySize=2g",
		"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Djava.io.tmpdir=" + dir, "-Djava.net.preferIPv4Stack=true",
		"-Dlog4j2.configurationFile=" + conformance + "/log4j2.properties", "-Dio.netty.tryReflectionSetAccessible=true"}
	for _, name := range []string{"java.io", "java.nio", "java.util.zip", "jdk.internal.misc", "sun.net"} {
		args = append(args, "--add-opens=java.base/"+name+"=ALL-UNNAMED")
	}
	args = append(args, "org.apache.pulsar.PulsarStandaloneStarter", "--config", config, "--no-functions-worker",
		"--no-stream-storage", "--bookkeeper-port", "0", "--metadata-dir", filepath.Join(dir, "metadata"),
		"--bookkeeper-dir", filepath.Join(dir, "bookie"))
	harness.StartProcess(t, exec.Command("java", args...)).Await("the default namespace", func() bool {
		resp, err := http.Get("http://" + lease.Addrs[1] + "/admin/v2/namespaces/public/default")
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	})
	return &harness.Server{Addrs: map[string][]string{"pulsar": lease.Addrs[:1], "pulsar-http": lease.Addrs[1:]}}
}

func writeConfig(path string, addrs []string) error {
	config, err := os.ReadFile(conformance + "/standalone.conf")
	if err != nil {
		return err
	}
	config = append(config, settings...)
	for i, key := range []string{"brokerServicePort", "webServicePort"} {
		_, port, _ := net.SplitHostPort(addrs[i])
		config = fmt.Appendf(config, "%s=%s\n", key, port)
	}
	return os.WriteFile(path, config, 0o600)
}
