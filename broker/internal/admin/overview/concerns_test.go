package overview

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

var growing = []int64{100, 200, 300, 400}

// running describes a group whose member has last committed some time ago.
func running(name string, quiet time.Duration) api.GroupDescription {
	var o api.GroupOffset
	o.MemberID, o.LagTime, o.CommitTime = "m", time.Hour, time.Now().Add(-quiet).UnixMilli()
	o.GrowthTime = time.Now().UnixMilli()
	return api.GroupDescription{Group: name, Members: []api.GroupMember{{MemberID: "m"}}, Offsets: []api.GroupOffset{o}}
}

// nightlyJobs has many idle groups that are further behind than its stuck one.
type nightlyJobs struct {
	api.Broker
	// draining makes them running groups whose lag falls.
	draining bool
}

func (b nightlyJobs) ListGroups(context.Context) (list []api.GroupSummary, _ error) {
	for i := range 2 * concernsMax {
		list = append(list, api.GroupSummary{Group: fmt.Sprint("nightly-", i)})
		if b.draining {
			list[i].Members = 1
		}
	}
	return append(list, api.GroupSummary{Group: "stuck", Members: 1}), nil
}

func (b nightlyJobs) History(ctx context.Context, req api.HistoryRequest) (series []api.Series, _ error) {
	groups, err := b.ListGroups(ctx)
	for i, g := range groups {
		if req.Name != "" && req.Name != g.Group {
			continue
		}
		lag := growing
		if b.draining && g.Group != "stuck" {
			lag = []int64{400, 300, 200, 100}
		}
		series = append(series, api.Series{Name: g.Group, Measure: api.Lag, Points: lag},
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

func TestDrainingGroupsHideNoStuckOne(t *testing.T) {
	found := groupConcerns(t.Context(), nightlyJobs{draining: true})
	if len(found) != 1 || found[0].Reader.Name != "stuck" {
		t.Errorf("got %+v", found)
	}
}

func TestUncheckedGroupsAreReported(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if got := groupConcerns(ctx, nightlyJobs{}); len(got) != 1 || got[0].What != "The groups could not be checked." {
		t.Errorf("got %+v", got)
	}
}
