package queue

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestFIFO: a worker gets one key after the other, and a message that failed lets the keys pass that have waited.
func TestFIFO(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Minute, Order: true, FIFO: true})
		defer func() { p.service.LeaderStop() }()
		for _, k := range "abacab" {
			p.sendKeyed(1, []byte{byte(k)})
		}
		a := p.expect(2, 0, 2)
		time.Sleep(time.Second)
		p.settle(a[0], Settlement{Item: Item{Verb: Release}})
		p.fail()
		again := p.expect(10, 1, 5, 3, 0)
		accept := Settlement{Item: Item{Verb: Accept, Strict: true}}
		p.settle(again[3], accept)
		p.expect(10) // 4 waits for 2, which the first worker still has
		p.settle(a[1], accept)
		p.expect(10, 4)
	})
}

// TestFIFOBehindLongKey: a key is found behind more messages of a busy key than are looked at ahead.
func TestFIFOBehindLongKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Minute, Order: true, FIFO: true})
		defer func() { p.service.LeaderStop() }()
		p.sendKeyed(5*aheadMin, []byte("long"))
		p.sendKeyed(1, []byte("short"))
		p.expect(2, 0, 1)
		p.expect(2, 5*aheadMin)
	})
}
