package pool

import "testing"

func TestEachShareLeavesRoomForTheNext(t *testing.T) {
	const limit = 1600
	var s Shares[int]
	taken := map[Holder[int]]int64{}
	for _, step := range []struct {
		holder Holder[int]
		stops  string
		total  int64
	}{
		{Holder[int]{User: "a", Connection: 1}, "connection", limit * 3 / 4},
		{Holder[int]{User: "a", Connection: 2}, "user", limit * 7 / 8},
		{Holder[int]{User: "b", Connection: 3}, "tenant", limit * 15 / 16},
		{Holder[int]{Tenant: "acme", User: "a", Connection: 4}, "connection", limit * 63 / 64},
	} {
		exceeded := func() string { return s.Exceeded(step.holder, 1, limit-s.Total(), limit) }
		for exceeded() == "" {
			s.Add(step.holder, 1)
			taken[step.holder]++
		}
		if exceeded() != step.stops || s.Total() != step.total {
			t.Errorf("%+v: the share of the %s ended at %d", step, exceeded(), s.Total())
		}
	}
	for h, bytes := range taken {
		s.Add(h, -bytes)
	}
	if s.total != 0 || len(s.tenants)+len(s.users)+len(s.connections) > 0 {
		t.Errorf("%+v remains", s)
	}
}
