package filter

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
)

func mustParse(t testing.TB, text string) Filter {
	t.Helper()
	f, err := Parse(text)
	if err != nil {
		t.Fatal(text, err)
	}
	return f
}

// recordOf makes a record from headers such as "a=1 b=2".
func recordOf(headers string) *record.Record {
	r := new(record.Record)
	for field := range strings.FieldsSeq(headers) {
		name, value, _ := strings.Cut(field, "=")
		r.Headers = append(r.Headers, record.HeaderField{Key: name, Value: []byte(value)})
	}
	return r
}

func randomHeader(rng *rand.Rand) (name, value string) {
	return string(rune('a' + rng.IntN(4))), []string{"", "x", "xy", "xyz", "y"}[rng.IntN(5)]
}

type predicate func(headers map[string]string) bool

// randomFilter returns a filter's text, and its meaning without the use of the parser.
func randomFilter(rng *rand.Rand, depth int) (string, predicate) {
	name, value := randomHeader(rng)
	if depth == 0 {
		equal := func(h map[string]string) bool { v, ok := h[name]; return ok && v == value }
		switch rng.IntN(4) {
		case 0:
			return "attributes:" + name, func(h map[string]string) bool { _, ok := h[name]; return ok }
		case 1:
			return fmt.Sprintf("attributes.%s = %q", name, value), equal
		case 2:
			return fmt.Sprintf("attributes.%s != %q", name, value), func(h map[string]string) bool { return !equal(h) }
		}
		return fmt.Sprintf("hasPrefix(attributes.%s, %q)", name, value),
			func(h map[string]string) bool { v, ok := h[name]; return ok && strings.HasPrefix(v, value) }
	}
	left, l := randomFilter(rng, depth-1)
	right, r := randomFilter(rng, rng.IntN(depth))
	switch rng.IntN(3) {
	case 0:
		return "NOT " + left, func(h map[string]string) bool { return !l(h) }
	case 1:
		return "(" + left + " OR " + right + ")", func(h map[string]string) bool { return l(h) || r(h) }
	}
	return "(" + left + " AND " + right + ")", func(h map[string]string) bool { return l(h) && r(h) }
}

func TestIndexAgreesWithEvaluation(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var x Index[int]
		var handles [64]Handle
		var meanings [64]predicate
		for range 500 {
			i := rng.IntN(len(handles))
			if meanings[i] != nil {
				x.Remove(handles[i])
			}
			text, meaning := randomFilter(rng, rng.IntN(5))
			handles[i], meanings[i] = x.Add(mustParse(t, text), i), meaning

			fields, headers := "", map[string]string{}
			for range rng.IntN(6) {
				name, value := randomHeader(rng)
				fields, headers[name] = fields+" "+name+"="+value, value
			}
			var got, want []int
			x.Match(recordOf(fields), func(i int) { got = append(got, i) })
			for i, meaning := range meanings {
				if meaning != nil && meaning(headers) {
					want = append(want, i)
				}
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Fatalf("seed %d, headers%s: got %v, want %v", seed, fields, got, want)
			}
		}
		for i, h := range handles {
			if meanings[i] != nil {
				x.Remove(h)
			}
		}
		if n := len(x.entries) + len(x.anchors) + len(x.headers) + x.negated.Len(); n > 0 {
			t.Fatalf("seed %d: an empty index holds %d items", seed, n)
		}
	}
}

func TestIndexEvaluatesFewFilters(t *testing.T) {
	for pattern, want := range map[string]int{
		`attributes.id = "#"`:                                                    1,
		`hasPrefix(attributes.path, "/#/")`:                                      1,
		`attributes:flag#`:                                                       1,
		`attributes.type = "order" AND attributes.id = "#"`:                      1,
		`attributes.id = "#" OR attributes.owner = "#"`:                          1,
		`attributes.id != "#" AND attributes.type = "order" AND attributes:rare`: 0,
		`attributes.id != "#" AND NOT attributes:type`:                           0,
		`attributes.type != "refund"`:                                            2000,
	} {
		var x Index[int]
		for i := range 2000 {
			x.Add(mustParse(t, strings.ReplaceAll(pattern, "#", fmt.Sprint(i))), i)
		}
		for i := range 20 {
			matches := 0
			r := recordOf(strings.ReplaceAll("type=order id=# path=/#/x flag#", "#", fmt.Sprint(i)))
			if n := x.Match(r, func(int) { matches++ }); matches != want || i > 5 && n > 3 {
				t.Errorf("%s, record %d: %d matches, %d evaluations", pattern, i, matches, n)
			}
		}
	}
}

// FuzzIndex takes one filter per line, and one record per line.
func FuzzIndex(f *testing.F) {
	f.Add("attributes:a AND -attributes:b\n\nhasPrefix(attributes.a, 'x') OR attributes.b != ''", "a=xy b\na a=x\n=\n")
	f.Fuzz(func(t *testing.T, texts, records string) {
		var x Index[int]
		var filters []Filter
		for text := range strings.Lines(texts) {
			if parsed, err := Parse(text); err == nil {
				x.Add(parsed, len(filters))
				filters = append(filters, parsed)
			}
		}
		for headers := range strings.Lines(records) {
			r, visits := recordOf(headers), make([]int, len(filters))
			x.Match(r, func(i int) { visits[i]++ })
			for i, parsed := range filters {
				if visits[i] > 1 || parsed.Match(r) != (visits[i] == 1) {
					t.Fatalf("%q, headers %q: %d visits", parsed.Text(), headers, visits[i])
				}
			}
		}
	})
}
