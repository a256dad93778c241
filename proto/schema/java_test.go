package schema

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/avro"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

const verdictsFile = "testdata/avro_verdicts.jsonl"

var (
	update = flag.Bool("update", false, "ask Avro's Java library again, and rewrite "+verdictsFile)
	seeds  = flag.Uint64("seeds", 80, "with -update, the number of generated schemas")
)

// verdict is what Avro's Java library says about a schema, or about two schemas that it names by their lines.
type verdict struct {
	Schema     string   `json:"schema,omitempty"`
	References []string `json:"references,omitempty"`
	Text       string   `json:"text,omitempty"`
	Error      string   `json:"error,omitempty"`

	Reader     int  `json:"reader,omitempty"`
	Writer     int  `json:"writer,omitempty"`
	Compatible bool `json:"compatible,omitempty"`
}

func readVerdicts(t *testing.T) (verdicts []verdict) {
	text, err := os.ReadFile(verdictsFile)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		var v verdict
		if err := json.Unmarshal([]byte(line), &v); err != nil {
			t.Fatal(err)
		}
		verdicts = append(verdicts, v)
	}
	return verdicts
}

func (v verdict) parse(text string) (*Schema, error) {
	var refs []Reference
	for i, text := range v.References {
		refs = append(refs, Reference{fmt.Sprint(-i), text})
	}
	return Parse(Avro, text, refs)
}

func TestJavaAvro(t *testing.T) {
	if *update {
		refreshVerdicts(t)
	}
	verdicts := readVerdicts(t)
	parsed, counts := make([]*Schema, len(verdicts)), map[string]int{}
	for i, v := range verdicts {
		if v.Reader == 0 {
			counts["schemas"]++
			parsed[i] = compareSchema(t, v, counts)
		} else if reader, writer := parsed[v.Reader-1], parsed[v.Writer-1]; reader != nil && writer != nil {
			counts["pairs"]++
			comparePair(t, reader, writer, v.Compatible, counts)
		}
	}
	t.Log(counts)
}

// compareSchema returns the schema if both libraries accept it.
func compareSchema(t *testing.T, v verdict, counts map[string]int) *Schema {
	s, err := v.parse(v.Schema)
	if wantNoPanic(t, err); err == nil {
		err = s.Conforms()
	}
	if (err == nil) != (v.Error == "") {
		t.Errorf("%s %v: got %v, and Java %q", v.Schema, v.References, err, v.Error)
	}
	if err != nil || v.Error != "" {
		counts["invalid schemas"]++
		return nil
	}
	// A serializer sends Java's text, and must find the schema with it.
	if sent, err := v.parse(v.Text); err != nil || !sent.Equivalent(s) {
		t.Errorf("%s is not equivalent to %s: %v", v.Text, v.Schema, err)
	}
	tree, _ := format.ParseJSON(v.Text)
	switch got, err := s.Resolved(); {
	case err != nil:
		t.Errorf("%s: %v", v.Schema, err)
	case got == v.Text:
	case got == string(format.AppendJSON(nil, tree)):
		counts["kept: other escapes"]++
	case len(v.References) > 0 && mustParse(t, Avro, got).Equivalent(s):
		counts["kept: Java leaves a reference as a name"]++
	default:
		t.Errorf("%s: got %s, want %s", v.Schema, got, v.Text)
	}
	if len(v.References) == 0 {
		wantStable(t, s)
	}
	return s
}

func comparePair(t *testing.T, reader, writer *Schema, compatible bool, counts map[string]int) {
	found := Check(reader, writer)
	has := func(text string) bool {
		return slices.ContainsFunc(found, func(i Incompatibility) bool { return strings.Contains(i.String(), text) })
	}
	switch {
	case compatible && found == nil:
	case !compatible && found != nil:
		counts["incompatible pairs"]++
	case has("DECIMAL_MISMATCH"):
		counts["kept: a decimal would change its value"]++
	case has("its default is not a value"):
		counts["kept: a reader would need an invalid default"]++
	default:
		t.Errorf("reader %s, writer %s: got %v, and Java %v", reader.Text(), writer.Text(), found, compatible)
	}
}

// Released versions stored each schema that this library parses. Its payloads must stay readable.
func TestStoredAvroSchemasOpen(t *testing.T) {
	for _, v := range readVerdicts(t) {
		old, err := avro.Parse(v.Schema)
		if err != nil || len(v.References) > 0 {
			continue
		}
		s, err := v.parse(v.Schema)
		if err != nil {
			t.Errorf("%s: %v", v.Schema, err)
			continue
		}
		// The canonical form has full names and nested types, and so leaves no doubt about the encoding.
		canonical := mustParse(t, Avro, string(old.Canonical()))
		if found := slices.Concat(Check(s, canonical), Check(canonical, s)); found != nil {
			t.Errorf("%s is not read as %s: %v", v.Schema, canonical.Text(), found)
		}
	}
}

// Brokers of feature level 9 parse with this library, and hide the defaults of fields from it.
func TestOnlyLaxAvroSchemasNeedNewBrokers(t *testing.T) {
	strict := 0
	for _, v := range readVerdicts(t) {
		s, err := v.parse(v.Schema)
		if err != nil || len(v.References) > 0 || s.Lax() {
			continue
		}
		strict++
		tree, _ := format.ParseJSON(s.Text())
		removeDefaults(tree, false)
		if _, err := avro.Parse(string(format.AppendJSON(nil, tree))); err != nil {
			t.Errorf("%s is not lax: %v", s.Text(), err)
		}
	}
	if strict < 200 {
		t.Errorf("only %d schemas are strict", strict)
	}
}

func removeDefaults(v any, isField bool) {
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			removeDefaults(item, isField)
		}
	case *format.Object:
		if isField {
			v.Delete("default")
		}
		for key, item := range v.Values {
			removeDefaults(item, key == "fields")
		}
	}
}
