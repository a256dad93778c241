package avro

import (
	"errors"
	"fmt"
	"strings"
)

// use returns the type that a name stands for. A name that is not defined yet gets a node without a kind, which link
// replaces: Java allows a use before the definition, and references come in any order.
func (p *parser) use(name, namespace string) (*node, error) {
	if isPrimitive(name) {
		return &node{kind: name, name: name}, nil
	}
	if len(name) > 2*maxNameBytes+1 {
		return nil, errLongName
	}
	if strings.LastIndexByte(name, '.') == 0 {
		p.flawed("the type name %q begins with a dot", name)
	}
	full := fullName(namespace, name)
	if n := p.known[full]; n != nil {
		return n, nil
	}
	// A type without a namespace is found from any namespace, unless a reference that is still unread may hide it.
	if n := p.known[name]; n != nil && (p.source == inSchema || p.source == n.source) {
		if n.open {
			p.flawedUse(full, name)
		}
		return n, nil
	}
	full, err := p.expand(namespace, name)
	return &node{name: full, written: name, source: p.source}, err
}

// flawedUse notes a use that Java cannot resolve: from a namespace, it finds a type without one only after the end of
// that type's definition.
func (p *parser) flawedUse(full, name string) {
	p.flawed("unknown type %q: give the type %q a namespace", full, name)
}

func (p *parser) resolve(n *node) (*node, error) {
	if n.kind != "" {
		return n, nil
	}
	if found := p.known[n.name]; found != nil {
		p.lax = p.lax || found.source == n.source || found.source == inSchema
		return found, nil
	}
	found := p.known[n.written]
	if found == nil {
		return nil, fmt.Errorf("unknown type %q", n.name)
	}
	p.lax = p.lax || found.source == inSchema
	if found.source == n.source {
		p.flawedUse(n.name, n.written)
	}
	return found, nil
}

// link resolves the remaining names, applies the rules that need them, and returns the resolved root.
func (p *parser) link(root *node) (_ *node, err error) {
	for _, n := range p.parents {
		for i := range n.children {
			if n.children[i], err = p.resolve(n.children[i]); err != nil {
				return nil, err
			}
		}
		if n.kind != "union" {
			continue
		}
		if err := p.checkUnion(n); err != nil {
			return nil, err
		}
	}
	structures := map[*node]string{}
	for _, pair := range p.repeats {
		first, again := pair[0], pair[1]
		if structures[first] == "" {
			structures[first] = structure(first)
		}
		if structures[first] != structure(again) {
			return nil, fmt.Errorf("the type %q has two different definitions", first.name)
		}
	}
	return p.resolve(root)
}

func (p *parser) checkUnion(n *node) error {
	seen := map[string]bool{}
	for _, branch := range n.children {
		if branch.kind == "union" {
			return errors.New("a union cannot contain another union directly")
		}
		if seen[branch.name] {
			p.flawed("a union contains %q twice", branch.name)
		}
		seen[branch.name] = true
	}
	return nil
}
