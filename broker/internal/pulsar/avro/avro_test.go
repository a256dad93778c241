package avro

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func mustParse(t *testing.T, text string) *Type {
	t.Helper()
	parsed, err := Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return parsed
}

// chain defines records side by side, of which each contains the next.
func chain(prefix string, n int) string {
	var fields []string
	for i := range n {
		fields = append(fields, fmt.Sprintf(
			`{"name":"f%d","type":{"type":"record","name":"%s%d","fields":[{"name":"next","type":"%s%d"}]}}`,
			i, prefix, i, prefix, (i+1)%n))
	}
	return `{"type":"record","name":"Root","fields":[` + strings.Join(fields, ",") + `]}`
}

// The rules themselves are compared with Pulsar in scripts/conformance/differential/pulsar.
func TestLimits(t *testing.T) {
	deep := strings.Repeat(`{"type":"array","items":`, depthMax+1) + `"int"` + strings.Repeat("}", depthMax+1)
	long := `{"type":"fixed","size":1,"name":"` + strings.Repeat("a", nameBytesMax+1) + `"}`
	for _, text := range []string{deep, long} {
		if _, err := Parse([]byte(text)); err == nil {
			t.Errorf("%.50s was accepted", text)
		}
	}
	if err := Reads(mustParse(t, chain("A", 100)), mustParse(t, chain("B", 100))); err != nil {
		t.Errorf("a short chain: %v", err)
	}
	a, b := mustParse(t, chain("A", 2*recursionMax)), mustParse(t, chain("B", 2*recursionMax))
	if err := Reads(a, b); !errors.Is(err, errTooComplex) {
		t.Errorf("a long chain: %v", err)
	}
	if !Equal(a, mustParse(t, chain("A", 2*recursionMax))) || Equal(a, b) {
		t.Error("Equal is wrong for a long chain")
	}
}

func TestExpandedNamesAreBounded(t *testing.T) {
	const n = expandedBytesMax/900 + 1
	uses := make([]string, n)
	for i := range uses {
		uses[i] = fmt.Sprintf(`"a%d"`, i)
	}
	list := "[" + strings.Join(uses, ",") + "]"
	head := `{"type":"record","name":"R","namespace":"` + strings.Repeat("n", 900) + `",`
	for _, rest := range []string{`"fields":[],"aliases":` + list + `}`, `"fields":[{"name":"f","type":` + list + `}]}`} {
		if _, err := Parse([]byte(head + rest)); err == nil || !strings.Contains(err.Error(), "together") {
			t.Errorf("%.40s: %v", rest, err)
		}
	}
}

func TestLongTextCountsAsSteps(t *testing.T) {
	digits := strings.Repeat("1", 1000*stepBytes)
	items := strings.Repeat(`{},`, stepsMax/1000) + `{}`
	writer := mustParse(t, `{"type":"record","name":"Root","fields":[]}`)
	for inner, want := range map[string]error{
		`"name":"f","type":"string","default":"` + digits + `"`:   nil,
		`"name":"f","type":"double","default":"0.` + digits + `"`: errTooComplex,
		`"name":"f","type":"double","default":` + digits:          errTooComplex,
		`"name":"f` + digits + `","type":"int","default":1`:       errTooComplex,
	} {
		reader := mustParse(t, `{"type":"record","name":"Root","fields":[{"name":"list","default":[`+items+
			`],"type":{"type":"array","items":{"type":"record","name":"R","fields":[{`+inner+`}]}}}]}`)
		if err := Reads(reader, writer); !errors.Is(err, want) {
			t.Errorf("%.40s: %v", inner, err)
		}
	}
}

func FuzzDefinitions(f *testing.F) {
	f.Add(chain("A", 3), chain("B", 2))
	f.Add(`["null",{"type":"enum","name":"a.E","symbols":["X"],"aliases":["F"]}]`, `{"type":"map","values":"int"}`)
	f.Add(`{"type":"record","name":"R","fields":[{"name":"r","type":["R","null"],"default":{}}]}`,
		`{"type":"record","name":"$","fields":[]}`)
	f.Fuzz(func(t *testing.T, first, second string) {
		a, err := Parse([]byte(first))
		if err != nil {
			return
		}
		if !Equal(a, mustParse(t, first)) {
			t.Error("a definition differs from itself")
		}
		if b, err := Parse([]byte(second)); err == nil {
			_ = Reads(a, b)
			if Equal(a, b) != Equal(b, a) {
				t.Error("Equal is not symmetric")
			}
		}
	})
}
