package replicas

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/partition/transport/election"
)

func TestLeaderLogHasOneLineForEachReason(t *testing.T) {
	var out strings.Builder
	l := newLeaderLog(hclog.New(&hclog.LoggerOptions{Output: &out, DisableTime: true}))
	l.note("new/0", partition.Event{Type: partition.EventLeader, Term: election.FirstTerm, Reason: transport.ReasonNoLeader})
	l.note("deleted/0", partition.Event{Type: partition.EventNotLeader, Term: 3})
	for i := range 1000 {
		l.note(fmt.Sprint("orders/", i), partition.Event{Type: partition.EventLeader, Term: 3,
			Reason: transport.ReasonUnreachable, Replaced: raft.ServerAddress(fmt.Sprint(2 + i%2))})
	}
	l.flush()
	l.note("orders/7", partition.Event{Type: partition.EventNotLeader, Term: 3, Reason: partition.ReasonPreferred})
	l.flush()
	l.flush()
	const want = `[INFO]  this broker has become the leader of partitions: partitions=1000 first=orders/0 ` +
		`reason="the leader's broker was unreachable or silent" previous_leaders="2,3"
[INFO]  this broker no longer leads partitions: partitions=1 first=orders/7 reason="transferred to the preferred leader"
`
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", out.String(), want)
	}
}
