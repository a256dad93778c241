package filter

import (
	"math/rand/v2"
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

func (t *Tree[V]) nodes() (n int) {
	for _, child := range t.children {
		n += 1 + child.nodes()
	}
	return n
}

func randomLevels(rng *rand.Rand, levels ...string) string {
	name := make([]string, 1+rng.IntN(4))
	for i := range name {
		name[i] = levels[rng.IntN(len(levels))]
	}
	return strings.Join(name, "/")
}

// While filters come and go, the tree agrees with Match and has at most two nodes for each.
func TestTreeStaysSmall(t *testing.T) {
	var tree Tree[string]
	rng, filters := rand.New(rand.NewPCG(1, 2)), []string{strings.Repeat("/", 1015)}
	tree.Add(filters[0], filters[0])
	for range 5000 {
		if f := randomLevels(rng, "", "a", "ab", "$", "+", "#"); Valid(f) && !slices.Contains(filters, f) {
			tree.Add(f, f)
			filters = append(filters, f)
		}
		if len(filters) > 20 {
			tree.Remove(filters[0], filters[0])
			filters = filters[1:]
		}
		topic := randomLevels(rng, "", "a", "ab", "$")
		want := slices.DeleteFunc(slices.Sorted(slices.Values(filters)), func(f string) bool { return !Match(f, topic) })
		var got []string
		tree.Match(topic, func(f string) { got = append(got, f) })
		slices.Sort(got)
		if !slices.Equal(got, want) || tree.nodes() > 2*len(filters) {
			t.Fatalf("%q matches %q, want %q; %d filters have %d nodes", topic, got, want, len(filters), tree.nodes())
		}
	}
}

func TestOverlap(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"a/#", "a"}: true, {"a/+", "+/b"}: true, {"#", "$a"}: true, {"a/+/c", "a/#"}: true,
		{"a/+", "a"}: false, {"a/#", "b/#"}: false, {"a/+", "a/b/c"}: false,
	} {
		if Overlap(pair[0], pair[1]) != want || Overlap(pair[1], pair[0]) != want {
			t.Errorf("Overlap(%q) is not %v", pair, want)
		}
	}
}
