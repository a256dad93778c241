package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
	"golang.org/x/tools/txtar"
)

// A snapshot is a gzipped txtar archive. Its comment is the module path. Its files are the module's Go files, named
// by import path, without comments, function bodies and the declarations that no exported one depends on. Unlike
// export data, it is small and does not depend on the version of any tool.

// record writes the snapshot of the module in dir.
func record(dir, snapshot string) error {
	pkgs, err := load(dir, packages.NeedFiles|packages.NeedImports|packages.NeedDeps|packages.NeedModule, "./...")
	if err != nil {
		return err
	}
	var archive txtar.Archive
	for _, p := range pkgs {
		if p.Name == "main" {
			continue
		}
		files, err := declarations(p)
		if err != nil {
			return err
		}
		archive.Comment, archive.Files = []byte(p.Module.Path), append(archive.Files, files...)
	}
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, err = w.Write(txtar.Format(&archive))
	if err := errors.Join(err, w.Close()); err != nil {
		return err
	}
	return os.WriteFile(snapshot, out.Bytes(), 0o644)
}

func declarations(p *packages.Package) ([]txtar.File, error) {
	fset := token.NewFileSet()
	var files []*ast.File
	for _, name := range p.GoFiles {
		f, err := parser.ParseFile(fset, name, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		ast.Inspect(f, func(n ast.Node) bool {
			if body, ok := n.(*ast.BlockStmt); ok {
				body.List, body.Rbrace = nil, body.Lbrace
			}
			return true
		})
		files = append(files, f)
	}
	kept := reachable(files)
	var out []txtar.File
	for i, f := range files {
		prune(f, kept, p.Imports)
		var text bytes.Buffer
		if err := format.Node(&text, fset, f); err != nil {
			return nil, err
		}
		out = append(out, txtar.File{Name: path.Join(p.PkgPath, filepath.Base(p.GoFiles[i])), Data: text.Bytes()})
	}
	return out, nil
}

// reachable returns the exported declarations and those that they mention, directly or not. It goes by names alone, so
// it may keep too much.
func reachable(files []*ast.File) map[ast.Decl]bool {
	kept, mentioned := map[ast.Decl]bool{}, map[string]bool{}
	needed := func(id *ast.Ident) bool { return id.IsExported() || id.Name != "_" && mentioned[id.Name] }
	for before := -1; before < len(kept); {
		before = len(kept)
		for _, f := range files {
			for _, d := range f.Decls {
				if !kept[d] && declares(d, needed) {
					kept[d] = true
					addNames(mentioned, d)
				}
			}
		}
	}
	return kept
}

// declares says whether d declares a name that is needed. A method counts only if its type is needed, too.
func declares(d ast.Decl, needed func(*ast.Ident) bool) bool {
	if f, ok := d.(*ast.FuncDecl); ok {
		if f.Recv != nil {
			for n := range ast.Preorder(f.Recv.List[0].Type) {
				if receiver, ok := n.(*ast.Ident); ok {
					return needed(receiver) && needed(f.Name)
				}
			}
		}
		return needed(f.Name)
	}
	return slices.ContainsFunc(d.(*ast.GenDecl).Specs, func(s ast.Spec) bool {
		switch s := s.(type) {
		case *ast.TypeSpec:
			return needed(s.Name)
		case *ast.ValueSpec:
			return slices.ContainsFunc(s.Names, needed)
		}
		return false
	})
}

func addNames(names map[string]bool, d ast.Decl) {
	for n := range ast.Preorder(d) {
		if id, ok := n.(*ast.Ident); ok {
			names[id.Name] = true
		}
	}
}

// prune leaves the kept declarations in f, and the imports that they use.
func prune(f *ast.File, kept map[ast.Decl]bool, imported map[string]*packages.Package) {
	f.Decls = slices.DeleteFunc(f.Decls, func(d ast.Decl) bool { return !kept[d] })
	used := map[string]bool{".": true}
	for _, d := range f.Decls {
		addNames(used, d)
	}
	var imports []ast.Decl
	for _, spec := range f.Imports {
		name := imported[importPath(spec)].Name
		if spec.Name != nil {
			name = spec.Name.Name
		}
		if name != "_" && used[name] {
			imports = append(imports, &ast.GenDecl{Tok: token.IMPORT, Specs: []ast.Spec{spec}})
		}
	}
	f.Decls = append(imports, f.Decls...)
}

func importPath(spec *ast.ImportSpec) string { return strings.Trim(spec.Path.Value, `"`) }

func readSnapshot(name string) (*txtar.Archive, error) {
	data, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err == nil {
		data, err = io.ReadAll(r)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	archive := txtar.Parse(data)
	if len(archive.Files) == 0 {
		return nil, fmt.Errorf("%s holds no declarations", name)
	}
	return archive, nil
}
