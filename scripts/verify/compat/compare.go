package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

// incompatibleChanges compares the module in dir with a snapshot. Paths in the result are relative to the module.
func incompatibleChanges(dir, snapshot string) ([]string, error) {
	r, err := parseRelease(snapshot)
	if err != nil {
		return nil, err
	}
	pkgs, err := load(dir, packages.NeedTypes, append(r.dependencies(), "./...")...)
	if err != nil {
		return nil, err
	}
	before, after := &apidiff.Module{Path: r.module}, &apidiff.Module{Path: r.module}
	for _, p := range pkgs {
		if strings.HasPrefix(p.PkgPath+"/", r.module+"/") {
			after.Packages = append(after.Packages, p.Types)
			if to := r.movedTo(p.Types); to != nil {
				r.moves[p.PkgPath] = move{p.Types, to}
			}
		} else {
			r.checked[p.PkgPath] = p.Types
		}
	}
	var out []string
	for name := range r.files {
		p, err := r.Import(name)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", snapshot, err)
		}
		if isAPI(name) && slices.ContainsFunc(p.Scope().Names(), ast.IsExported) {
			before.Packages = append(before.Packages, p)
			if m, ok := r.moves[name]; ok {
				out = append(out, m.check(p)...)
			}
		}
	}
	for _, c := range apidiff.ModuleChanges(before, after).Changes {
		if !c.Compatible {
			out = append(out, c.Message)
		}
	}
	for i, change := range out {
		out[i] = strings.TrimPrefix(strings.ReplaceAll(change, r.module+"/", ""), "./")
	}
	slices.Sort(out)
	return slices.Compact(out), nil
}

// load reads packages as they are built for Linux, so that all machines see the same declarations.
func load(dir string, mode packages.LoadMode, patterns ...string) ([]*packages.Package, error) {
	pkgs, err := packages.Load(
		&packages.Config{Dir: dir, Mode: mode | packages.NeedName, Env: append(os.Environ(), "GOOS=linux")}, patterns...)
	for _, p := range pkgs {
		for _, e := range p.Errors {
			err = errors.Join(err, e)
		}
	}
	return pkgs, err
}

// release is a parsed snapshot. It is type-checked against the dependencies that the module has today.
type release struct {
	module  string
	fset    *token.FileSet
	files   map[string][]*ast.File    // by import path
	checked map[string]*types.Package // by import path
	moves   map[string]move           // by released import path
}

func parseRelease(snapshot string) (*release, error) {
	archive, err := readSnapshot(snapshot)
	if err != nil {
		return nil, err
	}
	r := &release{module: strings.TrimSpace(string(archive.Comment)), fset: token.NewFileSet(),
		files: map[string][]*ast.File{}, checked: map[string]*types.Package{}, moves: map[string]move{}}
	for _, f := range archive.Files {
		parsed, err := parser.ParseFile(r.fset, f.Name, f.Data, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		r.files[path.Dir(f.Name)] = append(r.files[path.Dir(f.Name)], parsed)
	}
	return r, nil
}

// dependencies lists the imported packages of other modules.
func (r *release) dependencies() []string {
	var out []string
	for _, files := range r.files {
		for _, f := range files {
			for _, spec := range f.Imports {
				if name := importPath(spec); r.files[name] == nil {
					out = append(out, name)
				}
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// Import implements types.Importer.
func (r *release) Import(name string) (*types.Package, error) {
	if p := r.checked[name]; p != nil {
		return p, nil
	}
	as := r.presentPath(name)
	if m, ok := r.moves[name]; ok {
		as = m.to.Path()
	}
	p, err := (&types.Config{Importer: r, IgnoreFuncBodies: true}).Check(as, r.fset, r.files[name], nil)
	if err == nil {
		r.checked[name] = p
	}
	return p, err
}

// isAPI reports whether a release promises to keep a package. The test clients are importable only for the scripts.
func isAPI(importPath string) bool {
	folders := strings.Split(importPath, "/")
	return !slices.Contains(folders, "internal") && !slices.Contains(folders, "testclient")
}
