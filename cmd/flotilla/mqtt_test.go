package main

import (
	"net"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/mqttclient"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// connectMQTT opens a persistent session of MQTT 3.1.1.
func connectMQTT(t *testing.T, addr, clientID string) {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_, err = mqttclient.Connect(conn, mqttclient.Login{ClientID: clientID})
	if err != nil {
		t.Fatal(err)
	}
}

func TestMQTTCommands(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		if err := cfg.SetOption("mqtt-addr", "127.0.0.1:0"); err != nil {
			t.Error(err)
		}
	}}).Broker(1)
	for _, id := range []string{"lamp", "sensor-1", "sensor-2"} {
		connectMQTT(t, b.Addr("mqtt"), id)
	}
	for _, step := range []struct {
		args string
		code int
		want string
	}{
		{"sessions", cli.ExitOK, "sensor-2"},
		{"sessions --prefix l -o json", cli.ExitOK, `"lamp"`},
		{"delete-sessions --yes", cli.ExitUsage, "either name"},
		{"delete-sessions lamp --prefix s --yes", cli.ExitUsage, "either name"},
		{"delete-sessions --prefix s --offline-for 0s --yes", cli.ExitUsage, "must be positive"},
		{"delete-sessions lamp", cli.ExitUsage, "--yes"},
		{"delete-sessions --offline-for 30d --yes", cli.ExitOK, "deleted 0 MQTT sessions"},
		{"delete-sessions --prefix sensor- --yes", cli.ExitOK, "deleted 2 MQTT sessions"},
		{"delete-sessions lamp sensor-1 --yes", cli.ExitNotFound, "deleted 1 MQTT session\n"},
		{"sessions -o json", cli.ExitOK, "[]"},
	} {
		got := runCLI(t, "", append(strings.Fields("mqtt "+step.args), "--brokers", b.GRPCAddr())...)
		if got.code != step.code || !strings.Contains(got.stdout+got.stderr, step.want) {
			t.Errorf("%s: %+v", step.args, got)
		}
	}
}
