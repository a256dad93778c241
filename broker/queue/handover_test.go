package queue

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// expect takes up to so many messages, and fails unless it gets these.
func (p *fakePartition) expect(most int, want ...record.Offset) []Message {
	p.t.Helper()
	got := p.take(most)
	var offsets []record.Offset
	for _, m := range got {
		offsets = append(offsets, m.Offset)
	}
	if !slices.Equal(offsets, want) {
		p.t.Fatalf("received %v, not %v", offsets, want)
	}
	return got
}

// TestLateWordOvertakes: a worker's locks have ended, and the leader has chosen its messages for another worker. Before
// that is applied, the first worker extends or releases one of them.
func TestLateWordOvertakes(t *testing.T) {
	for name, c := range map[string]struct {
		late Item
		want []record.Offset
	}{
		"the first is extended":  {Item{Offset: 0, Verb: Extend}, []record.Offset{3}},
		"the second is extended": {Item{Offset: 1, Verb: Extend}, []record.Offset{3}},
		"the first is released":  {Item{Offset: 0, Verb: Release}, []record.Offset{3}},
		"the second is released": {Item{Offset: 1, Verb: Release}, []record.Offset{0, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newFake(t, Settings{Lock: time.Minute, Order: true})
				defer func() { p.service.LeaderStop() }()
				p.sendKeyed(3, []byte("k"))
				p.sendKeyed(1, []byte("other"))
				c.late.Turn, c.late.Ms = p.expect(2, 0, 1)[c.late.Offset].Turn, 5000
				time.Sleep(time.Minute)
				p.overtakeWith(&Settle{Items: []Item{c.late}})
				p.expect(10, c.want...)
				p.fail()
				time.Sleep(time.Minute)
				p.expect(10, 0, 1, 2, 3)
			})
		})
	}
}

// TestKeyIsLostAsAWhole: when another worker has got one message of a key, the worker before it has lost them all.
// Until all brokers know the rule, they apply commands as they did before it.
func TestKeyIsLostAsAWhole(t *testing.T) {
	for noRules, want := range map[bool]Outcome{false: Lost, true: Done} {
		synctest.Test(t, func(t *testing.T) {
			p := newFake(t, Settings{Lock: time.Minute, Order: true, NoRules: noRules})
			defer func() { p.service.LeaderStop() }()
			p.sendKeyed(2, []byte("k"))
			old := p.expect(2, 0, 1)
			time.Sleep(time.Minute)
			p.expect(1, 0)
			p.fail()
			if got := p.settle(old[1], Settlement{Item: Item{Verb: Extend, Ms: 5000}}); got != want {
				t.Errorf("NoRules %v: outcome %v, not %v", noRules, got, want)
			}
		})
	}
}

// TestFinishedIsNotPassed: a finished message that has to come again does so before those behind it.
func TestFinishedIsNotPassed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Minute, Order: true})
		defer func() { p.service.LeaderStop() }()
		p.sendKeyed(3, []byte("k"))
		finish := Settlement{Item: Item{Verb: Finish}}
		p.settle(p.expect(2, 0, 1)[1], finish)
		time.Sleep(time.Minute)
		p.settle(p.expect(10, 0)[0], finish)
		p.expect(10, 1, 2)
	})
}
