package mosquitto

import (
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
	"github.com/flotilla-log/flotilla/scripts/ports"
)

func TestDifferential(t *testing.T) {
	harness.Run(t, harness.Suite{
		Server: "Mosquitto", StartReal: startMosquitto, StartFlotilla: startFlotilla, Open: open,
		Generate: generate, GoldenSeeds: 30, Quiet: 60 * time.Millisecond, Parallel: 12,
		Replays: func(s harness.Scenario) bool {
			return !slices.ContainsFunc(s.Steps, func(step harness.Step) bool { return step.Verb == "tool" })
		},
	})
}

// flotillasLimits gives Mosquitto the limits that Flotilla announces in CONNACK.
const flotillasLimits = `
max_inflight_messages 1024
max_topic_alias 64
max_packet_size 4194304
sys_interval 1
`

// startMosquitto runs two servers. The listener "mqtt" has Flotilla's limits, and "defaults" has Mosquitto's own.
func startMosquitto(t *testing.T) *harness.Server {
	home := harness.Package(t, "mosquitto")
	server := &harness.Server{Addrs: map[string][]string{}, Facts: map[string]string{"tools": filepath.Join(home, "bin")}}
	for name, settings := range map[string]string{"mqtt": flotillasLimits, "defaults": ""} {
		addr := ports.For(t)
		host, port, _ := net.SplitHostPort(addr)
		config := filepath.Join(t.TempDir(), "mosquitto.conf")
		text := fmt.Sprintf("listener %s %s\nallow_anonymous true\nset_tcp_nodelay true\nlog_type error\n%s",
			port, host, settings)
		if err := os.WriteFile(config, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		harness.StartProcess(t, exec.Command(filepath.Join(home, "sbin/mosquitto"), "-c", config)).AwaitListener(addr)
		server.Addrs[name] = []string{addr}
	}
	return server
}

func startFlotilla(t *testing.T) *harness.Server {
	server := harness.StartDev(t)
	server.Addrs["defaults"] = server.Addrs["mqtt"]
	if flag.Lookup("real").Value.String() == "true" {
		server.Facts["tools"] = filepath.Join(harness.Package(t, "mosquitto"), "bin")
	}
	harness.Configure(t, server, "--set=mqtt.sys.interval.ms=1000")
	addSecured(t, server)
	return server
}
