package subjectname

import "testing"

var splits = map[string][2]string{
	"":             {"", ""},
	"a":            {"", "a"},
	"a:.b:c":       {"", "a:.b:c"},
	":a:b":         {"", ":a:b"},
	":.":           {"", ""},
	":.:":          {"", ""},
	":.:a":         {"", "a"},
	":.::.:a":      {"", "a"},
	":.::.eu:a":    {":.eu:", "a"},
	":.eu":         {":.eu:", ""},
	":.eu:":        {":.eu:", ""},
	":.eu.west:a:": {":.eu.west:", "a:"},
	":.eu::.us:a":  {":.eu:", ":.us:a"},
}

func TestSplit(t *testing.T) {
	for name, want := range splits {
		if context, subject := Split(name); [2]string{context, subject} != want {
			t.Errorf("Split(%q) = %q, %q, want %q", name, context, subject, want)
		}
	}
}

func TestWithin(t *testing.T) {
	for name, want := range map[string]string{"a": ":.eu:a", ":.:a": "a", ":.us:a": ":.us:a"} {
		if got := Within(":.eu:", name); got != want {
			t.Errorf("Within(%q) = %q, want %q", name, got, want)
		}
	}
}

// ACLs are checked on the canonical name, so that name must not be a spelling of yet another one.
func FuzzCanonical(f *testing.F) {
	for name := range splits {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		canonical := Canonical(name)
		if Canonical(canonical) != canonical || Context(canonical) != Context(name) {
			t.Fatalf("%q becomes %q, and then %q", name, canonical, Canonical(canonical))
		}
	})
}
