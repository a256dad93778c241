package topology

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// The exchange types.
const (
	direct         = "direct"
	fanout         = "fanout"
	topic          = "topic"
	headers        = "headers"
	consistentHash = "x-consistent-hash"
	localRandom    = "x-local-random"
	delayed        = "x-delayed-message"
)

// matcher indexes the bindings of one exchange.
type matcher interface {
	add(*binding)
	remove(*binding)
	// match adds the bindings that match w's routing keys to w.candidates. The copy is locked for reading, but it may
	// change during w.advance.
	match(w *walk)
}

// narrower is a matcher that looks at more of a message than its routing keys.
type narrower interface {
	// narrow removes the bindings that do not match from w.candidates. The copy is not locked.
	narrow(w *walk)
}

// routingType is the type that decides which bindings match.
func routingType(x mq.Exchange) string {
	if x.Type == delayed {
		kind, _ := x.Arguments["x-delayed-type"].(string)
		return kind
	}
	return x.Type
}

func newMatcher(x mq.Exchange) matcher {
	switch routingType(x) {
	case fanout:
		return &bindingList{}
	case topic:
		return &trie{}
	case headers:
		return &headersMatcher{}
	case localRandom:
		return &randomMatcher{}
	case consistentHash:
		return &hashMatcher{arguments: x.Arguments}
	}
	return directMatcher{}
}

type binding struct {
	mq.Binding
	restriction
	index int // in its bindingList

	// A walk can hold a binding after its removal, when another user may have declared the destination's name. These
	// identify the destination that was bound.
	queue        mq.QueueID
	removed      bool
	lastExchange *exchange // set at the removal; nil if the exchange was deleted first
}

func newBinding(definition mq.Binding, queue mq.QueueID) *binding {
	return &binding{Binding: definition, restriction: restrictionOf(definition), queue: queue}
}

func (b *binding) destination() mq.Name { return mq.Name{VHost: b.VHost, Name: b.Destination} }

// bindingList is a set of bindings, and the matcher of a fanout exchange.
type bindingList []*binding

func (l *bindingList) add(b *binding) { b.index, *l = len(*l), append(*l, b) }

func (l *bindingList) remove(b *binding) {
	list, last := *l, len(*l)-1
	list[last].index, list[b.index] = b.index, list[last]
	list[last], *l = nil, list[:last]
}

func (l *bindingList) match(w *walk) {
	if len(*l) == 0 || len(w.keys) > 1 && !w.first(l) {
		return
	}
	w.candidates = append(w.candidates, *l...)
	w.advance(len(*l))
}

type directMatcher map[string]*bindingList

func (m directMatcher) add(b *binding) {
	if m[b.Key] == nil {
		m[b.Key] = &bindingList{}
	}
	m[b.Key].add(b)
}

func (m directMatcher) remove(b *binding) {
	if m[b.Key].remove(b); len(*m[b.Key]) == 0 {
		delete(m, b.Key)
	}
}

func (m directMatcher) match(w *walk) {
	w.advance(len(w.keys))
	for _, key := range w.keys {
		if list := m[key]; list != nil {
			list.match(w)
		}
	}
}

// randomMatcher picks one destination. Each broker serves all queues, so all of them count as local.
type randomMatcher struct{ bindingList }

func (*randomMatcher) narrow(w *walk) {
	if n := len(w.candidates); n > 1 {
		w.candidates = append(w.candidates[:0], w.candidates[rand.IntN(n)])
	}
}

type headersMatcher struct{ bindingList }

func (*headersMatcher) narrow(w *walk) {
	w.keep(func(b *binding) bool {
		w.steps += b.argumentBytes / bytesPerStep
		return headersMatch(b.Arguments, w.message.Headers)
	})
}

// headersMatch compares a binding's arguments with a message's headers. A nil argument matches any value.
func headersMatch(arguments, have mq.Table) bool {
	mode, _ := arguments["x-match"].(string)
	mode, withX := strings.CutSuffix(mode, "-with-x")
	anyOf := mode == "any"
	for key, want := range arguments {
		if key == "x-match" || !withX && strings.HasPrefix(key, "x-") {
			continue
		}
		value, present := have[key]
		if matched := present && matchesValue(want, value); matched == anyOf {
			return anyOf
		}
	}
	return !anyOf
}

// matchesValue compares one argument with a header. RabbitMQ reads a timestamp in a binding as an integer.
func matchesValue(want, value any) bool {
	if seconds, ok := want.(mq.Timestamp); ok && equal(int64(seconds), value) {
		return true
	}
	return want == nil || equal(want, value)
}

// equal compares table values. Clients differ in the types that they choose for numbers and text.
func equal(a, b any) bool {
	if x, ok := mq.Integer(a); ok {
		y, ok := mq.Integer(b)
		return ok && x == y
	}
	switch a := a.(type) {
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, equal)
	case mq.Table:
		b, ok := b.(mq.Table)
		return ok && maps.EqualFunc(a, b, equal)
	case string:
		return equalText(a, b)
	case []byte:
		return equalText(a, b)
	}
	return widen(a) == widen(b)
}

// equalText copies neither value, so a long header costs nothing if the binding's value is short.
func equalText[T string | []byte](a T, b any) bool {
	switch b := b.(type) {
	case string:
		return string(a) == b
	case []byte:
		return string(a) == string(b)
	}
	return false
}

func widen(v any) any {
	if f, ok := v.(float32); ok {
		return float64(f)
	}
	return v
}
