package main

import (
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// expectOffers completes the last word of a line, as a shell does. Files must not be offered.
func expectOffers(t *testing.T, line string, want ...string) {
	t.Helper()
	got := runCLI(t, "", append([]string{cobra.ShellCompRequestCmd}, strings.Split(line, " ")...)...)
	expected := result{stdout: strings.Join(append(want, ":4\n"), "\n"),
		stderr: "Completion ended with directive: ShellCompDirectiveNoFileComp\n"} // shells discard this line
	if got != expected {
		t.Errorf("%q: %+v, want %q", line, got, want)
	}
}

func TestCompletionOffersNames(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	dir := t.TempDir()
	d := startDev(t, dir, "--secure")
	defer d.stop(t)
	schema := filepath.Join(dir, "schema.avsc")
	write(t, schema, `"string"`)
	connect := "--brokers " + d.grpc + " --tls-dir " + filepath.Join(dir, "clients")
	for _, line := range []string{
		"profile add dev --use " + connect, "topic create orders -p 1", "topic create offers -p 1",
		"queue create mails --dead-letter none", "produce orders",
		"consume orders -g billing --until end", "consume orders -g bi\n:0 --until end",
		"schema register orders-value " + schema, "user set ada", "tenant create acme",
	} {
		if got := runCLI(t, "hello\n", strings.Split(line, " ")...); got.code != cli.ExitOK {
			t.Fatalf("%s: %+v", line, got)
		}
	}
	for line, want := range map[string]string{
		"topic describe o": "offers orders", "consume or": "orders", "topic consume or": "orders",
		"topics delete of": "offers", "acl add --topic=or": "orders", "queue redrive mails --to or": "orders",
		"queue stats ": "mails", "queue subscribe of": "offers",
		"topic pause-reader orders b": "billing",
		"group describe b":            "billing", "consume orders -g b": "billing",
		"group reset-offsets billing --topics or": "orders",
		"schema get ": "orders-value", "user delete ad": "ada", "tenant describe ": "acme",
		"cluster decommission ": "1 2 3", "topic create o": "", "tenant create ": "",
		"topic describe " + connect + " or":          "orders",
		"topic describe --brokers " + d.grpc + " or": "", // as for the command itself, --brokers leaves the profile out
	} {
		expectOffers(t, line, strings.Fields(want)...)
	}
}

func TestCompletionWithoutABroker(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	line := "topic describe --timeout 24h --brokers " + silent.Addr().String() + " "
	expectOffers(t, line)
	_ = silent.Close()
	expectOffers(t, line)
	expectOffers(t, "topic describe --profile missing ")
}

// TestEveryArgumentIsCompleted fails for a new kind of argument, until it has a lister or is listed here.
func TestEveryArgumentIsCompleted(t *testing.T) {
	notNames := strings.Fields(`FILE DIR SOURCE TARGET URL ADDRESS HOST ID KEY MESSAGE TEXT LIMIT OPERATION NEW-TOPIC
		PARTITION@OFFSET TOPIC/PARTITION TOPIC/PARTITION=BROKER, TOPIC/PARTITION=cancel
		| -- PROGRAM ARGUMENT --lost BROKERS SUBSCRIPTION`)
	walkCommands(rootCommand(new(cli.App)), func(cmd *cobra.Command) {
		path := strings.TrimPrefix(cli.Canonical(cmd).CommandPath(), "flotilla ")
		if strings.HasPrefix(path, "profile") || path == "certs client" { // these names are not a cluster's
			return
		}
		for _, word := range argumentWords(cmd) {
			word = strings.TrimSuffix(word, "...")
			completed := cmd.ValidArgsFunction != nil && listerOf(path, word) != nil
			if !completed && !slices.Contains(notNames, word) {
				t.Errorf("%s: %s is not completed", path, word)
			}
		}
	})
}
