// Package covering draws covering arrays: few rows, with a value for each dimension, in which every wanted combination
// of values occurs.
//
// Each row is built greedily. It begins with all values, and is narrowed by each missing combination that still fits.
package covering

import (
	"cmp"
	"math/bits"
	"math/rand/v2"
	"slices"
)

// Choice has a bit set of values for each dimension. It stands for the rows that take their values from those sets.
// A row is a Choice with one value for each dimension.
type Choice []uint64

// Value returns the lowest value of a dimension.
func (c Choice) Value(dimension int) int { return bits.TrailingZeros64(c[dimension]) }

// With returns a copy in which a dimension keeps at most one value.
func (c Choice) With(dimension, value int) Choice {
	c = slices.Clone(c)
	c[dimension] &= 1 << value
	return c
}

// And returns the rows that both have.
func (c Choice) And(other Choice) Choice {
	c = slices.Clone(c)
	for d := range c {
		c[d] &= other[d]
	}
	return c
}

// Has reports whether c has all rows of other.
func (c Choice) Has(other Choice) bool {
	for d := range c {
		if other[d]&^c[d] != 0 {
			return false
		}
	}
	return true
}

func (c Choice) values(dimension int) (values []int) {
	for set := c[dimension]; set != 0; set &= set - 1 {
		values = append(values, bits.TrailingZeros64(set))
	}
	return values
}

func (c Choice) rows() float64 {
	n := 1.0
	for _, set := range c {
		n *= float64(bits.OnesCount64(set))
	}
	return n
}

// Space is the rows of a Choice in which every two values go together.
type Space struct {
	all      Choice
	partners [][]Choice // by dimension and value: the values that go with it
}

// NewSpace calls compatible for each two values of different dimensions.
func NewSpace(all Choice, compatible func(dimensionA, valueA, dimensionB, valueB int) bool) Space {
	s := Space{all: all, partners: make([][]Choice, len(all))}
	for a := range all {
		s.partners[a] = make([]Choice, bits.Len64(all[a]))
		for _, va := range all.values(a) {
			partners := all.With(a, va)
			for b := range all {
				for _, vb := range all.values(b) {
					if a != b && !compatible(a, va, b, vb) {
						partners[b] &^= 1 << vb
					}
				}
			}
			s.partners[a][va] = partners
		}
	}
	return s
}

// Possible reports whether the space has a row of c.
func (s Space) Possible(c Choice) bool { return s.complete(c.And(s.all), 0, nil) != nil }

// complete returns a row of c, or nil if there is none. The earlier dimensions have one value. rng may be nil.
func (s Space) complete(c Choice, dimension int, rng *rand.Rand) Choice {
	if slices.Contains(c, 0) {
		return nil
	}
	if dimension == len(c) {
		return c
	}
	values := c.values(dimension)
	if rng != nil {
		rng.Shuffle(len(values), func(i, j int) { values[i], values[j] = values[j], values[i] })
	}
	for _, v := range values {
		if row := s.complete(c.And(s.partners[dimension][v]), dimension+1, rng); row != nil {
			return row
		}
	}
	return nil
}

// Cross divides a Choice by the values of two dimensions, and returns the possible parts.
func (s Space) Cross(within Choice, a, b int) (parts []Choice) {
	within = within.And(s.all)
	for _, va := range within.values(a) {
		for _, vb := range within.values(b) {
			if part := within.And(s.partners[a][va]).And(s.partners[b][vb]); s.Possible(part) {
				parts = append(parts, part)
			}
		}
	}
	return parts
}

// Pairs returns each pair of values that can occur together.
func (s Space) Pairs() (pairs []Choice) {
	for b := range s.all {
		for a := range b {
			pairs = append(pairs, s.Cross(s.all, a, b)...)
		}
	}
	return pairs
}

// Missing returns the wanted combinations that no row has.
func Missing(wanted []Choice, rows ...Choice) []Choice {
	return slices.DeleteFunc(slices.Clone(wanted), func(c Choice) bool { return slices.ContainsFunc(rows, c.Has) })
}

// Draw returns rows that have all wanted combinations, which must come from Cross or Pairs. The rows that add the most
// combinations come first.
func (s Space) Draw(rng *rand.Rand, wanted []Choice) []Choice {
	const attempts = 4
	var rows []Choice
	for missing := wanted; len(missing) > 0; {
		var candidates []Choice
		for range attempts {
			candidates = append(candidates, s.pack(rng, missing))
		}
		row := candidates[best(candidates, missing)]
		rows = append(rows, row)
		missing = Missing(missing, row)
	}
	var ordered []Choice
	for missing := wanted; len(missing) > 0; {
		row := rows[best(rows, missing)]
		ordered = append(ordered, row)
		missing = Missing(missing, row)
	}
	return ordered
}

// best returns the index of the row that has the most combinations.
func best(rows, combinations []Choice) int {
	counts := make([]int, len(rows))
	for i, row := range rows {
		for _, c := range combinations {
			if c.Has(row) {
				counts[i]++
			}
		}
	}
	return slices.Index(counts, slices.Max(counts))
}

// pack returns a row with many of the combinations. It prefers the narrow ones, which fit into few other rows.
func (s Space) pack(rng *rand.Rand, combinations []Choice) Choice {
	type ranked struct {
		Choice
		rank float64
	}
	var queue []ranked
	for _, c := range combinations {
		queue = append(queue, ranked{c, c.rows() * (1 + rng.Float64())})
	}
	slices.SortFunc(queue, func(a, b ranked) int { return cmp.Compare(a.rank, b.rank) })
	row := s.all
	for _, c := range queue {
		if !c.Has(row) && s.Possible(row.And(c.Choice)) {
			row = row.And(c.Choice)
		}
	}
	return s.complete(row, 0, rng)
}
