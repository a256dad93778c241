package replicas

import (
	"io"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition"
)

func TestDelayOf(t *testing.T) {
	type local = partition.Status
	leader := Status{Leads: true, LastIndex: 10, HighWatermark: 5}
	for name, tt := range map[string]struct {
		local  local
		target Status
		want   delay
	}{
		"level":                {local{Leader: "2", CommitIndex: 10, HighWatermark: 5}, leader, noDelay},
		"busy":                 {local{Leader: "2", CommitIndex: 90, HighWatermark: 80}, leader, noDelay},
		"divergent tail":       {local{Leader: "2", LastIndex: 20, CommitIndex: 9, HighWatermark: 5}, leader, behind},
		"not applied":          {local{Leader: "2", CommitIndex: 10, HighWatermark: 4}, leader, behind},
		"no answer":            {local{Leader: "2", CommitIndex: 10, HighWatermark: 5}, Status{}, behind},
		"no leader":            {local{CommitIndex: 10, HighWatermark: 5}, leader, leaderless},
		"candidate":            {local{State: raft.Candidate, CommitIndex: 10, HighWatermark: 5}, leader, leaderless},
		"defeated, behind":     {local{Leader: "2", State: raft.Candidate}, leader, behind},
		"defeated":             {local{Leader: "2", State: raft.Candidate, CommitIndex: 10}, Status{Leads: true}, noDelay},
		"elected, not serving": {local{Leader: "1", State: raft.Leader}, Status{}, leaderless},
		"leader":               {local{Leader: "1", State: raft.Leader, Ready: true}, Status{}, noDelay},
		"failed":               {local{Ready: true, Err: io.EOF}, leader, notOpen},
	} {
		if got := delayOf(tt.local, tt.target); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
