package jsonschema

import (
	"encoding/json"
	"math/big"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

// kinds is a set of kinds of JSON values.
type kinds uint8

const (
	nulls kinds = 1 << iota
	booleans
	integers
	fractions
	texts
	arrays
	objects

	numbers  = integers | fractions
	allKinds = objects<<1 - 1
)

var kindsByType = map[string]kinds{"null": nulls, "boolean": booleans, "integer": integers, "number": numbers,
	"string": texts, "array": arrays, "object": objects}

// kindCache holds the kinds of each schema seen so far.
type kindCache map[*lib.Schema]kinds

// of returns a set that has the kind of every valid value. It ends because Parse refuses references that form a loop.
func (c kindCache) of(s *lib.Schema) kinds {
	k, ok := c[s]
	if ok || isFalse(s) {
		return k
	}
	k = allKinds
	if s.Types != nil {
		k &= unite(s.Types.ToStrings(), func(name string) kinds { return kindsByType[name] })
	}
	if s.Enum != nil {
		k &= unite(s.Enum.Values, kindOfValue)
	}
	if s.Const != nil {
		k &= kindOfValue(*s.Const)
	}
	for _, part := range schemas(s.Ref, s.AllOf) {
		k &= c.of(part)
	}
	for _, alternatives := range [][]*lib.Schema{s.AnyOf, s.OneOf} {
		if len(alternatives) > 0 {
			k &= unite(alternatives, c.of)
		}
	}
	c[s] = k
	return k
}

// only returns the alternative that allows more than null, or nil unless there is exactly one.
func (c kindCache) only(alternatives []*lib.Schema) (found *lib.Schema) {
	for _, s := range alternatives {
		switch {
		case c.of(s)&^nulls == 0:
		case found != nil:
			return nil
		default:
			found = s
		}
	}
	return found
}

func unite[T any](list []T, of func(T) kinds) (k kinds) {
	for _, item := range list {
		k |= of(item)
	}
	return k
}

func kindOfValue(v any) kinds {
	switch v := v.(type) {
	case nil:
		return nulls
	case bool:
		return booleans
	case string:
		return texts
	case []any:
		return arrays
	case json.Number:
		if r, ok := new(big.Rat).SetString(string(v)); ok && r.IsInt() {
			return integers
		}
		return fractions
	}
	return objects
}
