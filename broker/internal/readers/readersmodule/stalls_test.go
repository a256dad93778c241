package readersmodule

import (
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/rate"
)

func TestArrivalsCountOnlyWhereEachIsWork(t *testing.T) {
	s := &metadata.State{Topics: map[string]*metadata.Topic{
		"plain": {Settings: map[string]string{"queue": "true"}},
		"fifo":  {Settings: map[string]string{"queue": "true", "queue.dedup.ms": "300000"}},
	}}
	var meter rate.Meter
	meter.Add(rate.Published, 7)
	for r, want := range map[ref]int64{{Topic: "plain"}: 7, {Topic: "fifo"}: 0, {Topic: "plain", Name: "filtered"}: 0} {
		m := measure{ref: r, Rates: meter.Read()}
		if got := m.observation(s, time.Now()).Arrived; got != want {
			t.Errorf("%+v has %d arrivals, want %d", r, got, want)
		}
	}
}
