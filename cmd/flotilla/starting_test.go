package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func TestLoneBrokerSaysWhyItIsNotReady(t *testing.T) {
	c := brokertest.Start(t, brokertest.Options{})
	for _, id := range c.Running() {
		c.Crash(id)
	}
	c.Launch(1)
	const why = "waiting for a metadata quorum, which needs 2 of the brokers"
	file := filepath.Join(t.TempDir(), "diagnostics.zip")
	for _, tt := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"health", "--timeout", "30s"}, cli.ExitUnhealthy, why},
		{[]string{"health", "--ready", "--wait", "100ms"}, cli.ExitUnhealthy, why},
		{[]string{"health", "--wait", "-1s"}, cli.ExitUsage, ""},
		{[]string{"cluster", "status", "--check"}, cli.ExitUnhealthy, why},
		{[]string{"cluster", "diagnose", file, "--profile", "0"}, 0, file + "\n"},
	} {
		r := runCLI(t, "", append(tt.args, "--brokers", c.Broker(1).GRPCAddr())...)
		if r.code != tt.code || !strings.Contains(r.stdout, tt.want) {
			t.Errorf("%v: %+v", tt.args, r)
		}
	}
	c.Launch(2)
	r := runCLI(t, "", "health", "--ready", "--wait", "1m", "--brokers", c.Broker(1).GRPCAddr())
	if err := c.Broker(1).CaughtUp(); r.code != cli.ExitOK || err != nil {
		t.Errorf("after waiting for readiness: %+v, %v", r, err)
	}
}
