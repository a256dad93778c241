package publish

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/broker/route"
)

// listener records the calls for one message.
type listener struct {
	failsFast bool
	calls     []string
}

func (l *listener) Stored(_ uint64, err error) { l.calls = append(l.calls, fmt.Sprint(err)) }
func (l *listener) Blocked(reason string)      { l.calls = append(l.calls, "blocked: "+reason) }
func (l *listener) FailsFast() bool            { return l.failsFast }

func TestFullDiskFailsOnlyThoseWhoDoNotWait(t *testing.T) {
	for _, inDoubt := range []idempotent.Doubt{false, true} {
		s := New(Config{Route: new(route.Router)})
		defer s.Close()
		to := s.stalled()
		p := &producer{s: s, o: s.outboxes[addressOf(to[0].Queue)]}
		listeners := []*listener{{failsFast: true}, {}, {failsFast: true}, {}}
		for i, l := range listeners {
			s.send(&mq.Message{}, to, &receipt{publisher: l, holder: &mq.Holder{}})
			if i == 1 { // the later ones wait behind this batch
				p.batches = []*batch{{entries: s.take(p.o, 0, math.MaxInt), inDoubt: inDoubt}}
			}
		}
		for range 2 {
			p.blockPublishers()
			p.failFast()
		}
		kept := 0
		for len(p.batches) > 0 {
			kept += len(p.batches[0].entries)
			p.pop(nil)
		}
		if inDoubt && kept != 4 || !inDoubt && kept != 2 || s.bytes != 0 || s.shares.Total() != 0 {
			t.Errorf("in doubt %t: %d messages were kept, and %d bytes remain", inDoubt, kept, s.bytes)
		}
		for i, l := range listeners {
			if len(l.calls) != 3 || !slices.Equal(l.calls[:2], []string{"blocked: " + lowOnDisk, "blocked: "}) {
				t.Fatalf("in doubt %t: publisher %d got %q", inDoubt, i, l.calls)
			}
			failed, warned := strings.Contains(l.calls[2], "disk is full"), strings.Contains(l.calls[2], "may still be")
			if failed != l.failsFast || warned != (l.failsFast && bool(inDoubt)) {
				t.Errorf("in doubt %t: publisher %d got %q", inDoubt, i, l.calls)
			}
		}
	}
}
