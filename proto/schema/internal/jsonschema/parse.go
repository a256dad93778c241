// Package jsonschema implements JSON Schema, drafts 4 to 2020-12. The default is draft 7.
package jsonschema

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	lib "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

const (
	// baseURL is the location of a schema that has no $id.
	baseURL = "schema:///"
	// maxNodes limits the objects and booleans in a schema and its references. Compiling takes quadratic time.
	maxNodes = 10_000
	// maxAnchors limits dynamic anchors, each of which can extend a chain of references during validation.
	maxAnchors = 16
	// subschemaBytes and valueBytes estimate the memory of a compiled subschema and of a JSON value.
	subschemaBytes, valueBytes = 768, 48
)

// Schema is a parsed JSON schema.
type Schema struct {
	text   string
	refs   map[string]string
	root   *lib.Schema
	memory int
	lax    bool // the schema compiles only with loader.tolerate, or with patterns in Java's syntax

	// A validator serves one goroutine at a time. One stays in idle, and the garbage collector may drop the others.
	idle  atomic.Pointer[validator]
	spare sync.Pool
}

// Parse parses a schema. refs holds the targets of $ref by absolute or relative URI.
func Parse(text string, refs map[string]string) (*Schema, error) {
	tree, err := format.ParseJSON(text)
	if err != nil {
		return nil, err
	}
	s := &Schema{text: string(format.AppendJSON(nil, tree)), refs: refs}
	deadline := time.Now().Add(format.Timeout)
	v, err := s.compile(format.Timeout)
	if err != nil && !errors.Is(err, format.ErrTooComplex) {
		s.lax = true
		v, err = s.compile(time.Until(deadline))
	}
	if err != nil {
		return nil, errors.New(strings.Join(strings.Fields(strings.ReplaceAll(err.Error(), baseURL, "")), " "))
	}
	s.root, s.memory = v.root, v.memory
	s.idle.Store(v)
	return s, nil
}

func (s *Schema) compile(timeout time.Duration) (*validator, error) {
	v, l, c := new(validator), &loader{schema: s}, lib.NewCompiler()
	c.DefaultDraft(lib.Draft7)
	c.UseLoader(l)
	regexps := &patterns{lax: s.lax}
	c.UseRegexpEngine(regexps.compile)
	err := limitTime(c, time.Now().Add(timeout))
	if err != nil {
		return nil, err
	}
	if v.root, err = c.Compile(baseURL); err != nil {
		return nil, err
	}
	pending := []*lib.Schema{v.root}
	for i := 0; i < len(l.anchors); i++ {
		// An apparent anchor that does not compile is data, such as an example.
		if anchor, err := c.Compile(l.anchors[i]); err == nil {
			pending = append(pending, anchor)
		} else if errors.Is(err, format.ErrTooComplex) {
			return nil, err
		}
	}
	seen, heights := map[*lib.Schema]bool{}, map[*lib.Schema]int{}
	for ; len(pending) > 0; pending = pending[1:] {
		if n := pending[0]; !seen[n] {
			seen[n] = true
			if height(n, heights) > format.MaxDepth {
				return nil, fmt.Errorf("%s: references form a loop or are %w", n.Location, format.ErrTooDeep)
			}
			v.meter(n)
			v.memory += subschemaBytes + 2*len(n.Location)
			pending = append(append(pending, inPlace(n)...), nested(n)...)
		}
	}
	v.memory += l.memory + regexps.memory
	return v, nil
}

// limitTime checks a deadline after each subschema, through a vocabulary without keywords. An added vocabulary weakens
// the check against the metaschema, so limitTime first has the document loaded and checked, by looking for an anchor.
func limitTime(c *lib.Compiler, deadline time.Time) error {
	_, err := c.Compile(baseURL + "#a" + rand.Text())
	if _, loaded := errors.AsType[*lib.AnchorNotFoundError](err); !loaded {
		return err
	}
	c.AssertVocabs()
	c.RegisterVocabulary(&lib.Vocabulary{URL: "urn:flotilla:deadline",
		Compile: func(*lib.CompilerContext, map[string]any) (lib.SchemaExt, error) {
			if time.Now().After(deadline) {
				return nil, format.ErrTooComplex
			}
			return nil, nil
		}})
	return nil
}

// height returns the longest chain of subschemas that apply to one value. A loop exceeds format.MaxDepth.
func height(s *lib.Schema, known map[*lib.Schema]int) int {
	h, ok := known[s]
	if !ok {
		known[s] = format.MaxDepth
		for _, child := range inPlace(s) {
			h = max(h, 1+height(child, known))
		}
		known[s] = h
	}
	return h
}

// inPlace returns the subschemas that apply to the same value as s.
func inPlace(s *lib.Schema) []*lib.Schema {
	out := schemas(s.Ref, s.RecursiveRef, s.Not, s.If, s.Then, s.Else, s.AllOf, s.AnyOf, s.OneOf)
	if s.DynamicRef != nil {
		out = append(out, s.DynamicRef.Ref)
	}
	out = append(out, schemas(slices.Collect(maps.Values(s.Dependencies))...)...)
	return slices.AppendSeq(out, maps.Values(s.DependentSchemas))
}

// nested returns the subschemas that apply to properties and items.
func nested(s *lib.Schema) []*lib.Schema {
	out := schemas(s.PropertyNames, s.AdditionalProperties, s.UnevaluatedProperties,
		s.Contains, s.Items, s.AdditionalItems, s.PrefixItems, s.Items2020, s.UnevaluatedItems)
	return slices.AppendSeq(slices.AppendSeq(out, maps.Values(s.Properties)), maps.Values(s.PatternProperties))
}

func schemas(keywords ...any) (out []*lib.Schema) {
	for _, keyword := range keywords {
		switch k := keyword.(type) {
		case *lib.Schema:
			if k != nil {
				out = append(out, k)
			}
		case []*lib.Schema:
			out = append(out, k...)
		}
	}
	return out
}

// loader is the compiler's only source of documents, apart from the built-in metaschemas.
type loader struct {
	schema       *Schema
	nodes, bytes int
	memory       int
	anchors      []string
}

// find returns the text of a reference, or "". The compiler has resolved location against a base URI, so a relative
// name matches its end. The longest match applies.
func (l *loader) find(location string) (text string) {
	location, _, _ = strings.Cut(location, "#")
	longest := 0
	unescaped, _ := url.PathUnescape(location)
	for _, name := range slices.Sorted(maps.Keys(l.schema.refs)) {
		end, _, _ := strings.Cut("/"+strings.TrimLeft(name, "./"), "#")
		if len(end) > longest && (strings.HasSuffix("/"+location, end) || strings.HasSuffix("/"+unescaped, end)) {
			text, longest = l.schema.refs[name], len(end)
		}
	}
	return text
}

// text returns the text of the schema or of a reference, or "".
func (l *loader) text(location string) string {
	if location == baseURL {
		return l.schema.text
	}
	return l.find(location)
}

// Load returns the schema or one of its references.
func (l *loader) Load(location string) (any, error) {
	text := l.text(location)
	if text == "" {
		return nil, errors.New("not among the schema's references")
	}
	// One reference can be loaded under many locations.
	if l.bytes += len(text); l.bytes > 8*format.MaxBytes {
		return nil, format.ErrTooComplex
	}
	l.memory += format.JSONMemory(text, valueBytes)
	doc, err := decode([]byte(text))
	if err != nil {
		return nil, err
	}
	if l.schema.lax {
		l.tolerate(doc)
	}
	return doc, l.survey(doc, location+"#", 0)
}

// maxLocationBytes limits the URI of a subschema, which the compiler stores in full for each.
const maxLocationBytes = 4096

var pointerEscaper = strings.NewReplacer("~", "~0", "/", "~1")

// survey applies the limits to a document and collects its dynamic anchors. idBytes counts the $id values around v,
// from which its base URI is joined.
func (l *loader) survey(v any, location string, idBytes int) error {
	if len(location) > maxLocationBytes {
		return fmt.Errorf("a path in the schema is longer than %d bytes", maxLocationBytes)
	}
	switch v := v.(type) {
	case bool:
		l.nodes++
	case []any:
		for i, item := range v {
			if err := l.survey(item, location+"/"+strconv.Itoa(i), idBytes); err != nil {
				return err
			}
		}
	case map[string]any:
		l.nodes++
		id, _ := v["$id"].(string)
		draft4ID, _ := v["id"].(string)
		if idBytes += len(id) + len(draft4ID); idBytes > maxLocationBytes {
			return fmt.Errorf("an $id and those around it are longer than %d bytes", maxLocationBytes)
		}
		if v["$dynamicAnchor"] != nil || v["$recursiveAnchor"] != nil {
			l.anchors = append(l.anchors, location)
		}
		for key, item := range v {
			if err := l.survey(item, location+"/"+url.PathEscape(pointerEscaper.Replace(key)), idBytes); err != nil {
				return err
			}
		}
	}
	if l.nodes > maxNodes || len(l.anchors) > maxAnchors {
		return fmt.Errorf("more than %d subschemas or %d dynamic anchors", maxNodes, maxAnchors)
	}
	return nil
}

// MemoryBytes estimates the memory of the schema and its references.
func (s *Schema) MemoryBytes() int { return s.memory }

// Text returns the stored form.
func (s *Schema) Text() string { return s.text }

// Identity is a hash of the stored form.
func (s *Schema) Identity() [sha256.Size]byte { return sha256.Sum256([]byte(s.text)) }

// Lax reports whether a strict validator refuses the schema.
func (s *Schema) Lax() bool { return s.lax }

// Name returns the title.
func (s *Schema) Name() string { return s.root.Title }

// Fields returns the names of the root's properties.
func (s *Schema) Fields() []string { return slices.Sorted(maps.Keys(s.root.Properties)) }

// Normalized returns the text with the keys of all objects sorted.
func (s *Schema) Normalized() (string, error) {
	tree, err := format.ParseJSON(s.text)
	if err != nil {
		return "", err
	}
	format.SortKeys(tree)
	return string(format.AppendJSON(nil, tree)), nil
}
