package schema

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// ruleCase has a writer schema, a reader that the rule accepts and a reader that it rejects at path.
type ruleCase struct{ rule, path, writer, accepted, rejected string }

func mustParse(t testing.TB, typ Type, text string, refs ...Reference) *Schema {
	t.Helper()
	s, err := Parse(typ, text, refs)
	if err != nil {
		t.Fatalf("%.2000s: %v", text, err)
	}
	return s
}

func wantRule(t *testing.T, reader, writer *Schema, rule, path string) {
	t.Helper()
	found := Check(reader, writer)
	if !slices.ContainsFunc(found, func(i Incompatibility) bool { return i.Rule == rule && i.Path == path }) {
		t.Errorf("got %v, want %s at %s", found, rule, path)
	}
}

func wantCompatible(t *testing.T, reader, writer *Schema) {
	t.Helper()
	if found := Check(reader, writer); found != nil {
		t.Errorf("%.500s cannot read %.500s: %v", reader.Text(), writer.Text(), found)
	}
}

var formats = []struct {
	typ    Type
	folder string
	cases  []ruleCase
}{{Avro, "avro", avroRules}, {Protobuf, "protobuf", protobufRules}, {JSON, "jsonschema", jsonRules}}

func TestRules(t *testing.T) {
	for _, f := range formats {
		for _, c := range f.cases {
			t.Run(f.folder+"/"+c.rule, func(t *testing.T) {
				writer := mustParse(t, f.typ, c.writer)
				wantCompatible(t, mustParse(t, f.typ, c.accepted), writer)
				wantRule(t, mustParse(t, f.typ, c.rejected), writer, c.rule, c.path)
				if c.accepted == c.writer {
					t.Error("the accepted case changes nothing")
				}
			})
		}
	}
}

func TestEveryRuleHasCases(t *testing.T) {
	ruleName := regexp.MustCompile(`"([A-Z]+(?:_[A-Z]+)+)"`)
	for _, f := range formats {
		files, _ := filepath.Glob(filepath.Join("internal", f.folder, "*.go"))
		if len(files) == 0 {
			t.Fatalf("no source in %s", f.folder)
		}
		for _, file := range files {
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range ruleName.FindAllStringSubmatch(string(source), -1) {
				if !slices.ContainsFunc(f.cases, func(c ruleCase) bool { return c.rule == m[1] }) {
					t.Errorf("%s: rule %s needs an accepted and a rejected case", file, m[1])
				}
			}
		}
	}
}

func TestFormatsAreIncompatible(t *testing.T) {
	const text = `{"type":"string"}`
	wantRule(t, mustParse(t, Avro, text), mustParse(t, JSON, text), "SCHEMA_TYPE_CHANGED", "schema")
}

// Two cycles of coprime length make every pair of their members meet.
func TestCheckIsBounded(t *testing.T) {
	cycle := func(n int) *Schema {
		var defs []string
		for i := range n {
			defs = append(defs, fmt.Sprintf(`"d%d":{"items":{"$ref":"#/definitions/d%d"}}`, i, (i+1)%n))
		}
		return mustParse(t, JSON, `{"$ref":"#/definitions/d0","definitions":{`+strings.Join(defs, ",")+`}}`)
	}
	wantCompatible(t, cycle(3), cycle(4))
	wantRule(t, cycle(100), cycle(101), "CHECK_TOO_COMPLEX", "schema")
}

// B is first compared under the assumption that A is compatible. A is not, but another alternative hides that.
func TestFailedAssumptionIsForgotten(t *testing.T) {
	const text = `{"properties":{"a":{"anyOf":[{"$ref":"#/definitions/A"},{"type":"object"}]},
		"b":{"$ref":"#/definitions/B"}},"definitions":{
		"A":{"properties":{"b":{"$ref":"#/definitions/B"},"z":{"type":%q}}},
		"B":{"properties":{"a":{"$ref":"#/definitions/A"}}}}}`
	wantRule(t, mustParse(t, JSON, fmt.Sprintf(text, "null")), mustParse(t, JSON, fmt.Sprintf(text, "string")),
		"TYPE_CHANGED", "#/definitions/A/properties/z")
}
