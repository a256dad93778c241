package queue

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// listedNeeds is a needList that shows what was added.
type listedNeeds struct {
	offsets []record.Offset
	tail    record.Offset
}

func (n *listedNeeds) KeepFrom(from record.Offset) { n.tail = min(n.tail, from) }
func (n *listedNeeds) Tail() record.Offset         { return n.tail }

func (n *listedNeeds) Keep(from, to record.Offset) {
	for ; from < min(to, n.tail); from++ {
		n.offsets = append(n.offsets, from)
	}
}

func (p *fakePartition) wantNeeds(tail record.Offset, offsets ...record.Offset) {
	p.t.Helper()
	needs := listedNeeds{tail: maxOffset}
	err := p.machine.listUnsettled(p, &needs)
	slices.Sort(needs.offsets)
	if got := slices.Compact(needs.offsets); err != nil || needs.tail != tail || !slices.Equal(got, offsets) {
		p.t.Fatalf("it needs %v and all from %d on, %v; want %v and %d", got, needs.tail, err, offsets, tail)
	}
}

func TestNeedsOfGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Queue: true, Lock: time.Minute})
		defer p.service.LeaderStop()
		p.send(40)
		p.wantNeeds(0)
		taken := p.take(30)
		p.acceptAll(slices.Concat(taken[:3], taken[4:20], taken[21:]))
		p.wantNeeds(30, 3, 20)

		if err := p.service.Like(t.Context(), Attempt{}, "snapshot", ""); err != nil {
			t.Fatal(err)
		}
		p.acceptAll(taken[3:4])
		p.takeAll("")
		p.wantNeeds(30, 3, 20)
		if err := p.service.Seek(t.Context(), Attempt{}, "snapshot", 10, false); err != nil {
			t.Fatal(err)
		}
		p.wantNeeds(10)
		p.takeAll("snapshot")
		p.wantNeeds(40, 20)
		p.alter(func(s *Settings) { s.Only = []string{"snapshot", "later"} })
		p.wantNeeds(0)
	})
}

func TestNeedsOfLanes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Queue: true, Lock: time.Minute, Priorities: true})
		defer p.service.LeaderStop()
		p.sendWith(5, record.Priority(9))
		p.send(1)
		p.sendWith(5, record.Priority(9))
		p.acceptAll(p.take(10))
		p.wantNeeds(5)
	})
}

func TestNeedsOfPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Queue: true, Lock: time.Minute, OpenMax: 100})
		defer p.service.LeaderStop()
		var delayed []record.Offset
		for i := range record.Offset(300) {
			p.sendWith(1, record.Due(time.Now().Add(time.Hour)))
			p.send(1)
			p.takeAll("")
			delayed = append(delayed, 2*i)
		}
		p.wantNeeds(600, delayed...)

		pages := map[raftlog.Index]bool{}
		p.machine.view("", func(g *group, _ int64) {
			for _, page := range g.pages {
				pages[page.entry] = true
			}
		})
		if len(pages) == 0 {
			t.Fatal("no message is on a page")
		}
		for entry := range pages {
			if cmd, err := p.Command(entry); err != nil || !p.machine.Rereads(cmd) {
				t.Errorf("the page in entry %d would be removed: %v", entry, err)
			}
		}
		if p.machine.Rereads(encodeCommand([][]byte{encodeEvent(&Take{Next: 1, UpTo: 2})})) {
			t.Error("a delivery would stay in the log")
		}
	})
}
