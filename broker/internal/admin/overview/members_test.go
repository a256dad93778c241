package overview

import (
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestTimeWithoutCommits(t *testing.T) {
	ago := func(minutes time.Duration) time.Time { return epoch.Add(-minutes * time.Minute) }
	for name, c := range map[string]struct {
		since, commit time.Time
		lag           time.Duration
		want          string
	}{
		"the records came after the commit": {ago(60), ago(30), 20 * time.Minute, "for 20 minutes"},
		"the commit came after the records": {ago(60), ago(10), 20 * time.Minute, "for 10 minutes"},
		"the member came last":              {ago(5), ago(30), 20 * time.Minute, "for 5 minutes"},
		"the member has just come":          {ago(1), ago(30), 20 * time.Minute, ""},
		"its arrival is unknown":            {time.Time{}, ago(30), 20 * time.Minute, "for 20 minutes"},
		"the age of the records is unknown": {ago(60), ago(30), api.LagTimeUnknown, ""},
	} {
		d := running("g", 0)
		d.Members[0].Since, d.Offsets[0].CommitTime, d.Offsets[0].LagTime = c.since, c.commit.UnixMilli(), c.lag
		got := QuietMembers(&d, epoch)
		if len(got) != min(len(c.want), 1) || len(got) > 0 && !strings.Contains(got[0].What, c.want) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestUrgentMemberComesFirst(t *testing.T) {
	d, other := running("g", time.Hour), running("g", 10*time.Minute)
	d.Offsets[0].GrowthTime = 0
	other.Members[0].MemberID, other.Offsets[0].MemberID = "growing", "growing"
	d.Members, d.Offsets = append(d.Members, other.Members...), append(d.Offsets, other.Offsets...)
	if c := concernOfGroup(&d, nil, time.Now()); !c.Urgent || !strings.HasPrefix(c.What, "Group g: growing ") {
		t.Errorf("got %+v", c)
	}
}

// A member that hangs keeps a rebalance from ending, and no partition has a member meanwhile.
func TestGroupFallsBehindDuringARebalance(t *testing.T) {
	d := running("g", time.Hour)
	d.State, d.Offsets[0].MemberID = "PreparingRebalance", ""
	lag := api.Series{Measure: api.Lag}
	for i := range int64(trendPoints) {
		lag.Points = append(lag.Points, 100*i)
	}
	if c := concernOfGroup(&d, []api.Series{lag}, time.Now()); !strings.Contains(c.What, "falls behind") {
		t.Errorf("got %+v", c)
	}
}
