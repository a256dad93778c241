package sessions

import (
	"context"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

func TestOnlyATakeoverIsReportedAsOne(t *testing.T) {
	for name, c := range map[string]struct {
		first state.Outcome
		later error
	}{
		"a stalled outbox": {state.NoSpace, errEarlierFailed},
		"full outboxes":    {state.Congested, errEarlierFailed},
		"a takeover":       {state.Fenced, mqtt.ErrTakenOver},
	} {
		x := &session{space: &space{tenant: tenancy.Default}, req: mqtt.ConnectRequest{Wake: func() {}}}
		x.appending, x.stopAppending = context.WithCancel(t.Context())
		outcomes := []state.Outcome{c.first, state.Fenced, state.Fenced}
		x.started = len(outcomes)
		var got []error
		for _, outcome := range outcomes {
			p := &publication{message: &mqtt.Message{Topic: "a"}, done: func(err error) { got = append(got, err) }}
			x.finish(p, outcomeErrors[outcome])
		}
		if want := []error{outcomeErrors[c.first], c.later, c.later}; !slices.Equal(got, want) {
			t.Errorf("%s: the publications ended with %v, want %v", name, got, want)
		}
	}
}
