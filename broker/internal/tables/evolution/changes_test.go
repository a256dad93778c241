package evolution

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/flotilla-log/flotilla/proto/schema"
)

// generator makes and changes models without regard to compatibility, which the registry's check decides.
type generator struct {
	*rand.Rand
	*model
	count int
}

func pick[T any](g *generator, from []T) T { return from[g.IntN(len(from))] }

func (g *generator) next() int {
	g.count++
	return g.count
}

var primitives = map[schema.Type][]string{
	schema.Avro: {"int", "long", "float", "double", "string", "bytes", "boolean", "enum"},
	schema.Protobuf: {"int32", "int64", "uint32", "uint64", "sint32", "sint64", "double", "string", "bytes", "bool",
		"enum"},
	schema.JSON: {"integer", "number", "string", "boolean", "enum", "date-time"},
}

// newName returns names that differ only by case, are reserved, or collide once they are sanitized.
func (g *generator) newName(r *recordModel) string {
	names := []string{"ab", "aB", "c", "flotilla", "a_x2Db", "_pos", "a_b_x2e7336dc"}
	if g.Format == schema.JSON {
		names = []string{"a-b", "a_x2Db", "a.b", "A-B", "a_b_x2e7336dc", "flotilla", "é"}
	}
	r.Used++
	if r.Used <= len(names) && g.IntN(4) > 0 {
		return names[r.Used-1]
	}
	return fmt.Sprint("f", g.next())
}

func (g *generator) primitive() *node {
	return &node{Kind: pick(g, primitives[g.Format]), Index: g.next()}
}

func (g *generator) newType() *node {
	n := g.primitive()
	if g.IntN(5) < 2 {
		n = &node{Kind: "record", Index: g.IntN(len(g.Records))}
	}
	if g.IntN(6) == 0 {
		g.addBranch(n)
	}
	if g.IntN(4) == 0 {
		n = &node{Kind: pick(g, []string{"array", "map"}), Parts: []*node{n}}
	}
	return n
}

// family is equal for the types that Avro promotes to each other.
func (n *node) family() string {
	switch n.Kind {
	case "int", "long", "float", "double":
		return "number"
	case "bytes":
		return "string"
	}
	return n.name()
}

func (g *generator) addBranch(n *node) {
	if g.Format == schema.Protobuf {
		return
	}
	if n.Kind != "union" {
		*n = node{Kind: "union", Parts: []*node{new(*n)}}
	}
	branch := g.newType()
	if !slices.ContainsFunc(n.Parts, func(b *node) bool { return b.family() == branch.family() }) {
		n.Parts = slices.Insert(n.Parts, g.IntN(len(n.Parts)+1), branch)
	}
}

func (n *node) hasRecord() bool {
	return n.Kind == "record" || slices.ContainsFunc(n.Parts, (*node).hasRecord)
}

func (g *generator) addField(r *recordModel) {
	f := &field{ID: g.next(), Name: g.newName(r), Type: g.newType()}
	f.Number, f.Optional = r.Used, f.Type.hasRecord() || g.IntN(2) == 0
	if g.Format == schema.Protobuf && len(r.Removed) > 0 {
		removed := r.Removed[0]
		f.Number, r.Removed = removed.Number, r.Removed[1:]
		if f.ID%2 == 0 {
			f.Type = removed.Type
		}
	}
	r.Fields = slices.Insert(r.Fields, g.IntN(len(r.Fields)+1), f)
}

func (g *generator) start(format schema.Type) {
	g.model = &model{Format: format, Records: []*recordModel{{}, {}, {}}}
	for i, r := range g.Records {
		r.Open = format == schema.JSON && g.IntN(2) == 0
		for range []int{4, g.IntN(3), g.IntN(2)}[i] {
			g.addField(r)
		}
	}
}

// No record may become an error row after harmless changes.
var (
	harmless   = []string{"add", "add", "add", "remove", "restore", "rename", "optional", "symbol", "widen", "open"}
	allChanges = append([]string{"swap", "retype", "retype", "retype", "branch", "branch", "unwrap", "repeat"},
		harmless...)
	wider = map[string]string{"int": "long", "float": "double", "int32": "int64", "sint32": "sint64"}
)

const otherType = ", and the schema has "

func (g *generator) change(kind string) {
	r := pick(g, g.Records)
	switch {
	case kind == "add":
		g.addField(r)
	case kind == "open":
		r.Open = g.Format == schema.JSON && !r.Open
	case kind == "restore" && len(r.Removed) > 0:
		r.Fields, r.Removed = append(r.Fields, r.Removed[0]), r.Removed[1:]
	case len(r.Fields) > 0:
		g.changeField(kind, r, pick(g, r.Fields))
	}
}

func (g *generator) changeField(kind string, r *recordModel, f *field) {
	switch kind {
	case "remove":
		if r != g.Records[0] || len(r.Fields) > 1 {
			r.Fields = slices.DeleteFunc(r.Fields, func(other *field) bool { return other == f })
			r.Removed = append(r.Removed, f)
		}
	case "rename":
		f.Aliases, f.Name = append(f.Aliases, f.Name), g.newName(r)
		if g.Format == schema.JSON || g.Format == schema.Avro && g.IntN(4) == 0 {
			f.ID, f.Aliases = g.next(), nil
		}
	case "optional":
		f.Optional, f.Oneof = !f.Optional || f.Type.hasRecord(), !f.Oneof
	case "swap":
		other := pick(g, r.Fields)
		f.Name, other.Name = other.Name, f.Name
		g.Reasons = append(g.Reasons, "holds Protobuf field", otherType, "cannot hold", "either of the branches")
		if g.Format != schema.Protobuf {
			f.ID, f.Aliases, other.ID, other.Aliases = g.next(), nil, g.next(), nil
		}
	default:
		g.changeType(kind, f)
	}
}

func (g *generator) changeType(kind string, f *field) {
	n, before := f.Type, marshal(f.Type)
	for len(n.Parts) > 0 && g.IntN(2) == 0 {
		n = pick(g, n.Parts)
	}
	switch {
	case kind == "symbol":
		n.Symbols++
	case kind == "widen" && wider[n.Kind] != "":
		n.Kind = wider[n.Kind]
	case kind == "retype":
		*n = *pick(g, []*node{g.primitive(), g.primitive(), g.newType()})
		g.Reasons = append(g.Reasons, otherType, "cannot hold", "either of the branches")
	case kind == "branch":
		g.addBranch(n)
		g.Reasons = append(g.Reasons, "cannot hold", "either of the branches")
	case kind == "unwrap" && len(n.Parts) > 0:
		*n = *pick(g, n.Parts)
		g.Reasons = append(g.Reasons, otherType, "cannot hold", "either of the branches")
	case kind == "repeat":
		*n = node{Kind: "array", Parts: []*node{new(*n)}}
		g.Reasons = append(g.Reasons, otherType, "cannot hold the")
	}
	f.Optional = f.Optional || f.Type.hasRecord()
	if !slices.Contains(harmless, kind) && marshal(f.Type) != before {
		f.ID = g.next()
	}
}
