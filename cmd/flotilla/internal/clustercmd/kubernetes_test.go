package clustercmd

import (
	"testing"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func TestCheckDrained(t *testing.T) {
	for _, c := range []struct {
		broker     client.BrokerStatus
		controller int32
		code       int
	}{
		{client.BrokerStatus{ID: 3, State: client.BrokerDrained}, 0, cli.ExitOK},
		{client.BrokerStatus{ID: 3, State: client.BrokerDrained}, -1, cli.ExitUnavailable},
		{client.BrokerStatus{ID: 3, State: client.BrokerDraining}, 0, cli.ExitRefused},
		{client.BrokerStatus{ID: 4, State: "failed"}, 0, cli.ExitRefused},
		{client.BrokerStatus{ID: 2, State: "failed"}, 0, cli.ExitOK},
		{client.BrokerStatus{ID: 100, State: "alive"}, 0, cli.ExitOK}, // not in the StatefulSet
	} {
		s := client.ClusterStatus{Controller: c.controller, Brokers: []client.BrokerStatus{c.broker}}
		if err := checkDrained(&s, 5, 3, "flotilla"); cli.ExitCode(err) != c.code {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
