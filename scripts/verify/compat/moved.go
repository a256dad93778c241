package main

import (
	"fmt"
	"go/types"
	"reflect"
	"strings"
)

// apidiff takes a type that moved to another package for a different type, even if an alias remains. So a released
// package that only forwards to a new one is compared with the new one, and its forwarders are checked separately.

// movedTo returns the new package of the module that all exported types of p are aliases into, or nil.
func (r *release) movedTo(p *types.Package) (to *types.Package) {
	for _, name := range p.Scope().Names() {
		obj, ok := p.Scope().Lookup(name).(*types.TypeName)
		if !ok || !obj.Exported() {
			continue
		}
		if !obj.IsAlias() {
			return nil
		}
		if named, ok := types.Unalias(obj.Type()).(*types.Named); ok {
			if q := named.Obj().Pkg(); q != nil && strings.HasPrefix(q.Path(), r.module+"/") && !r.has(q.Path()) {
				to = q
			}
		}
	}
	return to
}

// move is a package of forwarders and the package that they lead to.
type move struct{ from, to *types.Package }

// check lists the released names that are not forwarded unchanged.
func (m move) check(released *types.Package) (out []string) {
	for _, name := range released.Scope().Names() {
		if !released.Scope().Lookup(name).Exported() {
			continue
		}
		switch from, to := m.from.Scope().Lookup(name), m.to.Scope().Lookup(name); {
		case from == nil:
			out = append(out, fmt.Sprintf("%s.%s: removed", m.from.Path(), name))
		case to == nil:
			m.to.Scope().Insert(from) // the name did not move, and apidiff looks for it in the new package
		case !sameObject(from, to):
			out = append(out, fmt.Sprintf("%s.%s: differs from %s.%[2]s", m.from.Path(), name, m.to.Path()))
		}
	}
	return out
}

func sameObject(a, b types.Object) bool {
	if reflect.TypeOf(a) != reflect.TypeOf(b) || !types.Identical(a.Type(), b.Type()) {
		return false
	}
	c, ok := a.(*types.Const)
	return !ok || c.Val().ExactString() == b.(*types.Const).Val().ExactString()
}
