package presence

import (
	"context"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestBrokerIsAbsentOnlyIfOthersMissIt(t *testing.T) {
	var own State
	var missed bool
	w := Witnesses{Own: func(api.BrokerID) State { return own },
		Miss: func(context.Context, api.BrokerID) bool { return missed },
		Go:   func(ask func(context.Context)) { ask(t.Context()) }}
	for _, c := range []struct {
		own    State
		missed bool
		want   State
	}{{Absent, false, Stalled}, {Absent, true, Absent}, {Stalled, true, Stalled}, {Heard, true, Heard}} {
		own, missed = c.own, c.missed
		if got := w.Of(1); got != c.want {
			t.Errorf("%+v: the state is %d", c, got)
		}
	}
}
