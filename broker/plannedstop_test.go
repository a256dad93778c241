package broker

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestWhichStopsCostAQuorum(t *testing.T) {
	type peers = map[api.BrokerID]stopState
	type ids = []api.BrokerID
	three, five := ids{1, 2, 3}, ids{1, 2, 3, 4, 5}
	waiting := stopState{Waiting: true}
	for name, c := range map[string]struct {
		voters        ids
		peers, before peers
		want          bool
	}{
		"all run":              {three, peers{1: {}, 3: {}}, nil, false},
		"one is down":          {three, peers{1: {}}, nil, true},
		"one catches up":       {three, peers{1: {}, 3: {Behind: true}}, nil, true},
		"one of five is down":  {five, peers{1: {}, 3: {}, 4: {}}, nil, false},
		"two of five are down": {five, peers{1: {}, 3: {}}, nil, true},
		"the quorum is lost":   {five, peers{1: {}}, nil, false},
		"one replica":          {ids{2}, peers{1: {}}, nil, false},
		"two replicas":         {ids{1, 2}, peers{1: {}}, nil, false},
		"it has no vote":       {ids{1, 3, 4}, peers{1: {}, 3: {}}, nil, false},
		"all stop":             {three, peers{1: waiting}, nil, false},
		"a lower ID waits":     {three, peers{1: waiting, 3: {}}, peers{1: waiting}, true},
		"a higher ID may stop": {three, peers{1: {}, 3: waiting}, nil, true},
		"a higher ID waits":    {three, peers{1: {}, 3: waiting}, peers{3: waiting}, false},
	} {
		if got := (stopPlan{self: 2, peers: c.peers, before: c.before}).costsQuorum(c.voters); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
