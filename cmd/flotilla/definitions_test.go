package main

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func TestDefinitionsAndRouting(t *testing.T) {
	addr := brokertest.Start(t, brokertest.Options{Brokers: 1}).Broker(1).GRPCAddr()
	const file = `{"queues":[{"name":"a\u001b[2J","durable":false}],"exchanges":[{"name":"r","type":"x-random"}],
		"bindings":[{"source":"amq.topic","destination":"a\u001b[2J","destination_type":"queue","arguments":{"n":1}}]}`
	for _, c := range []struct {
		command, want string
		code          int
	}{
		{"definitions import - --vhost / --dry-run --check", "x-random", cli.ExitBadData},
		{"routing queues", "no queues", 0},
		{"definitions import - --vhost /", "x-random", 0},
		{"routing queues", "(volatile)", 0},
		{"routing exchanges", "amq.fanout", 0},
		{"routing bindings -o json", `"arguments":{"n":1}`, 0},
		{"routing consumers -o json", `{"consumers":[]}`, 0},
		{"definitions export", `"name": "a\u001b[2J"`, 0},
	} {
		got := runCLI(t, file, append(strings.Fields(c.command), "--brokers", addr)...)
		if got.code != c.code || !strings.Contains(got.stdout, c.want) || strings.Contains(got.stdout, "\x1b") {
			t.Errorf("%s: %+v", c.command, got)
		}
	}
}
