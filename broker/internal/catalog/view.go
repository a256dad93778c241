package catalog

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Migrated is the version of an object that has not changed since the cluster reached feature.Catalog. It is a constant
// because brokers derive these objects from different snapshots. No write has Raft index 1.
const Migrated = 1

// Settings are the settings of one owner, by key.
type Settings = map[string]string

// A view presents an object as settings of its owner. The kinds that predate the catalog have one, because released
// APIs and brokers read and write those settings. New kinds need none.
//
// Such an object has an empty name, and is written only through its settings. So the log has the same commands at all
// feature levels, and there is one place to check permissions. The state machine runs the conversion, and snapshots
// depend on it: it must never change.
type view struct {
	prefix   string
	endpoint string            // the key of a URL that brokers send messages to, if there is one
	docs     map[string]string // by key

	kind   string
	scope  Scope
	encode func(Settings) []byte // nil if the settings set no field
	render func(value []byte) (Settings, error)
}

// views is written only during package initialization.
var views []*view

func registerWithView[T any](k Kind[T], v view, fields func(*T) []field) *Kind[T] {
	v.kind, v.scope = k.Name, k.Scope
	v.encode = func(set Settings) []byte {
		var typed T
		for _, f := range fields(&typed) {
			f.parse(set)
		}
		if value, _ := json.Marshal(typed); string(value) != "{}" { // every type of field has an encoding
			return value
		}
		return nil
	}
	v.render = func(value []byte) (Settings, error) {
		var typed T
		if err := json.Unmarshal(value, &typed); err != nil {
			return nil, err
		}
		set := Settings{}
		for _, f := range fields(&typed) {
			f.format(set)
		}
		return set, nil
	}
	views = append(views, &v)
	return Register(k)
}

func viewOf(kind string) *view {
	for _, v := range views {
		if v.kind == kind {
			return v
		}
	}
	return nil
}

// WithSettings returns the catalog after an owner's settings have changed. Objects that change get the version.
func (c Catalog) WithSettings(owner Owner, version uint64, set Settings) Catalog {
	if list, changed := c.Of(owner).withSettings(owner, version, set); changed {
		return c.with(owner, list)
	}
	return c
}

func (list Objects) withSettings(owner Owner, version uint64, set Settings) (_ Objects, changed bool) {
	for _, v := range views {
		if v.scope != owner.Scope {
			continue
		}
		if value := v.encode(set); !bytes.Equal(value, list.get(v.kind, "").Value) {
			o := Object{Owner: owner, Kind: v.kind, Version: version, Value: value}
			list, changed = slices.Clone(list).put(o), true
		}
	}
	return list, changed
}

// SettingPrefixes lists the prefixes of the settings that present objects of a scope.
func SettingPrefixes(scope Scope) (prefixes []string) {
	for _, v := range views {
		if v.scope == scope {
			prefixes = append(prefixes, v.prefix)
		}
	}
	return prefixes
}

// SettingDoc returns the documentation of such a setting, or "" if it has none.
func SettingDoc(key string) string {
	for _, v := range views {
		if doc := v.docs[key]; doc != "" {
			return doc
		}
	}
	return ""
}

// Endpoint returns the URL that the settings make brokers send messages to, or "" if there is none.
func Endpoint(set Settings) string {
	for _, v := range views {
		if v.endpoint != "" && set[v.endpoint] != "" {
			return set[v.endpoint]
		}
	}
	return ""
}

// Redacted returns the settings with each endpoint reduced to its scheme and host. It does not modify set.
func Redacted(set Settings) Settings {
	for _, v := range views {
		if v.endpoint != "" && set[v.endpoint] != "" {
			set = maps.Clone(set)
			set[v.endpoint] = api.EndpointShown(set[v.endpoint])
		}
	}
	return set
}
