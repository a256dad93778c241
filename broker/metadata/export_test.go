package metadata

import (
	"reflect"
	"slices"
	"testing"
)

// A new field of State must be copied by takeContents, or be listed here.
func TestBackupCoversState(t *testing.T) {
	own := []string{"ClusterID", "Version", "Level", "Restored", "Rebalance", "Brokers", "Retired", "ObjectStore",
		"ACLRevision", "QuotaRevision", "Recovery", "Lost", "KeptGroups", "SecretsKey"}
	var from, to State
	fields := reflect.ValueOf(&from).Elem()
	for i := range fields.NumField() {
		name := fields.Type().Field(i).Name
		switch f := fields.Field(i); {
		case slices.Contains(own, name), !f.CanSet(), name == "Catalog":
		case f.CanInt():
			f.SetInt(1)
		case f.CanUint():
			f.SetUint(1)
		case f.Kind() == reflect.Map:
			f.Set(reflect.MakeMap(f.Type()))
		case f.Kind() == reflect.Slice:
			f.Set(reflect.MakeSlice(f.Type(), 1, 1))
		default:
			t.Errorf("does a backup need State.%s?", name)
		}
	}
	from.BrokerSettings[""] = map[string]string{"a": "b"}
	if to.takeContents(&from); !reflect.DeepEqual(to, from) {
		t.Errorf("a backup keeps\n%+v of\n%+v", to, from)
	}
}
