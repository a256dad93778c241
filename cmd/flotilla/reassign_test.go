package main

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// TestReassignInPart: the command fails, but not as if nothing had been done.
func TestReassignInPart(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	in.topic("good")
	in.topic("bad")
	got := in.cli("", "topic", "reassign", "good/0=1,2", "bad/0=1,1")
	if got.code != cli.ExitFailure || !strings.HasPrefix(got.stdout, "good/0\naccepted new assignments for 1 partition;") {
		t.Errorf("one of two is refused: %+v", got)
	}
	in.says(got, "bad/0")
	if got := in.cli("", "topic", "reassign", "--wait"); got.stdout != "no partition is being reassigned\n" {
		t.Errorf("after waiting: %+v", got)
	}
	if got := in.cli("", "topic", "reassign", "bad/0=1,1"); got.code != cli.ExitFailure || got.stdout != "" {
		t.Errorf("all are refused: %+v", got)
	}
}
