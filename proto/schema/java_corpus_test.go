package schema

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

// refreshVerdicts builds the corpus, and has Avro's Java library write its verdicts. It needs Java and Maven.
func refreshVerdicts(t *testing.T) {
	const program = "../../scripts/conformance/registry/avro/"
	var corpus bytes.Buffer
	for _, v := range buildCorpus(t) {
		if err := json.NewEncoder(&corpus).Encode(v); err != nil {
			t.Fatal(err)
		}
	}
	jars := t.TempDir()
	fetch := exec.Command("mvn", "-q", "-B", "-f", program+"pom.xml", "dependency:copy-dependencies",
		"-DoutputDirectory="+jars)
	if out, err := fetch.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	var log bytes.Buffer
	java := exec.Command("java", "-cp", filepath.Join(jars, "*"), program+"Verdicts.java")
	java.Stdin, java.Stderr = &corpus, &log
	out, err := java.Output()
	if err != nil {
		t.Fatalf("%v\n%s", err, &log)
	}
	if err := os.WriteFile(verdictsFile, out, 0o644); err != nil {
		t.Fatal(err)
	}
}

// buildCorpus returns the listed schemas, then a generated schema and its mutations for each seed, and then the pairs.
func buildCorpus(t *testing.T) []verdict {
	listed, err := os.ReadFile("testdata/avro_schemas.txt")
	if err != nil {
		t.Fatal(err)
	}
	var schemas, pairs []verdict
	add := func(text string, references ...string) int {
		schemas = append(schemas, verdict{Schema: text, References: references})
		return len(schemas)
	}
	compare := func(a, b int) { pairs = append(pairs, verdict{Reader: a, Writer: b}, verdict{Reader: b, Writer: a}) }
	empty, plain := add(record("")), add(withField(`"int"`))
	for line := range strings.Lines(string(listed)) {
		if texts := strings.Split(strings.TrimSpace(line), " <- "); texts[0] != "" && line[0] != '#' {
			n := add(texts[0], texts[1:]...)
			compare(n, n-1)
			if strings.Contains(line, `"fields"`) {
				pairs = append(pairs, verdict{Reader: n, Writer: empty}, verdict{Reader: n, Writer: plain})
			}
		}
	}
	for seed := range *seeds {
		g := generator{Rand: rand.New(rand.NewPCG(seed, 0))}
		text := g.record(0)
		original := add(text)
		for range 5 {
			compare(original, add(g.mutate(t, text)))
		}
	}
	return append(schemas, pairs...)
}

// generator writes schemas that are mostly valid.
type generator struct {
	*rand.Rand
	names int
}

func (g *generator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g *generator) named(kind string) string {
	g.names++
	return fmt.Sprintf(`{"type":%q,"name":"T%d"%s`, kind, g.names,
		g.pick("", "", "", `,"namespace":"n"`, `,"namespace":"m-1"`, `,"aliases":["T1"]`, `,"doc":"d"`))
}

func (g *generator) record(depth int) string {
	head := g.named("record")
	var fields []string
	for i := range 1 + g.IntN(3) {
		typ, value := g.value(depth + 1)
		if g.IntN(3) == 0 {
			typ, value = `["null",`+typ+`]`, "null"
		}
		fields = append(fields, fmt.Sprintf(`{"name":"%c","type":%s%s}`, 'a'+i, typ, g.pick("", `,"default":`+value)))
	}
	return head + `,"fields":[` + strings.Join(fields, ",") + "]}"
}

// value returns a type and a default for it.
func (g *generator) value(depth int) (typ, value string) {
	switch n := g.IntN(12 - 2*min(depth, 2)); n {
	case 0, 1, 2:
		return g.pick(`"int"`, `"long"`, `"float"`, `"double"`, `{"type":"int","logicalType":"date"}`), "1"
	case 3:
		return g.pick(`"string"`, `"bytes"`, decimal(4, 2)), `"\u0001"`
	case 4:
		return g.named("enum") + `,"symbols":["A","B"]` + g.pick("", `,"default":"A"`) + "}", `"B"`
	case 5:
		return g.named("fixed") + `,"size":2}`, `"ab"`
	case 6:
		items, _ := g.value(depth + 1)
		return `{"type":"array","items":` + items + "}", "[]"
	case 7:
		values, _ := g.value(depth + 1)
		return `{"type":"map","values":` + g.pick(values, `"T1"`) + "}", "{}"
	}
	return g.record(depth), "{}"
}

// replacements lists the values that a mutation gives to each attribute.
var replacements = [][]string{
	{"type", `"long"`, `"double"`, `"string"`, `"bytes"`, `"array"`, `"T2"`, `["null","long"]`, `["string","int"]`},
	{"type", decimal(5, 2), decimal(4, 1), `{"type":"array","items":"long"}`, `"enum"`},
	{"name", `"a"`, `"z"`, `"T1"`, `"T2"`, `"n.T2"`, `"é"`, `"a-b"`},
	{"namespace", `"n"`, `""`, `"1"`, "null"},
	{"aliases", `["a"]`, `["b","c"]`, `["T1","T2"]`, `["n.T1"]`, `"a"`},
	{"default", "null", "1", "1.50", `"A"`, `"1"`, "[]", "{}"},
	{"symbols", `["A"]`, `["B","A","C"]`, `["A","A"]`},
	{"size", "3", `"2"`},
	{"items", `"long"`, `["null","string"]`},
	{"order", `"ascending"`, `"Ignore"`, `"none"`},
	{"doc", `""`, "1"},
	{"logicalType", `"decimal"`, `"uuid"`, `"date"`},
}

// mutate changes one or two attributes or array elements of a schema.
func (g *generator) mutate(t *testing.T, text string) string {
	parse := func(text string) any {
		tree, err := format.ParseJSON(text)
		if err != nil {
			t.Fatal(err)
		}
		return tree
	}
	tree := parse(text)
	for range 1 + g.IntN(2) {
		objects := objectsIn(tree)
		o := objects[g.IntN(len(objects))]
		if len(o.Keys) == 0 {
			continue
		}
		i := g.IntN(len(o.Keys))
		switch list, _ := o.Values[o.Keys[i]].([]any); {
		case len(list) > 0 && g.IntN(2) == 0:
			o.Set(o.Keys[i], list[1:])
		case len(list) > 1:
			slices.Reverse(list)
		case g.IntN(8) == 0:
			delete(o.Values, o.Keys[i])
			o.Keys = slices.Delete(o.Keys, i, i+1)
		case g.IntN(10) == 0:
			slices.Reverse(o.Keys)
		default:
			r := replacements[g.IntN(len(replacements))]
			o.Set(r[0], parse(g.pick(r[1:]...)))
		}
	}
	return string(format.AppendJSON(nil, tree))
}

func objectsIn(v any) (found []*format.Object) {
	items, _ := v.([]any)
	if o, ok := v.(*format.Object); ok {
		found = append(found, o)
		for _, key := range o.Keys {
			items = append(items, o.Values[key])
		}
	}
	for _, item := range items {
		found = append(found, objectsIn(item)...)
	}
	return found
}
