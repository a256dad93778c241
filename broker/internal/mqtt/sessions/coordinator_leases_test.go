package sessions

import (
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
)

func TestSurveyEndsOnlyLeasesWithoutClients(t *testing.T) {
	const named, unnamed = 1, 2
	for name, c := range map[string]struct {
		found *surveyResult
		ended []uint64
	}{
		"no result yet":             {nil, nil},
		"all brokers have answered": {&surveyResult{named: []uint64{named}, others: presence.Gone}, []uint64{unnamed}},
		"a broker is cut off":       {&surveyResult{named: []uint64{named}, others: presence.Absent}, nil},
	} {
		silences := map[uint64]presence.Silence{}
		for _, lease := range []uint64{named, unnamed} {
			var s presence.Silence
			s.Add(cutOffTimeout, c.found.stateOf(lease))
			silences[lease] = s
		}
		var ended []uint64
		for _, change := range endedLeases(silences) {
			ended = append(ended, change.(*state.EndLease).Lease)
		}
		if !slices.Equal(ended, c.ended) {
			t.Errorf("%s: the leases %v end, want %v", name, ended, c.ended)
		}
	}
}
