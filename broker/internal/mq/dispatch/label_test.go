package dispatch

import (
	"fmt"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/scripts/seed"
)

// A condensed label must never hide a message from a consumer that could take it, whatever happens to credit and
// groups. It must also be exact for the plan that has made it, or a store would evaluate the message for ever.
func TestCondensedLabelsHideNoMessage(t *testing.T) {
	random := seed.Rand(t)
	h := &home{d: &Dispatcher{}}
	var members []*member
	for i := range 4 * matchedMax {
		m := &member{}
		m.info = mq.ConsumerInfo{Prefetch: 1, Selector: fmt.Sprintf("n > %d", i)}
		if err := h.addFilter(m.info.Selector); err != nil {
			t.Fatal(err)
		}
		members = append(members, m)
	}
	messages := make([]*mq.Message, 30)
	for i := range messages {
		messages[i] = &mq.Message{JMS: &mq.JMS{Group: []string{"", "", "a", "b"}[random.IntN(4)]},
			Properties: mq.Properties{Headers: mq.Table{"n": random.Int32N(4 * matchedMax)}}}
	}

	labels, ready := make([]any, len(messages)), members[len(members)-1:]
	var condensed, spared int
	for range 500 {
		if random.IntN(2) == 0 {
			ready = nil
			for _, i := range random.Perm(len(members))[:1+random.IntN(3)] {
				ready = append(ready, members[i])
			}
		}
		p := h.newPlan(ready)
		p.recovering = random.IntN(10) == 0
		for range 2 {
			p.Reset()
			for i, m := range messages {
				if !p.Wants(labels[i]) {
					spared++
					if s := p.seatFor(fullLabel(p, m)); s != nil {
						t.Fatalf("%+v hides message %v from %q", labels[i], m.Headers, s.member.info.Selector)
					}
				} else if accepted, l := p.Pick(int64(i), m); !accepted {
					labels[i] = l
					if p.Wants(l) || l.(label).matched.count() > matchedMax {
						t.Fatalf("the plan wants a message that it has refused, or the label is long: %+v", l)
					}
					if l.(label).condensed {
						condensed++
					}
				}
			}
		}
	}
	if condensed == 0 || spared == 0 {
		t.Errorf("%d labels were condensed, and %d have spared an evaluation", condensed, spared)
	}
}

func fullLabel(p *plan, m *mq.Message) *label {
	group, _ := groupOf(m)
	l := p.evaluate(m, group)
	return &l
}
