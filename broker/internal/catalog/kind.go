package catalog

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Kind describes objects whose values have the struct type T. The JSON encoding of T is a stored format: a new field
// needs a feature level, and existing fields keep their names and types.
type Kind[T any] struct {
	// Name is stored with each object. Use PROTOCOL.NOUN.
	Name  string
	Scope Scope
	// Since is the feature level that allows writes. It is at least feature.Catalog.
	Since feature.Level
	// CountMax bounds the objects of this kind per owner. 0: 1,000.
	CountMax int
	// BytesMax bounds an encoded value. 0: 16 KiB.
	BytesMax int
	// Private marks a kind of the cluster that only brokers write. Clients cannot, and mirrors do not copy it.
	Private bool
	// Validate checks a value before it is proposed. It may be nil.
	Validate func(*T) error
	// Traits returns the effect of a value on its owner. It may be nil.
	Traits func(*T) Traits
}

// kind is a Kind without its type parameter.
type kind struct {
	scope              Scope
	since              feature.Level
	countMax, bytesMax int
	private            bool
	validate           func(value []byte) error
	traits             func(value []byte) Traits
}

// kinds is written only during package initialization.
var kinds = map[string]*kind{}

// Register adds a kind. Call it in the declaration of a package-level variable.
func Register[T any](k Kind[T]) *Kind[T] {
	if k.Name == "" || kinds[k.Name] != nil || k.Scope == "" || k.Since < feature.Catalog {
		panic(fmt.Sprintf("catalog: kind %q needs a unique name, a scope and a feature level", k.Name))
	}
	kinds[k.Name] = &kind{scope: k.Scope, since: k.Since, countMax: cmp.Or(k.CountMax, 1000),
		bytesMax: cmp.Or(k.BytesMax, 16<<10), private: k.Private, validate: k.validate, traits: k.traits}
	return &k
}

// IsPrivate reports whether the kind with a name is Private.
func IsPrivate(kind string) bool {
	k := kinds[kind]
	return k != nil && k.private
}

func (k *Kind[T]) validate(value []byte) error {
	var v T
	d := json.NewDecoder(bytes.NewReader(value))
	d.DisallowUnknownFields() // a later release may give such a field another type
	if err := d.Decode(&v); err != nil || k.Validate == nil {
		return err
	}
	return k.Validate(&v)
}

func (k *Kind[T]) traits(value []byte) Traits {
	var v T
	if k.Traits == nil || json.Unmarshal(value, &v) != nil {
		return Traits{}
	}
	return k.Traits(&v)
}

// Entry is a decoded object.
type Entry[T any] struct {
	Name    string
	Version uint64 // 0: the object does not exist
	Value   T
}

// Get decodes one object. A missing object is not an error: its entry has version 0.
func (k *Kind[T]) Get(list Objects, name string) (Entry[T], error) {
	o := list.get(k.Name, name)
	e := Entry[T]{Name: name, Version: o.Version}
	if o.Version == 0 {
		return e, nil
	}
	if err := json.Unmarshal(o.Value, &e.Value); err != nil {
		return Entry[T]{}, fmt.Errorf("catalog: decode %s %q: %w", k.Name, name, err)
	}
	return e, nil
}

// Version returns the version that Get would return, without decoding the object.
func (k *Kind[T]) Version(list Objects, name string) uint64 { return list.get(k.Name, name).Version }

// Stored returns the objects of this kind, sorted by name, without decoding them.
func (k *Kind[T]) Stored(list Objects) Objects { return list.ofKind(k.Name) }

// List decodes the objects of this kind, sorted by name.
func (k *Kind[T]) List(list Objects) ([]Entry[T], error) {
	var out []Entry[T]
	for _, o := range list.ofKind(k.Name) {
		e, err := k.Get(list, o.Name)
		if err != nil {
			return nil, err
		}
		out = append(out, e)
	}
	return out, nil
}

// Put returns the write that stores a value. If the value has no JSON encoding, such as NaN, the write is refused.
func (k *Kind[T]) Put(name string, v T) api.ObjectWrite {
	value, err := json.Marshal(v)
	if err != nil {
		value = []byte("null") // an empty value would delete the object
	}
	return api.ObjectWrite{Kind: k.Name, Name: name, Value: value}
}

// Delete returns the write that deletes an object.
func (k *Kind[T]) Delete(name string) api.ObjectWrite {
	return api.ObjectWrite{Kind: k.Name, Name: name}
}
