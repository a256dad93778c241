package main

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// TestChangesAndFilters shares one cluster between the commands that say what changed and consume --filter.
func TestChangesAndFilters(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	const (
		avro   = `{"type":"record","name":"O","fields":[{"name":"who","type":"string"},{"name":"n","type":"int"}]}`
		orders = `{"who":"ada","n":1}` + "\n" + `{"who":"bob","n":2}` + "\n" + `{"who":"ada","n":3}` + "\n" +
			`{"who":"bob","n":4}` + "\n"
		search = "consume orders --until end -f %o, "
		quota  = "the quota of client ID c\n"
	)
	for _, step := range []struct{ stdin, args, want string }{
		{"", "topic create orders --partitions 1 --set retention.ms=3600000", ""},
		{avro, "schema register orders-value -", ""},
		{orders, "produce orders --value-subject orders-value --header region=eu", ""},
		{"", search + "--filter .who=ada", "0,2,"},
		{"", search + "--filter .who=bob --filter .n=4 --filter header:region=eu", "3,"},
		{"", search + "--filter .who=bob --count 1 --group g", "1,"},
		{"", search + "--group g", "2,3,"},
		{"", "topic alter orders --set retention.ms=2h --partitions 2",
			"changed topic orders\n  partitions: 1 -> 2\n  retention.ms: 3600000 -> 7200000\n"},
		{"", "topic alter orders --set retention.ms=2h", "nothing changed in topic orders\n"},
		{"", "quota set --client-id c --produce-bytes 1000", "changed " + quota + "  producer_byte_rate: none -> 1000\n"},
		{"", "quota set --client-id c --produce-bytes 1000", "nothing changed in " + quota},
		{"", "quota remove --client-id c", "changed " + quota + "  producer_byte_rate: 1000 -> none\n"},
	} {
		got := runCLI(t, step.stdin, append(strings.Fields(step.args), "--brokers", d.grpc)...)
		if got.code != cli.ExitOK || step.want != "" && got.stdout != step.want {
			t.Fatalf("%s: want %q: %+v", step.args, step.want, got)
		}
	}
}

func TestBlankFilterIsRefused(t *testing.T) {
	got := runCLI(t, "", "consume", "orders", "--filter", " ", "--brokers", "127.0.0.1:1")
	if got.code != cli.ExitUsage || !strings.Contains(got.stderr, "only white space") {
		t.Errorf("%+v", got)
	}
}
