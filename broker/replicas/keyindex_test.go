package replicas

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition"
)

func TestWaitForKeyIndexIsBounded(t *testing.T) {
	var d duties
	now, followers := time.Now(), []partition.Follower{{}, {}, {Server: raft.Server{Suffrage: raft.Nonvoter}}}
	if !d.mayAwaitKeyIndex(followers, 3, now) {
		t.Error("the move of a healthy partition does not wait")
	}
	if d.mayAwaitKeyIndex(followers, 3, now.Add(keyIndexWaitMax)) {
		t.Error("the move waits beyond the limit")
	}
	if followers[0].Gone = true; d.mayAwaitKeyIndex(followers, 3, now) {
		t.Error("the replacement of a lost voter waits")
	}
}
