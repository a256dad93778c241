package layering

import (
	"bytes"
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// completeForm lists what only a complete metadata.State has, and what makes one. Inside the broker the fields are nil,
// so code that read them would take every topic for deleted. The functions take time in proportion to the cluster.
var completeForm = []struct{ pkg, owner, name, instead string }{
	{"broker/metadata", "State", "Topics", "Topic or AllTopics"},
	{"broker/metadata", "State", "GroupSettings", "Group or AllGroups"},
	{"broker/metadata", "State", "PushOwners", "PushOwner"},
	{"broker/metadata", "Node", "State", "Latest"},
	{"broker/metadata", "", "Apply", "Next"},
	{"broker/route", "Router", "Current", "UpToDate"},
	{"broker/route", "Router", "ChangeBy", "ChangeWith"},
}

// converters are the files and functions that convert between the forms of a State.
var converters = []string{"metadata/forms.go", "metadata/export.go", "metadata/apply.go:NewState",
	"metadata/catalog.go:restoreCatalog", "metadata/fsm.go:check", "route/names.go:Current"}

func TestBrokerUsesIndexedState(t *testing.T) {
	src := checkSources(t)
	instead := map[types.Object]string{}
	for _, c := range completeForm {
		pkg := src.packages[c.pkg]
		object := pkg.Scope().Lookup(c.name)
		if c.owner != "" {
			object, _, _ = types.LookupFieldOrMethod(pkg.Scope().Lookup(c.owner).Type(), true, pkg, c.name)
		}
		instead[object] = c.instead
	}
	used := map[string]bool{}
	for id, object := range src.info.Uses {
		if instead[object] == "" {
			continue
		}
		at := src.positions.Position(id.Pos())
		file := filepath.Base(filepath.Dir(at.Filename)) + "/" + filepath.Base(at.Filename)
		function := file + ":" + src.functionAt(id.Pos())
		used[file], used[function] = true, true
		if !slices.Contains(converters, file) && !slices.Contains(converters, function) {
			t.Errorf("%s: use %s instead of %s", at, instead[object], id.Name)
		}
	}
	for _, c := range converters {
		if !used[c] {
			t.Errorf("found no use in %s", c)
		}
	}
}

// typedSources is the product's code with types. To be quick, it leaves most other packages unresolved.
type typedSources struct {
	positions *token.FileSet
	packages  map[string]*types.Package
	decls     []ast.Decl
	info      types.Info
}

func checkSources(t *testing.T) *typedSources {
	out, err := exec.Command("go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,Deps",
		"../../broker/...", "../../cmd/...").Output()
	if err != nil {
		t.Fatal(err)
	}
	src := &typedSources{positions: token.NewFileSet(), packages: map[string]*types.Package{"unsafe": types.Unsafe},
		info: types.Info{Uses: map[*ast.Ident]types.Object{}}}
	carriers := []string{"cmp", "context", "iter", "maps", "slices", "sync", "sync/atomic", "time"}
	for list := json.NewDecoder(bytes.NewReader(out)); list.More(); {
		var p struct {
			ImportPath, Dir string
			GoFiles, Deps   []string
		}
		if err := list.Decode(&p); err != nil {
			t.Fatal(err)
		}
		path, ours := inModule(p.ImportPath)
		if !ours && !slices.Contains(carriers, path) {
			continue
		}
		var files []*ast.File
		for _, name := range p.GoFiles {
			f, err := parser.ParseFile(src.positions, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			files, src.decls = append(files, f), append(src.decls, f.Decls...)
		}
		seesState := slices.ContainsFunc(append(p.Deps, p.ImportPath),
			func(dep string) bool { return strings.HasSuffix(dep, "/broker/metadata") })
		config := types.Config{Importer: src, IgnoreFuncBodies: !seesState, Error: func(error) {}}
		src.packages[path], _ = config.Check(p.ImportPath, src.positions, files, &src.info)
	}
	return src
}

func (s *typedSources) Import(path string) (*types.Package, error) {
	if path, _ = inModule(path); s.packages[path] == nil {
		return nil, errors.ErrUnsupported
	}
	return s.packages[path], nil
}

func (s *typedSources) functionAt(pos token.Pos) string {
	for _, d := range s.decls {
		if f, ok := d.(*ast.FuncDecl); ok && f.Pos() <= pos && pos < f.End() {
			return f.Name.Name
		}
	}
	return ""
}
