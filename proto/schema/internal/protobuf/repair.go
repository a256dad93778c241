package protobuf

import (
	"context"
	"crypto/sha256"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// Confluent's registry parses Protobuf without compiling it. It does not interpret options, ignores imports that it
// cannot find, and resolves names in its built-in files and in all references whether or not they are imported.
// Such a schema is compiled from a repaired copy. After respell, the repair runs in rounds:
//
//  1. Compile, and collect the position of each error.
//  2. If the name at a position is declared in a built-in file, append that import.
//  3. Otherwise, overwrite the option or import at that position with spaces.
//  4. If nothing has changed, append the imports of all references to the schema itself.
//
// No step moves text, so positions refer to the same source in every round. Payloads do not depend on what is
// overwritten, because valid options stay.

// repair is the state of one source file.
type repair struct {
	tree    *ast.FileNode
	source  string
	spans   [][2]int                  // by token
	parts   []ast.Node                // options and imports, by position
	lists   []*ast.CompactOptionsNode // options in brackets
	cut     map[ast.Node]bool
	imports map[string]bool // those of the source, and the added ones
	added   []string
	dropped []string // what the compiled file lacks: each changed name, and a hash of each option and its place
}

// repair returns the compiled schema or nil, and the repair of its own source if it needed one. It leaves the repaired
// texts in s.
func (s *sources) repair(ctx context.Context) (linker.File, *repair) {
	s.lenient, s.probing = true, true
	repairs := map[string]*repair{}
	for path, source := range s.texts {
		text, changed := respell(source)
		if text == source || ctx.Err() != nil {
			continue
		}
		if r := newRepair(path, text); r != nil {
			s.texts[path], repairs[path], r.dropped = text, r, changed
		}
	}
	for ctx.Err() == nil {
		positions, err := s.probe(ctx)
		if err == nil {
			break
		}
		if !s.fix(repairs, positions) {
			return nil, nil
		}
		for path, r := range repairs {
			s.texts[path] = r.text(func(n ast.Node) bool { return r.cut[n] })
		}
	}
	s.probing = false
	for path, r := range repairs {
		s.texts[path] = r.text(func(n ast.Node) bool { return r.cut[n] && !isMapEntry(n) })
	}
	file, err := s.compile(ctx, nil)
	if root := repairs[rootFile]; err == nil && root != nil && root.finish() {
		return file, root
	}
	return file, nil
}

func (s *sources) probe(ctx context.Context) ([]ast.SourcePos, error) {
	var mu sync.Mutex
	var positions []ast.SourcePos
	_, err := s.compile(ctx, func(err reporter.ErrorWithPos) error {
		mu.Lock()
		defer mu.Unlock()
		positions = append(positions, err.GetPosition())
		return ctx.Err() // the compiler itself would go on after the deadline
	})
	mu.Lock()
	defer mu.Unlock()
	return slices.Clone(positions), err
}

// fix runs steps 2 to 4, and reports whether it has changed anything.
func (s *sources) fix(repairs map[string]*repair, positions []ast.SourcePos) (changed bool) {
	for _, step := range []func(*repair, int) bool{(*repair).importBuiltIn, (*repair).cutAt} {
		for _, at := range positions {
			r, known := repairs[at.Filename]
			if !known {
				r = newRepair(at.Filename, s.texts[at.Filename])
				if r == nil {
					return false
				}
				repairs[at.Filename] = r
			}
			if at.Offset < len(r.source) && step(r, at.Offset) {
				changed = true
			}
		}
		if changed {
			return true
		}
	}
	for _, path := range slices.Sorted(maps.Keys(s.texts)) {
		if root := repairs[rootFile]; root != nil && path != rootFile && root.addImport(path) {
			changed = true
		}
	}
	return changed
}

func newRepair(path, source string) *repair {
	source = strings.TrimPrefix(source, "\ufeff") // positions do not count a byte-order mark
	tree, err := parseSource(path, source)
	if err != nil {
		return nil
	}
	r := &repair{tree: tree, source: source, spans: itemSpans(tree), cut: map[ast.Node]bool{}, imports: map[string]bool{}}
	_ = ast.Walk(tree, ast.NoOpVisitor{}, ast.WithBefore(func(n ast.Node) error {
		switch n := n.(type) {
		case *ast.OptionNode:
			r.parts = append(r.parts, n)
		case *ast.CompactOptionsNode:
			r.lists = append(r.lists, n)
		case *ast.ImportNode:
			if r.imports[n.Name.AsString()] { // only a repeated import may go
				r.parts = append(r.parts, n)
			}
			r.imports[n.Name.AsString()] = true
		}
		return nil
	}))
	return r
}

func (r *repair) span(n ast.Node) (start, end int) {
	return r.spans[n.Start()][0], r.spans[n.End()][1]
}

// itemSpans returns where each token and comment starts and ends. The library's own positions take time in proportion
// to the column, and a schema may have a single line.
func itemSpans(tree *ast.FileNode) (spans [][2]int) {
	items, end := tree.Items(), 0
	for item, ok := items.First(); ok; item, ok = items.Next(item) {
		info := tree.ItemInfo(item)
		start := end + len(info.LeadingWhitespace())
		end = start + len(info.RawText())
		spans = append(spans, [2]int{start, end})
	}
	return spans
}

func (r *repair) addImport(path string) bool {
	if path == "" || r.imports[path] {
		return false
	}
	r.imports[path], r.added = true, append(r.added, path)
	return true
}

var leadingName = regexp.MustCompile(`^\(?\s*\.?([\w.]+)`)

func (r *repair) importBuiltIn(offset int) bool {
	m := leadingName.FindStringSubmatch(r.source[offset:min(len(r.source), offset+maxNameBytes)])
	return m != nil && r.addImport(builtInPath(m[1]))
}

// builtInPath returns the built-in file that declares a name, or "".
func builtInPath(name string) string {
	switch {
	case name == "confluent.type.Decimal":
		return "confluent/type/decimal.proto"
	case name == "confluent.type.Variant":
		return "confluent/type/variant.proto"
	case name == "confluent.Meta" || strings.HasPrefix(name, "confluent.") && strings.HasSuffix(name, "_meta"):
		return "confluent/meta.proto"
	case strings.HasPrefix(name, "google.protobuf.") || strings.HasPrefix(name, "google.type."):
		if d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(name)); err == nil {
			return d.ParentFile().Path()
		}
	}
	return ""
}

func (r *repair) cutAt(offset int) bool {
	i, found := slices.BinarySearchFunc(r.parts, offset, func(n ast.Node, offset int) int {
		start, end := r.span(n)
		return max(start-offset, 0) + min(end-1-offset, 0)
	})
	if !found || r.cut[r.parts[i]] {
		return false
	}
	r.cut[r.parts[i]] = true
	return true
}

// isMapEntry reports whether n is the option that only a probe refuses. See markMapEntries.
func isMapEntry(n ast.Node) bool {
	o, ok := n.(*ast.OptionNode)
	return ok && len(o.Name.Parts) == 1 && o.Name.Parts[0].Value() == "map_entry"
}

// text returns the source without some of its parts, and with the added imports.
func (r *repair) text(without func(ast.Node) bool) string {
	b := []byte(r.source)
	blank := func(n ast.Node) {
		start, end := r.span(n)
		copy(b[start:end], strings.Repeat(" ", end-start))
	}
	for _, n := range r.parts {
		if without(n) {
			blank(n)
		}
	}
	for _, list := range r.lists {
		kept := 0
		for i, o := range list.Options {
			if i > 0 && (without(o) || kept == 0) {
				blank(list.Commas[i-1])
			}
			if !without(o) {
				kept++
			}
		}
		if kept == 0 {
			blank(list)
		}
	}
	for _, path := range r.added {
		b = append(b, "\nimport "+quote(path)+";"...)
	}
	return string(b)
}

// finish fills in dropped, and reports whether the compiled file differs from the source.
func (r *repair) finish() bool {
	var scope []string
	_ = ast.Walk(r.tree, ast.NoOpVisitor{}, ast.WithBefore(func(n ast.Node) error {
		scope = append(scope, declaredName(n))
		if _, ok := n.(*ast.OptionNode); ok && r.cut[n] && !isMapEntry(n) {
			sum := sha256.Sum256([]byte(strings.Join(scope, "/") + r.tokens(n)))
			r.dropped = append(r.dropped, string(sum[:]))
		}
		return nil
	}), ast.WithAfter(func(ast.Node) error {
		scope = scope[:len(scope)-1]
		return nil
	}))
	return len(r.dropped) > 0 || len(r.added) > 0
}

func declaredName(n ast.Node) string {
	var name *ast.IdentNode
	switch n := n.(type) {
	case *ast.MessageNode:
		name = n.Name
	case *ast.FieldNode:
		name = n.Name
	case *ast.MapFieldNode:
		name = n.Name
	case *ast.GroupNode:
		name = n.Name
	case *ast.OneofNode:
		name = n.Name
	case *ast.EnumNode:
		name = n.Name
	case *ast.EnumValueNode:
		name = n.Name
	case *ast.ServiceNode:
		name = n.Name
	case *ast.RPCNode:
		name = n.Name
	default:
		return ""
	}
	return name.Val
}

// tokens returns the text of a node without its layout, its comments and the separators that are optional.
func (r *repair) tokens(n ast.Node) string {
	var out []string
	_ = ast.Walk(n, &ast.SimpleVisitor{DoVisitTerminalNode: func(t ast.TerminalNode) error {
		if text := r.tree.NodeInfo(t).RawText(); text != "," && text != ";" && text != ":" {
			out = append(out, text)
		}
		return nil
	}})
	return strings.Join(out, " ")
}
