package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v3"
)

// Spec is openapi.yaml, in which objects may have no undocumented fields.
type Spec struct {
	doc      object
	mu       sync.Mutex
	compiler *jsonschema.Compiler
}

func LoadSpec(t testing.TB) *Spec {
	s := &Spec{compiler: jsonschema.NewCompiler()}
	if err := yaml.Unmarshal(openAPI, &s.doc); err != nil {
		t.Fatal(err)
	}
	for _, definition := range s.at("components", "schemas") {
		if d := definition.(object); d["properties"] != nil {
			d["additionalProperties"] = false
		}
	}
	if err := s.compiler.AddResource("urn:api", s.doc); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *Spec) at(path ...string) object {
	o := s.doc
	for _, name := range path {
		o, _ = o[name].(object)
	}
	return o
}

// Check validates a response, and returns the name of its call.
func (s *Spec) Check(resp *http.Response, body []byte) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := request{Request: resp.Request.Clone(context.Background()), w: httptest.NewRecorder()}
	_ = q.match() // a request without a call must get a problem
	path := []string{"paths", q.call.path, strings.ToLower(q.Method), "responses", strconv.Itoa(resp.StatusCode)}
	if resp.StatusCode >= 400 {
		path = []string{"components", "responses", "Problem"}
	}
	path = append(path, "content", resp.Header.Get("Content-Type"), "schema")
	if s.at(path...) == nil {
		return "", fmt.Errorf("openapi.yaml lacks %q", path)
	}
	ref, ok := s.at(path...)["$ref"].(string)
	if !ok {
		return q.call.name, nil
	}
	compiled, err := s.compiler.Compile("urn:api" + ref)
	if err != nil {
		return "", err
	}
	for line := range bytes.Lines(body) {
		v, bad := jsonschema.UnmarshalJSON(bytes.NewReader(line))
		err = cmp.Or(err, bad, compiled.Validate(v))
	}
	return q.call.name, err
}

func CallNames() (names []string) {
	for _, c := range routes {
		names = append(names, c.name)
	}
	return names
}

func TestOpenAPIMatchesHandlers(t *testing.T) {
	s := LoadSpec(t)
	same := func(what string, documented, served []string) {
		if !slices.Equal(slices.Sorted(slices.Values(documented)), slices.Sorted(slices.Values(served))) {
			t.Errorf("%s: documented %q, served %q", what, documented, served)
		}
	}
	var documented, served []string
	for path := range s.at("paths") {
		for method := range s.at("paths", path) {
			documented = append(documented,
				fmt.Sprint(strings.ToUpper(method), path, s.at("paths", path, method)["operationId"]))
		}
	}
	for _, c := range routes {
		served = append(served, c.method+c.path+c.name)
		in := map[any][]string{}
		list, _ := s.at("paths", c.path, strings.ToLower(c.method))["parameters"].([]any)
		for _, ref := range list {
			p := s.at(strings.Split(ref.(object)["$ref"].(string), "/")[1:]...)
			in[p["in"]] = append(in[p["in"]], p["name"].(string))
		}
		same(c.name, in["query"], strings.Fields(c.query))
		same(c.name, in["path"], strings.Fields(regexp.MustCompile(`/[^{/]*\{?|\}`).ReplaceAllString(c.path, " ")))
	}
	same("calls", documented, served)
	for name, accepted := range map[string][]string{
		"NewRecord": recordFields, "NewMessage": messageFields, "Header": headerFields, "NewTopic": topicFields,
		"Offset": offsetFields, "Settlement": settlementFields, "RecordV3": v3Fields, "HeaderV3": v3HeaderFields,
		"DataV3": v3DataFields, "NewKeyRecord": keyRecordFields,
	} {
		same(name, slices.Collect(maps.Keys(s.at("components", "schemas", name, "properties"))), accepted)
	}
}
