package sessions

import (
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
)

func TestSurveyEndsOnlyLeasesWithoutClients(t *testing.T) {
	const older = 1 << 40
	named, restarted, other := leaseID(2<<40, 1), leaseID(3<<40, 1), leaseID(4<<40, 2)
	found := func(second presence.State) *surveyResult {
		return &surveyResult{[]uint64{named}, map[api.BrokerID]presence.State{1: presence.Gone, 2: second}}
	}
	for name, c := range map[string]struct {
		found *surveyResult
		ended []uint64
	}{
		"no result yet":             {nil, nil},
		"all brokers have answered": {found(presence.Gone), []uint64{older, restarted, other}},
		"a broker is cut off":       {found(presence.Absent), []uint64{restarted}},
	} {
		silences := map[uint64]presence.Silence{}
		for _, lease := range []uint64{older, named, restarted, other} {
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
