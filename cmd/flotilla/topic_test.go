package main

import (
	"testing"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// TestHalfAnAlteration: the exit code for wrong usage promises that nothing was done.
func TestHalfAnAlteration(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	in.topic("orders")
	got := in.cli("", "topic", "alter", "orders", "--set", "retention.ms=123456", "--partitions", "1")
	if got.code != cli.ExitFailure {
		t.Errorf("%+v", got)
	}
	in.says(got, "the settings were changed", "must be more than that")
	if got := in.cli("", "topic", "alter", "orders", "--partitions", "1"); got.code != cli.ExitUsage {
		t.Errorf("without settings: %+v", got)
	}
}
