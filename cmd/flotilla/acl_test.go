package main

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// TestACLFlagGivenTwice: Kafka's tool takes several topics or principals so. Only the last one would be denied here.
func TestACLFlagGivenTwice(t *testing.T) {
	for _, flag := range []string{"--principal", "--topic", "--group", "--transactional-id", "--host"} {
		for _, command := range []string{"add", "remove"} {
			got := runCLI(t, "", "acl", command, "--deny", flag, "a", flag, "b", "--brokers", ",")
			if got.code != cli.ExitUsage || !strings.Contains(got.stderr, "given twice") {
				t.Errorf("%s %s: %+v", command, flag, got)
			}
		}
	}
}

func TestACLExplainNamesResourcesAsAddDoes(t *testing.T) {
	d := startDev(t, t.TempDir())
	explain := func(args string) result {
		return runCLI(t, "", append(strings.Fields("acl explain "+args), "--brokers", d.grpc)...)
	}
	for args, want := range map[string]string{
		"write --topic orders":                  "write topic orders",
		"write --topic orders --resource topic": "write topic orders",
		"read --group billing":                  "read group billing",
		"read --resource group --name billing":  "read group billing",
		"write --transactional-id payments":     "write transactional-id payments",
		"read --subject orders-value":           "read subject orders-value",
		"write --mqtt-topic sensors/kitchen":    "write mqtt-topic sensors/kitchen",
		"mqtt-subscribe --mqtt-topic sensors/#": "read mqtt-topic sensors/#",
		"alter --cluster":                       "alter cluster kafka-cluster",
	} {
		if got := explain(args); got.code != cli.ExitOK || !strings.Contains(got.stdout, "\n"+want+": allowed\n") {
			t.Errorf("%s: %+v, want %q", args, got, want)
		}
	}
	for args, want := range map[string]string{
		"read --topic orders --group billing":   "--topic and --group name two resources",
		"read --topic orders --vhost shop":      "a virtual host applies only to",
		"amqp-consume --name a --routing-key b": "a routing key applies only to",
		"amqp-consume --group billing":          "does not apply to amqp-consume",
		"alter --resource cluster --name east":  "takes no name",
		"read --mqtt-topic a --name b":          "--mqtt-topic replaces --resource and --name",
		"read --group billing --resource topic": "--group replaces --resource and --name",
	} {
		if got := explain(args); got.code != cli.ExitUsage || !strings.Contains(got.stderr, want) {
			t.Errorf("%s: %+v, want %q", args, got, want)
		}
	}
}
