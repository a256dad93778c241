package panics

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const root = "../../../.."

// harmless matches calls that do not panic.
var harmless = regexp.MustCompile(`^(append|delete|len|make|max|min|u?int\d*|time\.\w+|(slices|maps)\.Clone|` +
	`seg\.record|d\.stock\.pause|.*\.(R?Unlock|Load|Store|Stop|Sub|Before|IsZero|Err|RemoteAddr|String))$`)

// A recovered panic must not leave a mutex locked.
func TestLocksAreReleasedWithDefer(t *testing.T) {
	for pkg, files := range brokerSources(t) {
		for _, name := range leakingFunctions(files) {
			t.Errorf("a panic in %s.%s can leave a mutex locked: unlock with defer", pkg, name)
		}
	}
}

func TestLeakingFunctionsAreFound(t *testing.T) {
	const source = `package p
		type T struct{ byName map[string]int }
		func (t *T) calls()    { t.mu.Lock(); t.work(); t.mu.Unlock() }
		func (t *T) indexes()  { t.mu.RLock(); _ = t.list[0]; t.mu.RUnlock() }
		func (t *T) late()     { t.mu.Lock(); t.work(); defer t.mu.Unlock() }
		func (t *T) deferred() { t.mu.Lock(); defer t.mu.Unlock(); t.work() }
		func (t *T) assigns()  { t.mu.Lock(); t.byName["a"] = len(t.list); t.mu.Unlock(); t.work() }`
	file, err := parser.ParseFile(token.NewFileSet(), "", source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	got, want := leakingFunctions([]*ast.File{file}), []string{"T.calls", "T.indexes", "T.late"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// leakingFunctions names the functions of a package in which a panic can leave a mutex locked.
func leakingFunctions(files []*ast.File) (names []string) {
	mapFields := mapFieldsOf(files)
	for _, file := range files {
		for _, decl := range file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && mayLeakLock(f, mapFields) {
				names = append(names, nameOf(f))
			}
		}
	}
	return names
}

// brokerSources parses the packages in which panics are recovered.
func brokerSources(t *testing.T) map[string][]*ast.File {
	packages := map[string][]*ast.File{}
	tests := regexp.MustCompile(`_test\.go$|test/|testdata/|conformance/`)
	for _, top := range []string{"broker", "partition", "proto", "raftlog"} {
		err := fs.WalkDir(os.DirFS(root), top, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || path.Ext(name) != ".go" || tests.MatchString(name) || isShared(module+name) {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), path.Join(root, name), nil, parser.SkipObjectResolution)
			packages[path.Dir(name)] = append(packages[path.Dir(name)], file)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return packages
}

func mapFieldsOf(files []*ast.File) map[string]bool {
	fields := map[string]bool{}
	for _, file := range files {
		for n := range ast.Preorder(file) {
			if f, ok := n.(*ast.Field); ok && strings.HasPrefix(types.ExprString(f.Type), "map[") {
				for _, name := range f.Names {
					fields[name.Name] = true
				}
			}
		}
	}
	return fields
}

func nameOf(f *ast.FuncDecl) string {
	if f.Recv == nil {
		return f.Name.Name
	}
	receiver, _, _ := strings.Cut(strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*"), "[")
	return receiver + "." + f.Name.Name
}

// mayLeakLock reports whether something can panic between a Lock and the Unlock or defer that follows in its block.
func mayLeakLock(f *ast.FuncDecl, mapFields map[string]bool) bool {
	for n := range ast.Preorder(f) {
		locked := 0
		for _, s := range statementsOf(n) {
			switch method := calledBy(s); {
			case method == "Unlock" || method == "RUnlock":
				locked = max(locked-1, 0)
			case method == "Lock" || method == "RLock":
				locked++
			case locked > 0 && mayPanic(s, mapFields):
				return true
			}
		}
	}
	return false
}

func statementsOf(n ast.Node) []ast.Stmt {
	switch n := n.(type) {
	case *ast.BlockStmt:
		return n.List
	case *ast.CaseClause:
		return n.Body
	case *ast.CommClause:
		return n.Body
	}
	return nil
}

// calledBy returns the method that a statement calls or defers.
func calledBy(s ast.Stmt) string {
	switch s := s.(type) {
	case *ast.DeferStmt:
		return lastName(s.Call.Fun)
	case *ast.ExprStmt:
		if call, ok := s.X.(*ast.CallExpr); ok {
			return lastName(call.Fun)
		}
	}
	return ""
}

func lastName(e ast.Expr) string {
	text := types.ExprString(e)
	return text[strings.LastIndex(text, ".")+1:]
}

func mayPanic(s ast.Stmt, mapFields map[string]bool) (may bool) {
	for n := range ast.Preorder(s) {
		switch n := n.(type) {
		case *ast.CallExpr:
			may = may || !harmless.MatchString(types.ExprString(n.Fun))
		case *ast.IndexExpr:
			may = may || !mapFields[lastName(n.X)]
		case *ast.SliceExpr, *ast.TypeAssertExpr:
			may = true
		}
	}
	return may
}
