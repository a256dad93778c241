package dispatch

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/queue"
)

var errShareUsed = api.Errorf(api.CodePolicyViolation,
	"the tenant has used up its share of the broker's memory for subscriptions: acknowledge messages or unsubscribe")

// allowance is what cursors may grow to at their tenant's queue.Pressure. docs/reference/limits.md lists the values.
type allowance struct {
	cursors int // of a partition
	ranges  int // of a subscription
}

func (l *leader) allowance() allowance {
	switch l.account.Pressure() {
	case queue.WithinShare:
		return allowance{cursors: subscriptionsMax, ranges: rangesMax}
	case queue.BeyondDouble:
		return allowance{cursors: 1, ranges: 100}
	}
	return allowance{cursors: 16, ranges: 1000}
}

// mayHave reports whether there is memory for new properties. It needs leader.control.
func (s *subscription) mayHave(properties []byte) bool {
	return len(properties) <= len(s.properties) || s.leader.account.Pressure() == queue.WithinShare
}
