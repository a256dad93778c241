package groups

import (
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestUnknownLagIsNotZero(t *testing.T) {
	previous := []metrics.Lag{{Group: "g", Topic: "t", Records: 500, Time: time.Minute, Committed: 100}}
	for name, c := range map[string]struct {
		group        string
		offset       record.Offset
		lag, wantLag int64
		age, wantAge time.Duration
	}{
		"no answer":               {"g", 100, -1, 500, api.LagTimeUnknown, time.Minute},
		"no answer about the age": {"g", 100, 400, 400, api.LagTimeUnknown, time.Minute},
		"no answer, some commits": {"g", 300, -1, 300, api.LagTimeUnknown, 0},
		"no answer, caught up":    {"g", 700, -1, 0, api.LagTimeUnknown, 0},
		"the records expired":     {"g", 100, 0, 0, 0, 0},
		"another group":           {"h", 100, -1, 0, api.LagTimeUnknown, 0},
	} {
		o := api.GroupOffset{Lag: c.lag, LagTime: c.age}
		o.Topic, o.Offset = "t", c.offset
		sums, runs := sumLags([]string{c.group}, []api.GroupOffset{o})
		keepKnownLag(sums, runs, previous)
		if got := sums[0]; got.Records != c.wantLag || got.Time != c.wantAge {
			t.Errorf("%s: got %d and %v, want %d and %v", name, got.Records, got.Time, c.wantLag, c.wantAge)
		}
	}
}
