package queue

import (
	"testing"
	"time"
)

func (p *fakePartition) nack(m Message) {
	p.settle(m, Settlement{Item: Item{Verb: Release, Strict: true}, Nack: true})
}

func TestPoisonMessageMovesToTheBack(t *testing.T) {
	withPolicy(t, func(p *Policy) { p.BackAfter = 2 }, func(_ *testing.T, p *fakePartition) {
		p.send(3)
		p.nack(p.hold(1, 0)[0])
		p.requeue(p.hold(1, 0)[0])
		p.hold(1, 1)
		p.fail()
		p.requeue(p.hold(1, 0)[0])
		p.send(1)
		p.hold(5, 2)
		p.hold(5, 0, 3)
		p.wantDead(time.Minute)
	})
}

func TestLowerDeliveryLimitAllowsOneMoreDelivery(t *testing.T) {
	withPolicy(t, func(*Policy) {}, func(_ *testing.T, p *fakePartition) {
		p.send(1)
		for range 4 {
			p.requeue(p.hold(1, 0)[0])
		}
		p.setPolicy(func(p *Policy) { p.Redeliveries = 1 })
		p.wantDead(time.Minute)
		p.requeue(p.hold(1, 0)[0])
		p.fail()
		p.hold(1)
		p.wantDead(time.Second, "0 deliveries")
	})
}
