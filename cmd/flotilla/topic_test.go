package main

import (
	"testing"

	"github.com/flotilla-log/flotilla/client"
)

// A topic is not called ready while some of its partitions have no leader.
func TestLeaderlessPartitionsAreAnError(t *testing.T) {
	topic := client.TopicDescription{Topic: "t",
		Partitions: []client.PartitionDescription{{Partition: 0, Leader: 1}, {Partition: 1, Leader: -1, Problem: "no room"}}}
	err := errLeaderless(&topic)
	const want = "1 of 2 partitions without a leader, which cannot be used yet (t/1: no room); 'flotilla cluster status' shows when they can"
	if err == nil || err.Error() != want || exitCode(err) != exitUnavailable {
		t.Errorf("%v", err)
	}
	topic.Partitions[1].Leader = 2
	if err := errLeaderless(&topic); err != nil {
		t.Errorf("with leaders: %v", err)
	}
}

// TestHalfAnAlteration: the exit code for wrong usage promises that nothing was done.
func TestHalfAnAlteration(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	in.topic("orders")
	got := in.cli("", "topic", "alter", "orders", "--set", "retention.ms=123456", "--partitions", "1")
	if got.code != exitFailure {
		t.Errorf("%+v", got)
	}
	in.says(got, "the settings were changed", "must be more than that")
	if got := in.cli("", "topic", "alter", "orders", "--partitions", "1"); got.code != exitUsage {
		t.Errorf("without settings: %+v", got)
	}
}
