package dispatch

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/scripts/seed"
)

// backlog keeps labels as a durable queue does: merged for a page of messages.
type backlog struct {
	*testing.T
	home     *home
	messages []*mq.Message
	labels   []any
	bytesMax int
}

func newBacklog(t *testing.T, n int) *backlog {
	b := &backlog{T: t, home: &home{d: &Dispatcher{}}, labels: []any{nil}, bytesMax: math.MaxInt}
	for i := range n {
		b.messages = append(b.messages, &mq.Message{JMS: &mq.JMS{},
			Properties: mq.Properties{Headers: mq.Table{"id": fmt.Sprint("m", i), "n": int32(i), "kind": "video"}}})
	}
	return b
}

// poll opens consumers, searches, and closes them. It reports whether the messages had to be read.
func (b *backlog) poll(selectors ...string) (read, found bool) {
	var members []*member
	for _, text := range selectors {
		if err := b.home.addFilter(text); err != nil {
			b.Fatal(err)
		}
		defer b.home.removeFilter(text)
		m := &member{}
		m.info = mq.ConsumerInfo{Prefetch: 1, Selector: text}
		members = append(members, m)
	}
	p := b.home.newPlan(members)
	if !slices.ContainsFunc(b.labels, p.Wants) {
		return false, false
	}
	var labels []any
	for i, m := range b.messages {
		accepted, label := p.Pick(int64(i), m)
		if accepted {
			return true, true
		}
		labels = append(labels, label)
	}
	b.labels, _ = p.Merge(labels, b.bytesMax)
	if slices.ContainsFunc(b.labels, p.Wants) {
		b.Fatalf("%q want the messages that they have refused", selectors)
	}
	return true, false
}

func TestPollersDoNotReadSkippedMessagesAgain(t *testing.T) {
	b := newBacklog(t, 100)
	for i, step := range []struct {
		selector    string
		read, found bool
	}{
		{"n > 1000", true, false}, {"kind LIKE 'im%'", true, false}, {"n > 1000", true, false},
		{"kind LIKE 'im%'", true, false}, {"n > 1000", false, false},
		{"id = 'r1'", true, false}, {"id = 'r2'", false, false}, {"id = 'r3' AND n > 0", false, false},
		{"kind LIKE 'im%'", false, false}, {"id = 'm7'", true, true}, {"kind = 'image'", true, false},
		{"kind = 'sound'", false, false}, {"id = 'r4'", false, false}, {"kind = 'video'", true, true},
	} {
		if read, found := b.poll(step.selector); read != step.read || found != step.found {
			t.Errorf("step %d, %s: read %t, found %t", i, step.selector, read, found)
		}
	}
	for i := range 3 * formerMax {
		b.poll(fmt.Sprintf("id = 'reply-%d'", i))
	}
	if read, _ := b.poll("n > 1000"); read || len(b.labels) != 1 {
		t.Errorf("replies have displaced a poller's selector, or the page has %d labels", len(b.labels))
	}
}

func TestLabelsHideNoMessageFromLaterSelectors(t *testing.T) {
	random, b := seed.Rand(t), newBacklog(t, 20)
	forms := []string{"id = 'm%d'", "n = %d", "n > %d", "n = %d AND kind = 'video'", "a = %d", "b = %d", "c = %d",
		"n + 1 = %d", "convert_string_expressions:n = '%d'"}
	spared := 0
	for range 3000 {
		var selectors []string
		matches := false
		for range 1 + random.IntN(2) {
			text := fmt.Sprintf(forms[random.IntN(len(forms))], 15+random.IntN(40))
			s, _ := mq.ParseSelector(text)
			matches = matches || slices.ContainsFunc(b.messages, func(m *mq.Message) bool { return s.Matches(m.Identifier) })
			selectors = append(selectors, text)
		}
		b.bytesMax = []int{0, 1000, 1000}[random.IntN(3)]
		read, found := b.poll(selectors...)
		if found != matches {
			t.Fatalf("%q: found %t, want %t", selectors, found, matches)
		}
		if !read {
			spared++
		}
	}
	if spared < 100 {
		t.Errorf("labels have spared only %d searches", spared)
	}
}

func TestHistoryIsBounded(t *testing.T) {
	b := newBacklog(t, 0)
	for i := range 100 {
		b.poll(fmt.Sprintf("n < %d", i))
	}
	if h := b.home.history; len(h.former) != 0 || len(h.departed) != departedMax {
		t.Errorf("of selectors that were used once, %d are evaluated and %d known", len(h.former), len(h.departed))
	}
	for i := range 200 {
		b.poll(fmt.Sprintf("p%d = 1 AND n > 0", i/2))
	}
	if h := b.home.history; len(h.former) != formerMax || len(h.compared) != comparedMax {
		t.Errorf("%d selectors and %d identifiers are remembered", len(h.former), len(h.compared))
	}
	for i := range 20 {
		b.poll(fmt.Sprintf("n > %d OR id = '%s'", i/2, strings.Repeat("x", 8000)))
	}
	if n := len(b.home.history.former); n != 2 {
		t.Errorf("%d long selectors are remembered", n)
	}
}

// A condensed label is evaluated again for each consumer that regains credit.
func TestFormerSelectorsDoNotCondenseLabels(t *testing.T) {
	b := newBacklog(t, 10)
	for i := range 2 * formerMax {
		b.poll(fmt.Sprintf("n < %d", 100+i/2))
	}
	for i := range matchedMax { // their consumers have no credit
		if err := b.home.addFilter(fmt.Sprintf("n < %d", 1000+i)); err != nil {
			t.Fatal(err)
		}
	}
	b.poll("kind = 'image'")
	if l := b.labels[0].(label); l.condensed || l.matched.count() != matchedMax+formerMax {
		t.Errorf("the label is %+v", l)
	}
}
