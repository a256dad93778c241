package jsonschema

import (
	"math/big"
	"slices"
	"strings"
)

// The directions in which a bound becomes stricter.
const (
	upper = -1
	lower = 1
)

// bound checks that the reader's bound is no stricter than the writer's. A nil bound is absent.
func (c checker) bound(t *term, keyword string, stricter int, r, w *big.Rat, added, tightened string) {
	switch {
	case r == nil:
	case w == nil:
		c.Report(t.path()+"/"+keyword, added, "the reader has %s and the writer has no limit", decimal(r))
	case r.Cmp(w) == stricter:
		c.Report(t.path()+"/"+keyword, tightened, "the reader has %s and the writer has %s", decimal(r), decimal(w))
	}
}

func decimal(r *big.Rat) string {
	digits, _ := r.FloatPrec()
	return r.FloatString(digits)
}

func count(n *int) *big.Rat {
	if n == nil {
		return nil
	}
	return big.NewRat(int64(*n), 1)
}

func (c checker) text(r, w *term) {
	c.bound(r, "maxLength", upper, count(r.MaxLength), count(w.MaxLength), "MAX_LENGTH_ADDED", "MAX_LENGTH_DECREASED")
	c.bound(r, "minLength", lower, count(r.MinLength), count(w.MinLength), "MIN_LENGTH_ADDED", "MIN_LENGTH_INCREASED")
	switch path := r.path() + "/pattern"; {
	case r.Pattern == nil:
	case w.Pattern == nil:
		c.Report(path, "PATTERN_ADDED", "only the reader has a pattern")
	case r.Pattern.String() != w.Pattern.String():
		c.Report(path, "PATTERN_CHANGED", "the reader has %q and the writer has %q", r.Pattern, w.Pattern)
	}
}

func (c checker) number(r, w *term) {
	c.bound(r, "maximum", upper, r.Maximum, w.Maximum, "MAXIMUM_ADDED", "MAXIMUM_DECREASED")
	c.bound(r, "minimum", lower, r.Minimum, w.Minimum, "MINIMUM_ADDED", "MINIMUM_INCREASED")
	c.bound(r, "exclusiveMaximum", upper, r.ExclusiveMaximum, w.ExclusiveMaximum,
		"EXCLUSIVE_MAXIMUM_ADDED", "EXCLUSIVE_MAXIMUM_DECREASED")
	c.bound(r, "exclusiveMinimum", lower, r.ExclusiveMinimum, w.ExclusiveMinimum,
		"EXCLUSIVE_MINIMUM_ADDED", "EXCLUSIVE_MINIMUM_INCREASED")
	divides := func(a, b *big.Rat) bool { return a.Sign() != 0 && new(big.Rat).Quo(b, a).IsInt() }
	rule := "MULTIPLE_OF_CHANGED"
	switch {
	case r.MultipleOf == nil:
		return
	case w.MultipleOf == nil:
		rule = "MULTIPLE_OF_ADDED"
	case divides(r.MultipleOf, w.MultipleOf):
		return
	case divides(w.MultipleOf, r.MultipleOf):
		rule = "MULTIPLE_OF_EXPANDED"
	}
	c.Report(r.path()+"/multipleOf", rule, "only the reader requires a multiple of %s", decimal(r.MultipleOf))
}

func (c checker) enum(r, w *term) {
	if missing := without(w.values, r.values); missing != nil {
		rule := "ENUM_ARRAY_NARROWED"
		if without(r.values, w.values) != nil {
			rule = "ENUM_ARRAY_CHANGED"
		}
		c.Report(r.path(), rule, "the reader does not allow %s", strings.Join(missing, ", "))
	}
}

// without returns the elements of a that are not in b.
func without(a, b []string) (rest []string) {
	b = slices.Sorted(slices.Values(b))
	for _, s := range a {
		if _, ok := slices.BinarySearch(b, s); !ok {
			rest = append(rest, s)
		}
	}
	return rest
}
