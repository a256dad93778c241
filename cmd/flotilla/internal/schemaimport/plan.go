package schemaimport

import (
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

type versionKey struct {
	subject string
	version int32
}

// idKey is an ID, which has a meaning only within its context.
type idKey struct {
	context string
	id      int32
}

func idOf(v client.SchemaVersion) idKey { return idKey{subjectname.Context(v.Subject), v.ID} }

// highestIDs has the highest of some IDs, by context.
type highestIDs map[string]int32

func (h highestIDs) add(v client.SchemaVersion) {
	k := idOf(v)
	h[k.context] = max(h[k.context], k.id)
}

// plan is the difference between the source and the cluster.
type plan struct {
	register, remove []client.SchemaVersion // each after the versions that it refers to
	present          int
	lastIDs          highestIDs // of the present versions
	conflicts        []string
}

func newPlan(ctx context.Context, admin *client.Admin, subjects []Subject) (p plan, _ error) {
	existing, err := admin.ListSchemas(ctx, client.SchemaFilter{Deleted: true})
	if err != nil {
		return p, err
	}
	local, unchecked := map[versionKey]client.SchemaVersion{}, map[idKey]bool{}
	p.lastIDs = highestIDs{}
	for _, v := range existing {
		local[versionKey{v.Subject, v.Version}], unchecked[idOf(v)] = v, true
	}
	for _, v := range inOrder(subjects) {
		if k := idOf(v); unchecked[k] {
			delete(unchecked, k)
			found, err := admin.SchemaInScope(ctx, k.context, k.id)
			if err != nil {
				return p, err
			}
			if !sameSchema(found, v.Schema) {
				p.conflicts = append(p.conflicts, fmt.Sprintf("%s: ID %d is another schema here", describe(v), v.ID))
				continue
			}
		}
		have, ok := local[versionKey{v.Subject, v.Version}]
		switch {
		case !ok:
			p.register = append(p.register, v)
		case have.ID != v.ID:
			p.conflicts = append(p.conflicts,
				fmt.Sprintf("%s: its ID is %d in the source and %d here", describe(v), v.ID, have.ID))
		default:
			p.present++
			p.lastIDs.add(v)
		}
		if v.Deleted && !have.Deleted {
			p.remove = append(p.remove, v)
		}
	}
	return p, nil
}

func describe(v client.SchemaVersion) string {
	return fmt.Sprintf("%s version %d", v.Subject, v.Version)
}

// inOrder lists each version after the versions that it refers to.
func inOrder(subjects []Subject) (ordered []client.SchemaVersion) {
	pending := map[versionKey]client.SchemaVersion{}
	var keys []versionKey
	for _, s := range subjects {
		for _, v := range s.versions {
			key := versionKey{v.Subject, v.Version}
			pending[key], keys = v, append(keys, key)
		}
	}
	var visit func(versionKey)
	visit = func(key versionKey) {
		if v, ok := pending[key]; ok {
			delete(pending, key)
			for _, r := range v.References {
				visit(versionKey{subjectname.Within(subjectname.Context(v.Subject), r.Subject), r.Version})
			}
			ordered = append(ordered, v)
		}
	}
	for _, key := range keys {
		visit(key)
	}
	return ordered
}

// sameSchema ignores layout, because each registry prints schemas in its own way.
func sameSchema(local client.ResolvedSchema, source client.Schema) bool {
	missing := func(r client.SchemaReference) bool {
		respelled := r
		respelled.Subject = subjectname.Canonical(r.Subject)
		return !slices.Contains(local.References, r) && !slices.Contains(local.References, respelled)
	}
	if local.Type != source.Type || slices.ContainsFunc(source.References, missing) {
		return false
	}
	unparsed, _ := schema.Unparsed(schema.Type(source.Type), source.Text)
	if local.Text == source.Text || local.Text == unparsed {
		return true
	}
	var normal [2]*schema.Schema
	for i, text := range []string{local.Text, source.Text} {
		s, err := schema.Parse(schema.Type(local.Type), text, importsOf(local))
		if err == nil {
			s, err = s.Normalize()
		}
		if err != nil {
			return false
		}
		normal[i] = s
	}
	return normal[0].Equivalent(normal[1])
}

func importsOf(s client.ResolvedSchema) (imports []schema.Reference) {
	for _, d := range s.Dependencies {
		imports = append(imports, schema.Reference(d))
	}
	return imports
}
