package broker

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/health"
)

func TestDetour(t *testing.T) {
	cutFrom := func(peer api.BrokerID) *health.Report {
		return &health.Report{Aside: true, FailedLinks: []health.Link{{Peer: peer}}}
	}
	voters := map[api.BrokerID]raft.Server{1: {ID: "1"}, 2: {ID: "2"}, 3: {ID: "3"}}
	for name, c := range map[string]struct {
		view health.View
		want raft.ServerID
	}{
		"only the other reaches the voter in service": {health.View{1: cutFrom(3), 2: cutFrom(4)}, "2"},
		"the leader reaches it":                       {health.View{1: cutFrom(4), 2: cutFrom(3)}, ""},
		"neither reaches it":                          {health.View{1: cutFrom(3), 2: cutFrom(3)}, ""},
		"the leader reaches no voter":                 {health.View{1: cutFrom(3), 2: cutFrom(1)}, ""},
	} {
		var got raft.ServerID
		if via := detour(c.view, 1, voters); via != nil {
			got = via.ID
		}
		if got != c.want {
			t.Errorf("%s: the detour is %q, want %q", name, got, c.want)
		}
	}
}
