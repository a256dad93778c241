package layering

import (
	"iter"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// repeatedBytesMax bounds the machine code of one generic type that is compiled more than once in a build. When
// metadata.State had fields of the type pmap.Map, that type reached 4.6 MB.
const repeatedBytesMax = 400_000

// genericCode matches a line of 'go tool nm -size' that defines a function of one of this module's generic types or
// functions. Its groups are the size, the whole symbol, the package, and the generic name.
var genericCode = regexp.MustCompile(
	` (\d+) T (` + regexp.QuoteMeta(module) + `/([^.\s]+)\.(?:\(\*)?(\w+)\[.*)`)

// Go compiles the methods of a generic type in every package that can reach the type through anything that it imports,
// even through an unexported field or method. The linker drops the copies, so they cost only the time of every build.
func TestGenericCodeDoesNotSpread(t *testing.T) {
	if testing.Short() {
		t.Skip("it compiles the broker")
	}
	archives := goLines(t, "list", "-deps", "-export", "-f",
		`{{if and .Module .Module.Main}}{{.Export}}{{"\n"}}{{end}}`, "./cmd/flotilla")
	paths := slices.DeleteFunc(slices.Collect(archives), func(line string) bool { return line == "" })
	repeated := repeatedBytes(goLines(t, append([]string{"tool", "nm", "-size", "-sort=none"}, paths...)...))
	if len(repeated) == 0 {
		t.Fatalf("found no generic code in %d packages: has the output of 'go tool nm' changed?", len(paths))
	}
	for _, name := range slices.Sorted(maps.Keys(repeated)) {
		if repeated[name] > repeatedBytesMax {
			t.Errorf("a build compiles %d bytes of %s more than once, and the limit is %d. Keep the type out of the "+
				"fields and method signatures of types that other packages reach: see CONTRIBUTING.md",
				repeated[name], name, repeatedBytesMax)
		}
	}
}

func TestRepeatedBytes(t *testing.T) {
	const pmap = module + "/broker/internal/base/pmap"
	symbols := slices.Values([]string{
		"a.a:\t 1f0 100 T " + pmap + ".Map[go.shape.string,go.shape.int].Get",
		"b.a:\t 2f0 100 T " + pmap + ".Map[go.shape.string,go.shape.int].Get",
		"c.a:\t 2f0 100 T " + pmap + ".Map[go.shape.string,go.shape.int].Get",
		"c.a:\t 3f0 500 T " + pmap + ".Map[go.shape.string,go.shape.bool].Get",
		"a.a:\t 4f0 30 T " + pmap + ".(*node[string,int]).put",
		"b.a:\t 4f0 30 T " + pmap + ".(*node[string,int]).put",
		"b.a:\t 5f0 70 R " + pmap + "..dict.Map[string,int]",
		"c.a:\t 5f0 70 R " + pmap + "..dict.Map[string,int]",
		"b.a:\t 6f0 90 T slices.Clone[go.shape.int]",
		"c.a:\t 6f0 90 T slices.Clone[go.shape.int]",
	})
	want := map[string]int{"broker/internal/base/pmap.Map": 200, "broker/internal/base/pmap.node": 30}
	if got := repeatedBytes(symbols); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// repeatedBytes adds up, by generic type or function, the sizes of the functions that an earlier line has defined.
func repeatedBytes(symbols iter.Seq[string]) map[string]int {
	repeated, defined := map[string]int{}, map[string]bool{}
	for line := range symbols {
		if !strings.Contains(line, " T "+module) || !strings.Contains(line, "[") {
			continue
		}
		match := genericCode.FindStringSubmatch(line)
		if match == nil {
			continue
		}
		size, _ := strconv.Atoi(match[1]) // it consists of digits
		if defined[match[2]] {
			repeated[match[3]+"."+match[4]] += size
		}
		defined[match[2]] = true
	}
	return repeated
}
