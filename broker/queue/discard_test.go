package queue

import (
	"fmt"
	"testing"
	"time"
)

func TestUnroutedDeadLettersDelayNoOthers(t *testing.T) {
	withPolicy(t, func(p *Policy) { p.TTL = 0 }, func(t *testing.T, p *fakePartition) {
		const unrouted = giveAtOnce + 1
		p.sendKeyed(unrouted, []byte(unfitKey))
		p.wantDead(5 * time.Second)
		p.send(1)
		p.wantDead(2*enforceEvery, fmt.Sprint(unrouted, " expired"))
		if c, err := p.service.Count(t.Context(), ""); err != nil || c.Dead != unrouted {
			t.Errorf("%+v, %v", c, err)
		}
	})
}
