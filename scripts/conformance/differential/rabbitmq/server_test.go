package rabbitmq

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
	"github.com/flotilla-log/flotilla/scripts/ports"
)

func TestDifferential(t *testing.T) {
	harness.Run(t, harness.Suite{
		Server: "RabbitMQ", StartReal: startRabbitMQ, StartFlotilla: startFlotilla, Open: open, Generate: generate,
		GoldenSeeds: 24, Parallel: 16, Migrate: importQueues, Explain: explain, Lacks: lacksDelayPlugin,
	})
}

const (
	plugins = "rabbitmq_management,rabbitmq_mqtt,rabbitmq_consistent_hash_exchange"
	// delayPlugin is not part of RabbitMQ's package. It is enabled if somebody has put it into the folder of plugins.
	delayPlugin = "rabbitmq_delayed_message_exchange"
	// The management API reports samples. These intervals, in milliseconds, make them less than a second old.
	advancedConfig = "[{rabbit,[{collect_statistics_interval,400},{quorum_tick_interval,400}]}]."
	erlangFlags    = "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none -kernel inet_dist_use_interface {127,0,0,1}"
)

// startRabbitMQ starts one node. Its fact "env" is the environment in which rabbitmqctl finds it.
func startRabbitMQ(t *testing.T) *harness.Server {
	bin, dir := filepath.Join(harness.Package(t, "rabbitmq"), "bin"), t.TempDir()
	amqp, http, mqtt, epmd, distribution := ports.For(t), ports.For(t), ports.For(t), ports.For(t), ports.For(t)
	config := fmt.Sprintf(`listeners.tcp.1 = %s
mqtt.listeners.tcp.1 = %s
management.tcp.ip = 127.0.0.1
management.tcp.port = %s
log.console.level = warning
`, amqp, mqtt, portOf(http))
	enabled := plugins
	if found, _ := filepath.Glob(filepath.Join(bin, "../lib/rabbitmq/plugins", delayPlugin+"*")); found != nil {
		enabled += "," + delayPlugin
	}
	files := map[string]string{
		"rabbitmq.conf": config, "advanced.config": advancedConfig, "plugins": "[" + enabled + "].",
		".erlang.cookie": "DIFFERENTIAL",
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o400); err != nil {
			t.Fatal(err)
		}
	}
	env := []string{
		"PATH=" + bin + ":/usr/bin:/bin", "HOME=" + dir, "LANG=C.UTF-8",
		"RUNNING_UNDER_SYSTEMD=true", // so that the script becomes the server
		"ERL_EPMD_ADDRESS=127.0.0.1", "ERL_EPMD_PORT=" + portOf(epmd), "RABBITMQ_DIST_PORT=" + portOf(distribution),
		"RABBITMQ_NODENAME=differential@localhost", "RABBITMQ_CONF_ENV_FILE=/dev/null",
		"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=" + erlangFlags, "RABBITMQ_CTL_ERL_ARGS=" + erlangFlags,
		"RABBITMQ_CONFIG_FILE=" + filepath.Join(dir, "rabbitmq.conf"),
		"RABBITMQ_ADVANCED_CONFIG_FILE=" + filepath.Join(dir, "advanced.config"),
		"RABBITMQ_ENABLED_PLUGINS_FILE=" + filepath.Join(dir, "plugins"),
		"RABBITMQ_MNESIA_BASE=" + dir, "RABBITMQ_LOG_BASE=" + dir, "RABBITMQ_LOGS=-",
		"RABBITMQ_PID_FILE=" + filepath.Join(dir, "pid"), "RABBITMQ_GENERATED_CONFIG_DIR=" + dir,
	}
	start := func(program string, args ...string) *harness.Process {
		cmd := exec.Command(filepath.Join(bin, program), args...)
		cmd.Env, cmd.Dir = env, dir
		return harness.StartProcess(t, cmd)
	}
	start("epmd", "-address", "127.0.0.1", "-port", portOf(epmd)).AwaitListener(epmd)
	node := start("rabbitmq-server")
	for _, addr := range []string{http, mqtt, amqp} {
		node.AwaitListener(addr)
	}
	return &harness.Server{
		Addrs: map[string][]string{amqpListener: {amqp}, httpListener: {http}, mqttListener: {mqtt}},
		Facts: map[string]string{
			"ctl": filepath.Join(bin, "rabbitmqctl"), "env": strings.Join(env, "\n"), "plugins": enabled,
		},
	}
}

func lacksDelayPlugin(server *harness.Server, s harness.Scenario) bool {
	return strings.Contains(s.String(), " x-delayed-message") && !strings.Contains(server.Facts["plugins"], delayPlugin)
}

func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}
