package groups

import (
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
