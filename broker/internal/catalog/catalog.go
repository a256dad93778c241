// Package catalog holds the typed, versioned objects that front ends keep in the cluster's metadata.
//
// A kind of object is one file with a struct and a call of Register. Each object belongs to an owner: a topic, a group
// or the cluster. It is written by the request that creates or alters its owner (api.ObjectWrite), has the ACLs of the
// owner's settings, and is deleted with the owner.
//
// The package does no I/O. The metadata state machine holds a Catalog and replicates the writes.
package catalog

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/base/pmap"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Scope is a type of owner.
type Scope string

// The scopes. A group exists in the metadata for as long as it has settings.
const (
	TopicScope   Scope = "topic"
	GroupScope   Scope = "group"
	ClusterScope Scope = "cluster"
)

// Owner is the resource that an object belongs to.
type Owner struct {
	Scope Scope  `json:"scope"`
	Name  string `json:"name,omitempty"`
}

// Topic returns a topic as an owner.
func Topic(name string) Owner { return Owner{TopicScope, name} }

// Group returns a group or subscription as an owner.
func Group(name string) Owner { return Owner{GroupScope, name} }

// Cluster returns the cluster as an owner.
func Cluster() Owner { return Owner{Scope: ClusterScope} }

// Object is the stored form of an object.
type Object struct {
	Owner Owner  `json:"owner"`
	Kind  string `json:"kind"`
	Name  string `json:"name,omitempty"`
	// Version is the Raft index of the last write, or Migrated. A recreated object does not repeat an earlier version.
	Version uint64          `json:"version"`
	Value   json.RawMessage `json:"value"`

	traits Traits
}

// Objects are the objects of one owner, sorted by kind and name. Callers must not modify them.
type Objects []Object

func (list Objects) find(kind, name string) (int, bool) {
	return slices.BinarySearchFunc(list, Object{Kind: kind, Name: name}, func(a, b Object) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
}

func (list Objects) ofKind(kind string) Objects {
	from, _ := list.find(kind, "")
	to, _ := list.find(kind+"\x00", "")
	return list[from:to]
}

// get returns the zero Object if there is none.
func (list Objects) get(kind, name string) Object {
	if i, ok := list.find(kind, name); ok {
		return list[i]
	}
	return Object{}
}

// put modifies list. It deletes the object if o has no value.
func (list Objects) put(o Object) Objects {
	i, found := list.find(o.Kind, o.Name)
	if found {
		list = slices.Delete(list, i, i+1)
	}
	if len(o.Value) == 0 {
		return list
	}
	if k := kinds[o.Kind]; k != nil {
		o.traits = k.traits(o.Value)
	}
	return slices.Insert(list, i, o)
}

// size is what the objects count towards totalBytesMax. The limits of settings bound the objects that have a view.
func (list Objects) size() (n int) {
	for i := range list {
		if o := &list[i]; viewOf(o.Kind) == nil {
			n += objectOverheadBytes + len(o.Owner.Name) + len(o.Name) + len(o.Value)
		}
	}
	return n
}

// Catalog is an immutable set of objects. The zero value is empty.
//
// The maps are held as interface values, so that packages which can reach a Catalog do not compile their generic code.
type Catalog struct {
	owners      any // nil or an ownerMap
	bytes       int
	tenantBytes any // nil or a bytesMap
}

type (
	ownerMap = pmap.Map[Scope, pmap.Map[string, Objects]]
	bytesMap = pmap.Map[tenancy.Key, int]
)

func ownersOf(c Catalog) ownerMap {
	m, _ := c.owners.(ownerMap)
	return m
}

func tenantBytesOf(c Catalog) bytesMap {
	m, _ := c.tenantBytes.(bytesMap)
	return m
}

// hidden returns a map as a field of Catalog holds it. An empty map is nil, so that all empty catalogs are equal.
func hidden[K cmp.Ordered, V any](m pmap.Map[K, V]) any {
	if m.Len() == 0 {
		return nil
	}
	return m
}

// Of returns the objects of an owner.
func (c Catalog) Of(owner Owner) Objects { return ownersOf(c).At(owner.Scope).At(owner.Name) }

// All returns all objects, sorted by owner, kind and name.
func (c Catalog) All() (all []Object) {
	for _, scope := range ownersOf(c).All() {
		for _, list := range scope.All() {
			all = append(all, list...)
		}
	}
	return all
}

// Without returns the catalog without the objects of an owner.
func (c Catalog) Without(owner Owner) Catalog {
	if c.Of(owner) == nil {
		return c
	}
	return c.with(owner, nil)
}

// WithoutNames returns the catalog without those objects of an owner for whose names gone returns true.
func (c Catalog) WithoutNames(owner Owner, gone func(string) bool) Catalog {
	return c.with(owner, slices.DeleteFunc(slices.Clone(c.Of(owner)), func(o Object) bool { return gone(o.Name) }))
}

// Changed returns the sorted names of the owners in a scope whose objects were written since another catalog.
func (c Catalog) Changed(old Catalog, scope Scope) (names []string) {
	same := func(a, b Objects) bool { return len(a) == len(b) && &a[0] == &b[0] } // stored lists are never empty
	for name := range ownersOf(c).At(scope).Diff(ownersOf(old).At(scope), same) {
		names = append(names, name)
	}
	return names
}

func (c Catalog) with(owner Owner, list Objects) Catalog {
	c.count(owner, list.size()-c.Of(owner).size())
	scope := ownersOf(c).At(owner.Scope)
	if len(list) == 0 {
		scope = scope.Delete(owner.Name)
	} else {
		scope = scope.Set(owner.Name, list)
	}
	if scope.Len() == 0 {
		c.owners = hidden(ownersOf(c).Delete(owner.Scope))
	} else {
		c.owners = hidden(ownersOf(c).Set(owner.Scope, scope))
	}
	return c
}
