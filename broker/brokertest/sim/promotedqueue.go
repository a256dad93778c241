package sim

import (
	"context"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
)

// acceptedMessages has the offsets whose acceptance either cluster of a switchover has acknowledged.
type acceptedMessages struct {
	mu      sync.Mutex
	offsets map[int64]int // with the number of acknowledgements up to that one
}

func (a *acceptedMessages) add(offset int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.offsets == nil {
		a.offsets = map[int64]int{}
	}
	if a.offsets[offset] == 0 {
		a.offsets[offset] = len(a.offsets) + 1
	}
}

func (a *acceptedMessages) count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.offsets)
}

// among reports whether an offset is one of the first count that were acknowledged.
func (a *acceptedMessages) among(offset int64, count int) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.offsets[offset] > 0 && a.offsets[offset] <= count
}

// consume works on a subscription in one cluster. The rule: neither cluster delivers a message after either has
// acknowledged its acceptance. The first message of each receive stays locked, so that others are settled behind it.
func (p *promoted) consume(s side) {
	ref := api.QueueRef{Queue: p.tp.Topic, Subscription: "workers"}
	for n := 0; p.r.work.idle(200*milli) == nil; n++ {
		nodes := p.clusters[s].Members()
		b := nodes[n%len(nodes)].serving()
		if b == nil {
			continue
		}
		ctx, cancel := context.WithTimeout(p.r.work.ctx, impatience)
		before := p.accepted.count()
		got, _ := b.ReceiveMessages(ctx, api.ReceiveRequest{QueueRef: ref, Max: 20, Lock: 5 * second})
		var list []api.Settlement
		for i, d := range got {
			if p.accepted.among(int64(d.Offset), before) {
				p.r.problem("%s delivers offset %d, which was accepted before a switchover", s, d.Offset)
			}
			if i > 0 {
				list = append(list, api.Settlement{Token: d.Token, Verb: api.SettleAccept})
			}
		}
		if len(list) > 0 {
			outcomes, _ := b.SettleMessages(ctx, ref, list)
			for i, err := range outcomes {
				if err == nil {
					p.accepted.add(int64(got[i+1].Offset))
					p.r.checked("acceptances between switchovers", 1)
				}
			}
		}
		cancel()
	}
}
