package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func TestConnectionCommands(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	in.topic("jobs", "queue=true")
	var list struct{ Connections []struct{ ID string } }
	listed := in.cli("", "connection", "list", "--protocol", "grpc", "-o", "json")
	if err := json.Unmarshal([]byte(listed.stdout), &list); err != nil || len(list.Connections) == 0 {
		t.Fatalf("the command's own connection is missing: %+v, %v", listed, err)
	}
	for _, step := range []struct {
		code        int
		args, shows string
	}{
		{cli.ExitOK, "topic producers jobs", "No producers"},
		{cli.ExitOK, "queue send jobs", ""},
		{cli.ExitOK, "topic producers jobs", "grpc"},
		{cli.ExitOK, "topic producers jobs -o json", `"protocol":"grpc"`},
		{cli.ExitNotFound, "topic producers nothing", "nothing"},
		{cli.ExitOK, "connection list --order newest", "grpc"},
		{cli.ExitOK, "connection list --login nobody", "No connection matches"},
		{cli.ExitNotFound, "connection describe 1-1", "no connection"},
		{cli.ExitUsage, "connection close 1-1", "--yes"},
	} {
		got := in.cli("a\n", strings.Fields(step.args)...)
		text := strings.ReplaceAll(got.stdout+got.stderr, `": `, `":`)
		if got.code != step.code || !strings.Contains(text, step.shows) {
			t.Fatalf("%s: %+v; want code %d and %q", step.args, got, step.code, step.shows)
		}
	}
}
