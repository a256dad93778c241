package queue

import (
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/flotilla-log/flotilla/proto/record"
)

func TestSlowReplaysDoNotStarveOtherSubscriptions(t *testing.T) {
	withFan(t, fanOut, func(t *testing.T, p *fanPartition) {
		const end = 2 * nearby
		p.sendTo(nobody, end)
		p.slowBefore.Store(end)
		p.subscribe(cursorsMax)
		for i := range cursorsMax { // each is behind all earlier cursors
			p.must(p.service.Seek(t.Context(), Attempt{}, fmt.Sprint(i), record.Offset(cursorsMax-i), false))
			rounds()
		}
		p.must(p.service.Seek(t.Context(), Attempt{}, "new", end, true))
		p.setFilter("new", 99)
		news := make(chan struct{}, 1)
		defer p.service.Watch("new", news)()
		p.wantOnly("new")
		p.sendTo(99, 1)
		if rounds(); len(news) == 0 {
			t.Error("the match woke nobody")
		}
		p.wantOnly("new", end)
		time.Sleep(2 * slowRead)
		p.atMost("after the replays", work{1000, 30, 1}, func() { p.sendTo(nobody, 1000); rounds() })
	})
}

func TestPositionsBeyondTheEndShareACursor(t *testing.T) {
	withFan(t, fanOut, func(t *testing.T, p *fanPartition) {
		p.subscribe(cursorsMax)
		for i := range cursorsMax {
			p.must(p.service.Seek(t.Context(), Attempt{}, fmt.Sprint(i), record.Offset(2*nearby*(i+1)), false))
		}
		rounds()
		p.subscribe(cursorsMax + 3)
		rounds()
		p.atMost("no match", work{1000, 20, 1}, func() { p.sendTo(0, 1000); rounds() })
		p.sendTo(cursorsMax, 1)
		p.wantOnly("0")
		p.wantOnly(fmt.Sprint(cursorsMax), 1000)
	})
}

func TestNewFilterPassesTheOldHead(t *testing.T) {
	withFan(t, Settings{}, func(t *testing.T, p *fanPartition) {
		p.subscribe(1)
		p.sendTo(0, 1)
		rounds()
		p.setFilter("0", 1)
		rounds()
		if at, _ := p.service.Position("0"); at != 1 {
			t.Errorf("retention and expiry stop at %d", at)
		}
	})
}

func TestReceivedMatchesAreFreed(t *testing.T) {
	withFan(t, fanOut, func(t *testing.T, p *fanPartition) {
		p.subscribe(1)
		p.sendTo(0, 1000)
		list := weak.Make(&p.service.matchesOf(t.Context(), p, "0", 1000).offsets[0])
		for range 9 {
			p.receive("0", 100)
		}
		synctest.Wait()
		if runtime.GC(); list.Value() != nil {
			t.Error("100 matches keep the memory of 1000")
		}
	})
}
