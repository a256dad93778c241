package overview

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

var growing, steady = []int64{100, 200, 300, 400}, []int64{400, 400, 400, 400}

// running describes a group whose member has last committed some time ago.
func running(name string, quiet time.Duration) api.GroupDescription {
	var o api.GroupOffset
	o.MemberID, o.LagTime, o.CommitTime = "m", time.Hour, time.Now().Add(-quiet).UnixMilli()
	return api.GroupDescription{Group: name, Members: []api.GroupMember{{MemberID: "m"}}, Offsets: []api.GroupOffset{o}}
}

func TestConcernOfGroup(t *testing.T) {
	for _, c := range []struct {
		group  api.GroupDescription
		lag    []int64
		want   string
		urgent bool
	}{
		{running("g", time.Hour), steady, "Group g is stuck: a member commits nothing despite lag.", true},
		{running("g", 0), growing, "Group g falls behind: its lag grows by 1,200 a minute.", true},
		{running("g", 0), steady, "", false},
		{api.GroupDescription{Group: "g"}, growing, "Group g has no members: its lag is 400 records.", false},
	} {
		if got := concernOfGroup(&c.group, c.lag, time.Now()); got.What != c.want || got.Urgent != c.urgent {
			t.Errorf("got %+v, want %q", got, c.want)
		}
	}
}

// nightlyJobs has many idle groups that are further behind than its stuck one.
type nightlyJobs struct{ api.Broker }

func (nightlyJobs) ListGroups(context.Context) (list []api.GroupSummary, _ error) {
	for i := range 2 * concernsMax {
		list = append(list, api.GroupSummary{Group: fmt.Sprint("nightly-", i)})
	}
	return append(list, api.GroupSummary{Group: "stuck", Members: 1}), nil
}

func (b nightlyJobs) History(ctx context.Context, _ api.HistoryRequest) (series []api.Series, _ error) {
	groups, err := b.ListGroups(ctx)
	for i, g := range groups {
		series = append(series, api.Series{Name: g.Group, Measure: api.Lag, Points: growing},
			api.Series{Name: g.Group, Measure: api.LagTime, Points: []int64{time.Hour.Milliseconds() - int64(i)}})
	}
	return series, err
}

func (nightlyJobs) DescribeGroup(_ context.Context, name string) (api.GroupDescription, error) {
	if name == "stuck" {
		return running(name, time.Hour), nil
	}
	return api.GroupDescription{Group: name}, nil
}

func TestIdleGroupsHideNoStuckOne(t *testing.T) {
	found := groupConcerns(t.Context(), nightlyJobs{})
	if len(found) != concernsMax || found[0].Reader.Name != "stuck" || !found[0].Urgent || found[1].Urgent {
		t.Errorf("got %+v", found)
	}
}

func TestFullDisks(t *testing.T) {
	var series []api.Series
	for id, free := range []int64{6 << 30, 4 << 30} {
		series = append(series, api.Series{Broker: api.BrokerID(id), Measure: api.DiskFree, Points: []int64{free}},
			api.Series{Broker: api.BrokerID(id), Measure: api.DiskTotal, Points: []int64{100 << 30}})
	}
	if got := fullDisks(series); len(got) != 1 || !strings.Contains(got[0].What, "1 is almost full: only 4.0 GiB") {
		t.Errorf("got %+v", got)
	}
}

func TestUncheckedGroupsAreReported(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if got := groupConcerns(ctx, nightlyJobs{}); len(got) != 1 || got[0].What != "The groups could not be checked." {
		t.Errorf("got %+v", got)
	}
}
