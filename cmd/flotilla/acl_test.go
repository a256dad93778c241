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
