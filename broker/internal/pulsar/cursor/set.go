package cursor

import (
	"iter"
	"math/bits"
	"slices"
	"sort"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Range is the offsets from From up to, but not including, To.
type Range struct{ From, To record.Offset }

// Set is a set of offsets. Its ranges ascend, are not empty, and do not touch.
type Set []Range

// Before returns the set of all offsets before end.
func Before(end record.Offset) (s Set) {
	s.Add(Range{0, end})
	return s
}

// search returns the index of the first range that ends at or after o.
func (s Set) search(o record.Offset) int {
	return sort.Search(len(s), func(i int) bool { return s[i].To >= o })
}

// Add adds the offsets of r.
func (s *Set) Add(r Range) {
	if r.From >= r.To {
		return
	}
	set := *s
	i := set.search(r.From)
	j := i
	for ; j < len(set) && set[j].From <= r.To; j++ {
		r = Range{min(r.From, set[j].From), max(r.To, set[j].To)}
	}
	switch {
	case j == i+1:
		set[i] = r
	case j > i && i < len(set)-j: // gaps usually close from the front, where few ranges have to move
		set[j-1] = r
		copy(set[j-1-i:], set[:i])
		*s = set[j-1-i:]
	default:
		*s = slices.Replace(set, i, j, r)
	}
	shrink(s, len(set))
}

// AddAll adds the offsets of another set. For many ranges, it moves those behind them once instead of once for each.
func (s *Set) AddAll(other Set) {
	const few = 16
	if len(other) <= few {
		for _, r := range other {
			s.Add(r)
		}
		return
	}
	span := Range{other[0].From, other[len(other)-1].To}
	own := s.Within(span)
	var merged Set
	for _, r := range other {
		for ; len(own) > 0 && own[0].From < r.From; own = own[1:] {
			merged.Add(own[0])
		}
		merged.Add(r)
	}
	for _, r := range own {
		merged.Add(r)
	}
	s.Replace(span, merged)
}

// shrink frees the room of removed ranges or pages, each time that their number falls below a power of two.
func shrink[S ~[]E, E any](s *S, before int) {
	const kept = 32
	if before > kept && bits.Len(uint(len(*s))) < bits.Len(uint(before)) {
		*s = slices.Clone(*s)
	}
}

// Within returns a copy of the offsets in r.
func (s Set) Within(r Range) (part Set) {
	for i := s.search(r.From); i < len(s) && s[i].From < r.To; i++ {
		part.Add(Range{max(s[i].From, r.From), min(s[i].To, r.To)})
	}
	return part
}

// Replace makes the offsets in r those of part, which must lie within r.
func (s *Set) Replace(r Range, part Set) {
	set, merged := *s, slices.Clone(part)
	i := set.search(r.From)
	j := i
	for ; j < len(set) && set[j].From <= r.To; j++ {
		merged.Add(Range{set[j].From, r.From})
		merged.Add(Range{r.To, set[j].To})
	}
	*s = slices.Replace(set, i, j, merged...)
	shrink(s, len(set))
}

// Touches reports whether r can be added without a new range.
func (s Set) Touches(r Range) bool {
	i := s.search(r.From)
	return i < len(s) && s[i].From <= r.To
}

// Missing returns the first offset from o on that is not in the set.
func (s Set) Missing(o record.Offset) record.Offset {
	if i := s.search(o); i < len(s) && s[i].From <= o {
		return s[i].To
	}
	return o
}

// Gaps yields the parts of r that are not in the set.
func (s Set) Gaps(r Range) iter.Seq[Range] {
	return func(yield func(Range) bool) {
		from := r.From
		for i := s.search(from); i < len(s) && s[i].From < r.To; i++ {
			if from < s[i].From && !yield(Range{from, s[i].From}) {
				return
			}
			from = s[i].To
		}
		if from < r.To {
			yield(Range{from, r.To})
		}
	}
}

// CountMissing counts the offsets of r that are not in the set, without those that recoveries have skipped.
func (s Set) CountMissing(r Range, skipped record.Gaps) (n int64) {
	for gap := range s.Gaps(r) {
		n += skipped.Distance(gap.From, gap.To)
	}
	return n
}
