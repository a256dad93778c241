package dispatch

import (
	"hash/maphash"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/selector"
)

// A label spares a store from reading a skipped message again, until a consumer brings a selector that the label knows
// nothing about. Spring's JmsTemplate opens a consumer for each receive, with the same selector or with a new
// correlation ID. So labels also answer for two kinds of selectors that no consumer has at the moment:
//
//  1. Those that have lately come back after their last consumer had left. They keep their IDs, and are still evaluated
//     for skipped messages. A selector that is used only once costs nothing afterwards.
//  2. Those that require an identifier to equal a literal, if a selector has compared that identifier before. A label
//     has a digest of the message's value.

const (
	// A home remembers formerMax selectors with formerBytesMax bytes in all, and comparedMax identifiers.
	formerMax, formerBytesMax = 16, 16 << 10
	comparedMax               = 4
	// departedMax is how many selectors a home recognizes when they come back.
	departedMax = 64
	// formerSteps is what a former selector may take for a message. If it needs more, it counts as a possible match.
	formerSteps = 1000
)

// filter is a selector that consumers of a home use, or have used.
type filter struct {
	id       uint64 // ascends within a process
	selector *selector.Selector
	users    int
	returned bool // the home has had this selector before

	equality selector.Equality
	// digestsFrom is the ID from which on labels have a digest for the equality. It is 0 for a filter without one.
	digestsFrom uint64
}

// compared is an identifier for which labels have a digest. Its ID comes from the same sequence as those of filters.
type compared struct {
	id         uint64
	identifier string
}

// history is what a home remembers of selectors. Plans share its lists, so these are replaced and never changed.
type history struct {
	former   []*filter  // without users; the oldest first
	compared []compared // the least recently used first
	departed []uint64   // hashes of the selectors that have been used once; the oldest first
}

var departedSeed = maphash.MakeSeed()

func (h *home) addFilter(text string) error {
	if text == "" {
		return nil
	}
	if h.filters[text] == nil {
		f, err := h.filterFor(text)
		if err != nil {
			return err
		}
		if h.filters == nil {
			h.filters = map[string]*filter{}
			h.hadFilters.Store(true)
		}
		h.filters[text] = f
	}
	h.filters[text].users++
	return nil
}

// filterFor returns a former filter, or a new one.
func (h *home) filterFor(text string) (*filter, error) {
	s, err := mq.ParseSelector(text)
	if err != nil {
		return nil, err
	}
	former := h.history.former
	if i := slices.IndexFunc(former, func(f *filter) bool { return f.selector.String() == s.String() }); i >= 0 {
		h.history.former = slices.Concat(former[:i], former[i+1:])
		return former[i], nil
	}
	f := &filter{selector: s, returned: slices.Contains(h.history.departed, maphash.String(departedSeed, s.String()))}
	if equality, ok := s.Equality(); ok {
		f.equality, f.digestsFrom = equality, h.compare(equality.Identifier)
	}
	f.id = h.d.serial.Add(1)
	return f, nil
}

// compare has labels include an identifier from now on, and returns its ID. An identifier that this displaces is not
// missed by the filters that exist, because they are evaluated for every later label.
func (h *home) compare(identifier string) uint64 {
	list := slices.Clone(h.history.compared)
	c := compared{identifier: identifier}
	if i := slices.IndexFunc(list, func(c compared) bool { return c.identifier == identifier }); i >= 0 {
		c = list[i]
		list = slices.Delete(list, i, i+1)
	} else {
		c.id = h.d.serial.Add(1)
	}
	list = append(list, c)
	h.history.compared = list[max(len(list)-comparedMax, 0):]
	return c.id
}

func (h *home) removeFilter(text string) {
	f := h.filters[text]
	if f == nil {
		return
	}
	f.users--
	if f.users > 0 {
		return
	}
	delete(h.filters, text)
	if f.selector != nil && !f.equality.Alone { // the selectors of replies would displace all others
		h.history.remember(f)
	}
}

func (h *history) remember(f *filter) {
	if !f.returned {
		departed := append(slices.Clone(h.departed), maphash.String(departedSeed, f.selector.String()))
		h.departed = departed[max(len(departed)-departedMax, 0):]
		return
	}
	former := append(slices.Clone(h.former), f)
	first, bytes := len(former), 0
	for ; first > 0 && len(former)-first < formerMax; first-- {
		bytes += len(former[first-1].selector.String())
		if bytes > formerBytesMax {
			break
		}
	}
	h.former = slices.Clone(former[first:])
}
