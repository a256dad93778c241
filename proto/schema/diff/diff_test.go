package diff

import (
	"slices"
	"strings"
	"testing"
)

func TestSchemas(t *testing.T) {
	for _, c := range []struct{ before, after, want string }{
		{`{"a":1}`, "{ \"a\": 1 }\n", ""},
		{`{"a":1}`, `{"a":2}`, `  {|-   "a": 1|+   "a": 2|  }`},
		{"", "x", "+ x"},
		{"a\nb\nc\nd\ne\nf", "a\nb\nc\nd\ne\ng", "...|  c|  d|  e|- f|+ g"},
		{"a\nk\nb", "c\nk\nd", "- a|+ c|  k|- b|+ d"},
	} {
		var got []string
		for _, l := range Schemas(c.before, c.after) {
			got = append(got, l.String())
		}
		if strings.Join(got, "|") != c.want {
			t.Errorf("%q to %q: %q", c.before, c.after, got)
		}
	}
}

func TestLargeTextsStayBounded(t *testing.T) {
	if lines := linesOf(strings.Repeat("[", 5000) + strings.Repeat("]", 5000)); len(lines) != 1 {
		t.Errorf("deep JSON has %d lines", len(lines))
	}
	if lines := Schemas(strings.Repeat("a\n", 50_000), strings.Repeat("b\n", 50_000)); len(lines) != 100_000 {
		t.Errorf("%d lines", len(lines))
	}
}

func TestLinesAreBounded(t *testing.T) {
	long := strings.Repeat("\n", 2*linesMax)
	if n := len(Schemas("", long+"a")); n != linesMax {
		t.Errorf("%d lines", n)
	}
	if Schemas(long+"a", long+"b") == nil {
		t.Error("a change beyond the bound is not shown")
	}
}

// The lines of a comparison make up both texts.
func FuzzCompare(f *testing.F) {
	f.Add("a\nb\nc", "b\nx\nc\nc")
	f.Add(`{"a":["\"[",2]}`, `[1]`)
	f.Fuzz(func(t *testing.T, before, after string) {
		var a, b []string
		for _, l := range compare(linesOf(before), linesOf(after)) {
			if l.Kind != Added {
				a = append(a, l.Text)
			}
			if l.Kind != Removed {
				b = append(b, l.Text)
			}
		}
		if !slices.Equal(a, linesOf(before)) || !slices.Equal(b, linesOf(after)) {
			t.Errorf("%q and %q", a, b)
		}
	})
}
