package console

import (
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestConcernOfGroup(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		quiet time.Duration
		grows bool
		want  string
	}{{time.Hour, false, "Group g is stuck"}, {time.Second, true, "Group g falls behind"}, {time.Second, false, ""}} {
		var o api.GroupOffset
		o.MemberID, o.LagTime, o.CommitTime = "m", time.Hour, now.Add(-c.quiet).UnixMilli()
		d := api.GroupDescription{Members: []api.GroupMember{{MemberID: "m", Since: now.Add(-time.Hour)}},
			Offsets: []api.GroupOffset{o}}
		row := groupRow{GroupSummary: api.GroupSummary{Group: "g"}, Trend: trend{Grows: c.grows}}
		if got, _, _ := strings.Cut(concernOfGroup(&row, &d, now).What, ":"); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
