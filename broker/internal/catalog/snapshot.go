package catalog

import (
	"fmt"
	"maps"
)

// Strip returns the settings that a snapshot must store beside the objects. It removes only the settings that Restore
// reproduces byte for byte, so unknown keys and unusual spellings are kept. It does not modify set.
func (c Catalog) Strip(owner Owner, set Settings) Settings {
	for _, v := range views {
		if o := c.Of(owner).get(v.kind, ""); o.Version != 0 {
			rendered, _ := v.render(o.Value) // after an error all settings stay
			set = maps.Clone(set)
			maps.DeleteFunc(set, func(key, value string) bool { return value != "" && rendered[key] == value })
		}
	}
	return set
}

// Restore builds the catalog of a snapshot. settings has an entry for each owner that exists, and Restore adds to it
// what Strip removed. Settings without their object, as below feature.Catalog, are migrated. Objects of unknown kinds
// are kept.
func Restore(objects []Object, settings map[Owner]Settings) (Catalog, error) {
	lists := map[Owner]Objects{}
	for _, o := range objects {
		_, owned := settings[o.Owner]
		_, repeated := lists[o.Owner].find(o.Kind, o.Name)
		if !owned || repeated || o.Version == 0 || len(o.Value) == 0 {
			return Catalog{}, fmt.Errorf("%s %q of %s %q is repeated, or has no owner, version or value",
				o.Kind, o.Name, o.Owner.Scope, o.Owner.Name)
		}
		lists[o.Owner] = lists[o.Owner].put(o)
		if v := viewOf(o.Kind); v != nil {
			set, err := v.render(o.Value)
			if err != nil || o.Name != "" || o.Owner.Scope != v.scope {
				return Catalog{}, fmt.Errorf("%s %q of %s %q does not match its kind",
					o.Kind, o.Name, o.Owner.Scope, o.Owner.Name)
			}
			maps.Copy(set, settings[o.Owner])
			settings[o.Owner] = set
		}
	}
	var c Catalog
	for owner, set := range settings {
		list, _ := lists[owner].withSettings(owner, Migrated, set)
		c = c.with(owner, list)
	}
	return c, nil
}
