package filter

import (
	"slices"
	"strings"
	"testing"
)

const examples = "# + +/+ /+ a a/ a/# a/+ a/+/c a/+/# $SYS/#"

func TestValid(t *testing.T) {
	for filters, want := range map[string]bool{
		examples + " $share/g/#": true,
		" a# #/a #/ a/+b \x00 \xff $share/g $share/g/ $share//a $share/+/a": false,
	} {
		for f := range strings.SplitSeq(filters, " ") {
			if Valid(f) != want {
				t.Errorf("Valid(%q) is not %v", f, want)
			}
		}
	}
}

var matches = map[string]string{
	"a": "# + a a/#", "a/": "# +/+ a/ a/# a/+ a/+/#", "/a": "# +/+ /+", "a/$/c": "# a/# a/+/c a/+/#", "$SYS/a": "$SYS/#",
}

func TestMatch(t *testing.T) {
	for topic, want := range matches {
		got := slices.DeleteFunc(strings.Fields(examples), func(f string) bool { return !Match(f, topic) })
		if strings.Join(got, " ") != want {
			t.Errorf("%s matches %s, want %s", topic, got, want)
		}
	}
}

// FuzzTree compares the tree with Match.
func FuzzTree(f *testing.F) {
	for topic := range matches {
		f.Add(examples, topic)
	}
	f.Fuzz(func(t *testing.T, filters, topic string) {
		var tree Tree[int]
		var got, want []int
		for i, f := range strings.Fields(filters) {
			if Valid(f) && ValidTopic(topic) {
				if tree.Add(f, i); Match(f, topic) {
					want = append(want, i)
				}
			}
		}
		tree.Match(topic, func(i int) { got = append(got, i) })
		for i, f := range strings.Fields(filters) {
			tree.Remove(f, i)
		}
		if slices.Sort(got); !slices.Equal(got, want) || len(tree.children) > 0 {
			t.Errorf("got %v, want %v; %d nodes are left", got, want, len(tree.children))
		}
	})
}
