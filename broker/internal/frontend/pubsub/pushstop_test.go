package pubsub

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// slowPush is an endpoint that takes a while, and the broker that notes the settlement.
type slowPush struct {
	api.Broker
	takes    time.Duration
	accepted bool
}

func (p *slowPush) RoundTrip(r *http.Request) (*http.Response, error) {
	if !wake.Pause(r.Context(), p.takes) {
		return nil, r.Context().Err()
	}
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
}

func (p *slowPush) SettleMessages(_ context.Context, _ api.QueueRef, list []api.Settlement) ([]error, error) {
	p.accepted = list[0].Verb == api.SettleAccept
	return nil, nil
}

func TestStopWaitsForPushes(t *testing.T) {
	for name, test := range map[string]struct {
		takes           time.Duration
		stops, accepted bool
	}{
		"the broker stops":         {pushGrace / 2, true, true},
		"the endpoint hangs":       {2 * pushGrace, true, false},
		"the subscription changes": {pushGrace / 2, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := &slowPush{takes: test.takes}
			s := &pushed{pusher: newPusher(p, hclog.NewNullLogger()), set: map[string]string{pushNote: "http://127.0.0.1:0"}}
			s.lock, s.client.Transport = time.Minute, p
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			if test.stops {
				s.stopping = ctx.Done()
			}
			s.deliver(ctx, &api.Delivery{Token: make(api.MessageToken, api.MessageTokenBytes)})
			if p.accepted != test.accepted {
				t.Errorf("%s: accepted is %t", name, p.accepted)
			}
		})
	}
}
