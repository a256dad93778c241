package topiccmd

import (
	"testing"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// A topic is not called ready while some of its partitions have no leader.
func TestLeaderlessPartitionsAreAnError(t *testing.T) {
	topic := client.TopicDescription{Topic: "t",
		Partitions: []client.PartitionDescription{{Partition: 0, Leader: 1}, {Partition: 1, Leader: -1, Problem: "no room"}}}
	err := ErrLeaderless(&topic)
	const want = "1 of 2 partitions without a leader, which cannot be used yet (t/1: no room); " +
		"'flotilla cluster status' shows when they can"
	if err == nil || err.Error() != want || cli.ExitCode(err) != cli.ExitUnavailable {
		t.Errorf("%v", err)
	}
	topic.Partitions[1].Leader = 2
	if err := ErrLeaderless(&topic); err != nil {
		t.Errorf("with leaders: %v", err)
	}
}
