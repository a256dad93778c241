package main

import (
	"strings"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func testByKey(t *inputTest) {
	t.topic("by-key", "key.index=true", "max.message.bytes=2000")
	t.topic("no-index")
	const produce, stored = "produce by-key --key a --if-last-offset", "appended 2 records to by-key/0: " +
		"the key's last offset is 1\n"
	for _, step := range []struct {
		stdin, args    string
		code           int
		stdout, stderr string
	}{
		{"", "get by-key a", cli.ExitNotFound, "", "no record"},
		{"", "get by-key a --history", cli.ExitNotFound, "", "no record"},
		{"", "get no-index a", cli.ExitUsage, "", "key.index=true"},
		{"", "get by-key a -p 1", cli.ExitNotFound, "", "partition"},
		{"", "get by-key a -n 1", cli.ExitUsage, "", "--history"},
		{"x\ny\n", produce + " none --append-id 1", cli.ExitOK, stored, ""},
		{"x\ny\n", produce + " none --append-id 1", cli.ExitOK, stored, ""},
		{"z\n", produce + " 0", cli.ExitRefused, "", "last offset is 1"},
		{"z\n", produce + "=", cli.ExitUsage, "", "or none"},
		{"", produce + " 1", cli.ExitBadData, "", "no records"},
		{strings.Repeat("z\n", 500), produce + " 1", cli.ExitBadData, "", "max.message.bytes"},
		{"a:1\nb:2\n", "produce by-key --key-separator : --if-last-offset 1", cli.ExitBadData, "", "line 2"},
		{"z\n", "produce by-key --if-last-offset 1", cli.ExitUsage, "", "needs --key"},
		{"", "get by-key YQ== --key-base64 -o raw", cli.ExitOK, "y", ""},
		{"", "get by-key a --history --format %o=%s,", cli.ExitOK, "0=x,1=y,", ""},
		{"", "get by-key a --history -n 1", cli.ExitOK, "x\n", ""},
		{"", "get by-key a --history --from-offset 1", cli.ExitOK, "y\n", ""},
	} {
		got := t.cli(step.stdin, strings.Fields(step.args)...)
		if got.code != step.code || got.stdout != step.stdout || !strings.Contains(got.stderr, step.stderr) {
			t.Errorf("%s: %+v", step.args, got)
		}
	}
}
