package groups

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/metrics"
)

func TestAbandonedGroupsDisplaceNoLargeLag(t *testing.T) {
	uses := []groupUse{
		{name: "older", last: time.Unix(2, 0)}, {name: "newer", last: time.Unix(3, 0)}, {name: "dead", last: time.Unix(1, 0)},
	}
	sortStopped(uses, []metrics.Lag{{Group: "dead", Records: 1000}})
	if uses[0].name != "dead" || uses[1].name != "newer" {
		t.Errorf("the order is %v", uses)
	}
}

func TestEveryStoppedGroupHasItsTurn(t *testing.T) {
	var uses []groupUse
	for i := range 2*metrics.LagsMax + 1 {
		uses = append(uses, groupUse{name: fmt.Sprint("job-", i), last: time.Unix(int64(i), 0)})
	}
	turns, from := map[string]int{}, ""
	for range 6 {
		var turn []groupUse
		turn, from = takeTurn(uses, from)
		if len(turn) > metrics.LagsMax {
			t.Fatalf("a sample counts %d groups", len(turn))
		}
		for _, use := range turn {
			turns[use.name]++
		}
		sortStopped(uses, nil, []metrics.Lag{{Group: "job-0", Records: 1}})
		if uses[0].name != "job-0" {
			t.Fatalf("%s comes before the oldest group, which lags", uses[0].name)
		}
	}
	for _, use := range uses {
		if turns[use.name] != 2 {
			t.Fatalf("%s had %d turns in six samples", use.name, turns[use.name])
		}
	}
}
