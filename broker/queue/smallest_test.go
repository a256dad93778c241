package queue

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

// The smallest allowances of a replica add up to a constant, so the limits on partitions bound their sum on a broker.
// docs/internals/memory.md has the figure.
func TestSmallestAllowancesOfAReplica(t *testing.T) {
	const most = 64 << 10
	for name, s := range map[string]Settings{"plain": {}, "ordered": {Order: true}, "fair": {Fair: true},
		"priorities": {Priorities: true}, "deduplicated": {Order: true, FIFO: true, Dedup: time.Hour}} {
		s.Lock = time.Hour
		withQueue(t, s, func(t *testing.T, p *fakePartition) {
			others := p.underLimit()
			others.Add(pressureBytes[Exhausted])
			for i := range 25 {
				p.sendKeyed(1, fmt.Appendf(nil, "%0200d", i), dedupID(i))
				p.sendWith(3, record.Due(time.Now().Add(time.Minute)))
			}
			delivered := map[string]bool{}
			hoardAll := func() {
				p.hoard()
				for i := range 100 {
					req := TakeRequest{Group: fmt.Sprint(i / 3), Max: 1000, MaxBytes: 1 << 20}
					if api.CodeOf(p.service.AdmitSubscription(req.Group)) == api.CodePolicyViolation {
						continue
					}
					got, err := p.service.Take(t.Context(), req)
					if err != nil {
						t.Fatal(err)
					}
					if len(got) > 0 {
						delivered[req.Group] = true
					}
				}
				used, _ := others.pool.Usage()
				used -= pressureBytes[Exhausted]
				t.Logf("%s: %d bytes, and %d subscriptions have messages", name, used, len(delivered))
				if used > most {
					t.Errorf("%s: the replica is charged more than %d bytes", name, most)
				}
			}
			hoardAll()
			if len(delivered) != allowances[Exhausted].groups {
				t.Errorf("%s: %d subscriptions have got messages", name, len(delivered))
			}
			wake.Pause(t.Context(), 2*time.Minute)
			hoardAll()
		})
	}
}
