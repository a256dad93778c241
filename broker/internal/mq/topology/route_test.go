package topology

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
)

type noHomes struct{ mq.Homes }

func (noHomes) QueueChanged(*mq.Queue) {}
func (noHomes) QueueRemoved(*mq.Queue) {}

// fixture is a copy without a registry.
type fixture struct {
	*Topology
	t testing.TB
}

func newFixture(t testing.TB) fixture {
	f := fixture{New(&route.Router{Config: route.Config{Context: t.Context()}}, Config{Homes: noHomes{}}), t}
	f.topicOf = func(string) *metadata.Topic { return nil }
	f.cfg.MissedTTL = func(*mq.Queue, time.Duration) {}
	return f
}

func named(name string) mq.Name { return mq.Name{VHost: "/", Name: name} }

func (f fixture) set(e registry.Entry) { f.applyNow([]registry.Change{{Entry: e}}) }

func (f fixture) exchange(name, kind string, arguments mq.Table) {
	f.set(exchangeEntry(mq.Exchange{Name: named(name), Type: kind, Arguments: arguments}))
}

func (f fixture) queue(name string, arguments mq.Table) {
	f.set(queueEntry(mq.QueueDefinition{Name: named(name), Arguments: arguments}, mq.QueueID{}, mq.Owner{}, declared))
}

func (f fixture) bind(b mq.Binding, remove bool) {
	b.VHost = "/"
	f.queue(b.Destination, nil)
	f.applyNow([]registry.Change{{Entry: registry.Entry{Key: bindingKey(b)}, Removed: remove}})
}

func message(exchange, key string, headers mq.Table) *mq.Message {
	return &mq.Message{Exchange: exchange, RoutingKey: key, Properties: mq.Properties{Headers: headers}}
}

func (f fixture) routed(m *mq.Message) (names []string) {
	to, _, err := f.routeByCopy(f.t.Context(), "/", m, false, nil, walkOptions{})
	if err != nil {
		f.t.Fatal(err)
	}
	for _, d := range to {
		names = append(names, d.Queue.Name.Name)
	}
	slices.Sort(names)
	return names
}

func naiveTopic(pattern, words []string) bool {
	switch {
	case len(pattern) == 0:
		return len(words) == 0
	case pattern[0] == "#":
		return naiveTopic(pattern[1:], words) || len(words) > 0 && naiveTopic(pattern, words[1:])
	}
	return len(words) > 0 && (pattern[0] == "*" || pattern[0] == words[0]) && naiveTopic(pattern[1:], words[1:])
}

func naiveMatch(kind string, b mq.Binding, key string, have mq.Table) bool {
	switch kind {
	case fanout:
		return true
	case direct:
		return b.Key == key
	case topic:
		return naiveTopic(appendWords(nil, b.Key), appendWords(nil, key))
	}
	mode, results := b.Arguments["x-match"].(string), []bool{}
	for _, name := range []string{"a", "b", "x-c"} {
		if want, ok := b.Arguments[name]; ok && (name != "x-c" || len(mode) > 3) {
			got, ok := have[name]
			results = append(results, ok && (want == nil || fmt.Sprint(want) == fmt.Sprint(got)))
		}
	}
	return mode[:3] == "any" && slices.Contains(results, true) || mode[:3] == "all" && !slices.Contains(results, false)
}

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

func drawKey(rng *rand.Rand) string {
	words := make([]string, rng.IntN(5))
	for i := range words {
		words[i] = pick(rng, "a", "a", "b", "", "*", "#")
	}
	return strings.Join(words, ".")
}

func drawTable(rng *rand.Rand) mq.Table {
	t := mq.Table{"x-match": pick(rng, "all", "any", "all-with-x", "any-with-x")}
	for range rng.IntN(4) {
		t[pick(rng, "a", "b", "x-c")] = pick[any](rng, nil, int8(1), int64(1), "s")
	}
	return t
}

// Exchanges with cycles and alternates change their types and bindings, and route as a scan of all bindings does.
func TestRoutingAgreesWithANaiveModel(t *testing.T) {
	rng, f, names := rand.New(rand.NewPCG(1, 1)), newFixture(t), []string{"x", "y", "z"}
	kinds, alternates, bindings := map[string]string{}, map[string]string{}, []mq.Binding{}
	for step := range 6000 {
		if x := names[step%3]; step%50 < 3 {
			kinds[x], alternates[x] = pick(rng, direct, fanout, topic, topic, headers), pick(rng, "x", "y", "missing")
			f.exchange(x, kinds[x], mq.Table{"alternate-exchange": alternates[x]})
		}
		b := mq.Binding{Source: pick(rng, names...), Destination: fmt.Sprint(rng.IntN(30)), Key: drawKey(rng),
			Arguments: drawTable(rng), ToExchange: rng.IntN(6) == 0}
		if b.ToExchange {
			b.Destination = pick(rng, names...)
		}
		f.bind(b, false)
		if bindings = append(bindings, b); len(bindings) < 25 {
			continue
		}
		b = pick(rng, bindings...)
		f.bind(b, true)
		bindings = slices.DeleteFunc(bindings, func(o mq.Binding) bool {
			return o.Key == b.Key && bindingKey(o) == bindingKey(b)
		})

		m, extra := message(pick(rng, names...), drawKey(rng), drawTable(rng)), drawKey(rng)
		m.Headers[pick(rng, "CC", "BCC")] = []any{extra, int8(1)}
		var want []string
		for work, seen := []string{m.Exchange}, map[string]bool{}; len(work) > 0; work = work[1:] {
			x, before := work[0], len(want)+len(work)
			if seen[x] {
				continue
			}
			seen[x] = true
			for _, b := range bindings {
				switch {
				case b.Source != x:
				case !naiveMatch(kinds[x], b, m.RoutingKey, m.Headers) && !naiveMatch(kinds[x], b, extra, m.Headers):
				case b.ToExchange:
					work = append(work, b.Destination)
				default:
					want = append(want, b.Destination)
				}
			}
			if len(want)+len(work) == before {
				work = append(work, alternates[x])
			}
		}
		slices.Sort(want)
		if got, want := f.routed(m), slices.Compact(want); !slices.Equal(got, want) {
			t.Fatalf("step %d: %+v went to %v, want %v; %v %+v", step, m, got, want, kinds, bindings)
		}
	}
}

// Backtracking would not finish.
func TestManyWildcards(t *testing.T) {
	f := newFixture(t)
	for _, repeated := range []string{"#.#.", "#.*.", "#.a."} {
		b := mq.Binding{Source: "amq.topic", Destination: "q", Key: strings.Repeat(repeated, 50) + "z"}
		f.bind(b, false)
		for last, want := range map[string]int{"a": 0, "z": 1} {
			if got := f.routed(message("amq.topic", strings.Repeat("a.", 127)+last, nil)); len(got) != want {
				t.Errorf("%s, ending in %s: %v", repeated, last, got)
			}
		}
		f.bind(b, true)
	}
	if root := f.exchanges[named("amq.topic")].matcher.(*trie); !root.empty() {
		t.Error("the trie keeps nodes without bindings")
	}
}

func TestConsistentHash(t *testing.T) {
	f := newFixture(t)
	f.exchange("all", consistentHash, nil)
	f.exchange("fewer", consistentHash, mq.Table{"hash-header": "h"})
	for source, weights := range map[string]string{"all": "125", "fewer": "51"} {
		for _, weight := range weights {
			f.bind(mq.Binding{Source: source, Destination: string(weight), Key: string(weight)}, false)
		}
	}
	counts := map[string]int{}
	for i := range 8000 {
		got := f.routed(message("all", fmt.Sprint(i), nil))[0]
		counts[got]++
		if after := f.routed(message("fewer", "", mq.Table{"h": int64(i)}))[0]; got != "2" && after != got {
			t.Fatalf("key %d moves from %s to %s when another queue is unbound", i, got, after)
		}
	}
	// The shares follow the weights. The exact numbers pin the hash.
	if got := fmt.Sprint(counts); got != "map[1:1000 2:2041 5:4959]" {
		t.Error(got)
	}
}

func TestDelayCarriesOverToOtherExchanges(t *testing.T) {
	f := newFixture(t)
	f.exchange("later", delayed, mq.Table{"x-delayed-type": topic})
	f.bind(mq.Binding{Source: "later", Destination: "amq.fanout", ToExchange: true, Key: "*"}, false)
	f.bind(mq.Binding{Source: "amq.fanout", Destination: "q"}, false)
	for value, ms := range map[any]time.Duration{int32(7): 7, "8": 8, 9.5: 9, int8(-1): 0, int64(1) << 62: 0, nil: 0} {
		m := message("later", "k", mq.Table{"x-delay": value})
		to, _, err := f.routeByCopy(t.Context(), "/", m, false, nil, walkOptions{})
		if err != nil || len(to) != 1 || to[0].Delay != ms*time.Millisecond {
			t.Errorf("x-delay %v: %v, %v", value, to, err)
		}
	}
}

func BenchmarkRouteTopic(b *testing.B) {
	f, m := newFixture(b), message("amq.topic", "orders.77.eu.new", nil)
	for i := range 10000 {
		f.bind(mq.Binding{Source: "amq.topic", Destination: fmt.Sprint(i), Key: fmt.Sprintf("*.%d.#", i)}, false)
	}
	for to := []mq.Destination(nil); b.Loop(); {
		to, _, _ = f.routeByCopy(b.Context(), "/", m, false, to[:0], walkOptions{})
	}
}

func TestHoldDeniesOnlyThePathThroughTopics(t *testing.T) {
	f := newFixture(t)
	f.exchange("x", fanout, nil)
	f.exchange(mq.TopicExchange, topic, nil)
	f.bind(mq.Binding{Source: "x", Destination: "permitted"}, false)
	f.bind(mq.Binding{Source: "x", Destination: mq.TopicExchange, ToExchange: true}, false)
	f.bind(mq.Binding{Source: mq.TopicExchange, Destination: "behind", Key: "#"}, false)
	for denied, want := range map[bool][]string{false: {"behind", "permitted"}, true: {"permitted"}} {
		m := message("x", "k", nil)
		m.Hold = &mq.Hold{DeniesTopics: denied}
		if got := f.routed(m); !slices.Equal(got, want) {
			t.Errorf("denied %t: %v", denied, got)
		}
	}
}
