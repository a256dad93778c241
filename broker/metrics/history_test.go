package metrics

import (
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// TestUnknownIsNotZero: a group that came with a lag has not fallen behind within a step.
func TestUnknownIsNotZero(t *testing.T) {
	s, now := New("test"), time.Now()
	step := func(lags ...Lag) map[string][]int64 {
		now = now.Add(api.HistoryStep)
		s.Remember(now, Disk{}, lags)
		lines := map[string][]int64{}
		for _, one := range s.History(api.HistoryRequest{Type: api.ResourceGroup, Points: 3}) {
			if one.Measure == api.Lag {
				lines[one.Name] = one.Points
			}
		}
		return lines
	}
	step(Lag{Group: "known"})
	step(Lag{Group: "known"})
	got := step(Lag{Group: "known", Records: 7}, Lag{Group: "new", Records: 500})
	if !slices.Equal(got["known"], []int64{0, 0, 7}) || !slices.Equal(got["new"], []int64{500}) {
		t.Errorf("%v", got)
	}
	if got := step(Lag{Group: "new", Records: 510}); len(got) != 1 || !slices.Equal(got["new"], []int64{500, 510}) {
		t.Errorf("%v", got)
	}
	if got := step(Lag{Group: "new", Records: -1}); !slices.Equal(got["new"], []int64{500, 510, unknown}) {
		t.Errorf("%v", got)
	}
}

// A step is never exactly as long as planned, so a steady rate is measured a little above or below its value.
func TestRatesAreRounded(t *testing.T) {
	r := remembered{ring: &ring{1.99, 2.01, 0.1, 0}}
	if got, want := r.newest(3, 4), []int64{2, 2, 1, 0}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
