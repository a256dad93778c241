package aggregates

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/anishathalye/porcupine"

	"github.com/flotilla-log/flotilla/client"
)

// searchBudget bounds the search for an order of one key's operations, in steps of the model.
const searchBudget = 5_000_000

type kind string

const (
	latest        kind = "key lookup"
	page          kind = "key history page"
	conditional   kind = "conditional key append"
	plain         kind = "plain key append"
	transactional kind = "transactional key append"
)

type outcome string

const (
	succeeded outcome = ""
	conflict  outcome = "conflicting "
	failed    outcome = "failed "
	unknown   outcome = "unknown "
)

// event is a record. Values are unique.
type event struct {
	offset int64
	value  string
}

type op struct {
	kind      kind
	key       string
	call, ret int64
	offset    int64 // the expected last offset, or where a page begins
	actual    int64 // the offset in a conflict, or where a page ends
	partial   bool  // the page is not the last
	outcome   outcome
	events    []event // read or written; the offsets count only after success
}

func (o *op) reads() bool { return o.kind == latest || o.kind == page }

// last is the key's last offset according to the operation.
func (o *op) last() int64 {
	switch {
	case o.outcome == conflict:
		return o.actual
	case len(o.events) == 0:
		return client.NoOffset
	}
	return o.events[len(o.events)-1].offset
}

// history is all that is known of one key.
type history struct {
	compacted bool
	ops       []op
	log       []event // the committed records at the end, read without the index

	offsets map[string]int64 // by value
	stored  []event          // in the order of offsets
	hidden  bool             // compaction may have removed a write that nobody saw
}

func (h *history) check() error {
	for _, step := range []func() error{h.collect, h.resolve, h.checkRanges, h.linearize} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// collect finds the offset of each record that was read or acknowledged.
func (h *history) collect() error {
	h.offsets = map[string]int64{}
	seen := slices.Clone(h.log)
	for _, o := range h.ops {
		if o.outcome == succeeded {
			seen = append(seen, o.events...)
		}
	}
	for _, e := range seen {
		if at, ok := h.offsets[e.value]; ok && at != e.offset {
			return fmt.Errorf("duplicate: %s is at offsets %d and %d", e.value, at, e.offset)
		}
		h.offsets[e.value] = e.offset
	}
	return nil
}

// resolve decides the unknown outcomes, and compares the writes with the log.
func (h *history) resolve() error {
	for i := range h.ops {
		o := &h.ops[i]
		if o.reads() {
			continue
		}
		j := slices.IndexFunc(o.events, func(e event) bool { _, ok := h.offsets[e.value]; return ok })
		switch {
		case j < 0:
			h.hidden = h.hidden || h.compacted && o.outcome == unknown
			continue
		case o.outcome == failed, o.outcome == conflict:
			return fmt.Errorf("refused but visible: %+v", *o)
		case o.outcome == unknown, o.kind == transactional: // a commit may return before its marker is written
			o.outcome, o.ret = succeeded, math.MaxInt64
		}
		for n := range o.events {
			o.events[n].offset = h.offsets[o.events[j].value] + int64(n-j)
		}
		h.stored = append(h.stored, o.events...)
	}
	slices.SortFunc(h.stored, byOffset)
	if n := len(h.stored); !h.matches(h.log, 0, math.MaxInt64) || n > 0 && !slices.Contains(h.log, h.stored[n-1]) {
		return fmt.Errorf("wrong log: it has %v, and the writes are %v", h.log, h.stored)
	}
	return nil
}

func byOffset(a, b event) int { return cmp.Compare(a.offset, b.offset) }

// between returns the stored records from an offset to before another.
func (h *history) between(from, end int64) []event {
	i, _ := slices.BinarySearchFunc(h.stored, event{offset: from}, byOffset)
	j, _ := slices.BinarySearchFunc(h.stored, event{offset: end}, byOffset)
	return h.stored[i:max(i, j)]
}

// matches reports whether events are the stored records of a range, or with compaction some of them.
func (h *history) matches(events []event, from, end int64) bool {
	for _, e := range h.between(from, end) {
		if len(events) > 0 && events[0] == e {
			events = events[1:]
		} else if !h.compacted {
			return false
		}
	}
	return len(events) == 0
}

func (h *history) checkRanges() error {
	for _, o := range h.ops {
		switch {
		case o.kind == latest && !h.matches(o.events, o.last(), o.last()+1),
			o.kind == page && !h.matches(o.events, o.offset, o.actual):
			return fmt.Errorf("wrong read: %+v, and the writes are %v", o, h.stored)
		case o.kind == conditional && o.outcome == succeeded && len(h.between(o.offset+1, o.events[0].offset)) > 0:
			return fmt.Errorf("lost update: %+v passed over %v", o, h.between(o.offset+1, o.events[0].offset))
		}
	}
	return nil
}

// step is the model, whose state is the key's last offset.
func (o *op) step(last int64) (bool, int64) {
	switch {
	case o.outcome == conflict:
		return last == o.actual && last != o.offset, last
	case o.kind == page && len(o.events) == 0:
		return last < o.offset, last
	case o.reads():
		return last == o.last(), last
	case o.kind == transactional: // its record has its offset before it becomes visible
		return true, max(last, o.last())
	}
	return last < o.events[0].offset && (o.kind == plain || last == o.offset), o.last()
}

func (h *history) linearize() error {
	ops := slices.DeleteFunc(slices.Clone(h.ops), func(o op) bool {
		return o.partial || o.outcome == failed || o.outcome == unknown ||
			o.outcome == conflict && h.hidden && len(h.between(o.actual, o.actual+1)) == 0
	})
	var timed []porcupine.Operation
	for i, o := range ops {
		// A write without a return has had its effect once anyone has seen its offset or a later one. This shortens the
		// search.
		if o.ret == math.MaxInt64 {
			for _, other := range ops {
				if other.last() >= o.last() {
					o.ret = min(o.ret, max(other.ret, o.call))
				}
			}
		}
		timed = append(timed, porcupine.Operation{Input: &ops[i], Call: o.call, Return: o.ret})
	}
	steps := 0
	ok := porcupine.CheckOperations(porcupine.Model{
		Init: func() any { return client.NoOffset },
		Step: func(state, input, _ any) (bool, any) {
			steps++
			ok, next := input.(*op).step(state.(int64))
			return ok && steps <= searchBudget, next
		},
	}, timed)
	switch {
	case ok:
		return nil
	case steps > searchBudget:
		return errors.New("undecided: the search for an order took too long")
	}
	return fmt.Errorf("not linearizable: %v", ops)
}
