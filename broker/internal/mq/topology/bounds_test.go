package topology

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/mq/selector"
)

func selecting(text string) mq.Binding {
	return mq.Binding{Source: "amq.fanout", Arguments: mq.Table{mq.SelectorArgument: text}}
}

func TestRoutingIsBounded(t *testing.T) {
	key := strings.Repeat("a.", 126) + "a"
	headers := mq.Table{"CC": slices.Repeat([]any{key}, mq.MaxExtraKeys), "text": strings.Repeat("a", 100_000)}
	for name, b := range map[string]mq.Binding{
		"wildcards": {Source: "amq.topic", Key: strings.Repeat("#.*.", 63) + "z"},
		"LIKE":      selecting("text LIKE '%" + strings.Repeat("a", 1000) + "b'"),
	} {
		f := newFixture(t)
		b.Destination = "q"
		f.bind(b, false)
		_, _, err := f.routeByCopy(t.Context(), "/", message(b.Source, key, headers), false, nil, walkOptions{})
		if mq.RefusalOf(err) != mq.PreconditionFailed || !strings.Contains(err.Error(), "steps") {
			t.Errorf("%s: %v", name, err)
		}
		_, _, err = f.routeByCopy(t.Context(), "/", message(b.Source, key, headers), true, nil, walkOptions{})
		if !errors.Is(err, mq.ErrNoRoute) {
			t.Errorf("%s, as a dead letter: %v", name, err)
		}
		f.routed(message(b.Source, key, nil))
	}
}

// changing is a topic exchange at which a change of the copy begins to wait just before the matching.
type changing struct {
	matcher
	fixture fixture
}

func (c changing) match(w *walk) {
	f := c.fixture
	go f.queue("new", nil)
	for f.mu.TryRLock() { // it fails once a writer waits
		f.mu.RUnlock()
		runtime.Gosched()
	}
	c.matcher.match(w)
	if f.queues[named("new")].Queue == nil {
		f.t.Error("the change had to wait for the end of the matching")
	}
}

func TestRoutingLetsTheCopyChange(t *testing.T) {
	f := newFixture(t)
	f.bind(mq.Binding{Source: "amq.topic", Destination: "q", Key: strings.Repeat("#.*.", 63) + "a"}, false)
	x := f.exchanges[named("amq.topic")]
	x.matcher = changing{x.matcher, f}
	for _, b := range f.bindings[x.Name] {
		b.selector = func() (*selector.Selector, error) {
			if !f.mu.TryLock() {
				t.Error("a selector runs while the copy is locked")
				return nil, nil
			}
			f.mu.Unlock()
			return nil, nil
		}
	}
	if got := f.routed(message("amq.topic", strings.Repeat("a.", 126)+"a", nil)); !slices.Equal(got, []string{"q"}) {
		t.Errorf("the message went to %v", got)
	}
}

func TestBindingsCostAtMostTwiceTheirCharge(t *testing.T) {
	filled := func(first, repeated, last string) mq.Binding {
		return selecting(first + strings.Repeat(repeated, 8000/len(repeated)) + last)
	}
	for name, b := range map[string]mq.Binding{
		"empty words": {Source: "amq.topic", Key: strings.Repeat(".", 250)},
		"short words": {Source: "amq.topic", Key: strings.Repeat(".a", 125)},
		"identifiers": filled(selector.ConvertStrings, "a+", "a > 0"),
		"signs":       filled("", "--------a+", "a > 0"),
		"fractions":   filled("", ".1+", "a > 0"),
		"patterns":    filled("", "a LIKE'%'OR ", "a"),
		"list":        filled("a IN (", "'a',", "'')"),
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := mq.ParseSelector(string(mq.Text(b.Arguments[mq.SelectorArgument]))); err != nil {
				t.Fatal(err)
			}
			f, key := newFixture(t), b.Key
			pooltest.CheckCharge(t, func() (keep any, charged int64) {
				for i := range 30 {
					b.Destination, b.Key = "q", fmt.Sprint(i, key)
					f.bind(b, false)
					charged += f.registry.Weight(registry.Entry{Key: bindingKey(b)})
				}
				f.routed(message(b.Source, "", nil)) // compiles the selectors
				return f, charged
			})
		})
	}
}
