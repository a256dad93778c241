package queue

import (
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
)

func TestHighPrioritiesStarveNoOthers(t *testing.T) {
	set := func(p *Policy) { p.Priorities, p.OldestEvery = true, 3 }
	withPolicy(t, set, func(_ *testing.T, p *fakePartition) {
		p.send(3)
		p.sendWith(7, record.Priority(9))
		p.hold(4, 3, 4, 0, 5)
		p.fail()
		p.hold(1, 6)
		p.requeue(p.hold(1, 1)[0])
		p.hold(10, 1, 7, 8, 2, 9)
	})
}

func TestNormalPriorityThatIsNewerWaits(t *testing.T) {
	set := func(p *Policy) { p.Priorities, p.OldestEvery = true, 3 }
	withPolicy(t, set, func(_ *testing.T, p *fakePartition) {
		p.sendWith(4, record.Priority(9))
		p.send(1)
		p.hold(5, 0, 1, 2, 3, 4)
	})
}
