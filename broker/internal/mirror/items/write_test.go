package items

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

func aclOf(permission api.Permission) item {
	return aclItem(api.ACL{Type: api.ResourceTopic, Name: "orders", Pattern: api.PatternLiteral, Principal: "User:a",
		Host: "*", Operation: api.OpRead, Permission: permission})
}

func TestPermissionsAreTakenBeforeTheyAreGiven(t *testing.T) {
	allow, deny := aclOf(api.Allow), aclOf(api.Deny)
	for c, want := range map[*change]int{
		{key: allow.Key, old: allow.Value}: rankRestrict, {key: deny.Key, value: deny.Value}: rankRestrict,
		{key: allow.Key, value: allow.Value}: rankPermit, {key: deny.Key, old: deny.Value}: rankPermit,
	} {
		if got := c.rank(); got != want {
			t.Errorf("%+v has rank %d, want %d", c, got, want)
		}
	}
}

// FuzzTenantItems requires that no key of a copied tenant changes anything outside that tenant.
func FuzzTenantItems(f *testing.F) {
	const acme = "acme"
	own := tenancy.NewKey(acme)
	other := tenancy.NewKey("other")
	_, _, allow := aclOf(api.Allow).Key.split()
	f.Add(string(aclKind), allow, []byte("true"))
	f.Add(string(userKind), "admin", []byte("{}"))
	f.Add(string(userKind), own.Qualify("ada"), []byte("{}"))
	f.Add(string(tenantKind), "", encode(metadata.Tenant{Name: "other", Key: other}))
	f.Add(string(quotaKind), `{"user":{"default":true}}`, []byte(`{"producer_byte_rate":1}`))
	f.Add(string(settingKind), metadata.DefaultPartitions, []byte(`"4"`))
	f.Add(string(clusterObjectKind), `{"topic":"orders","kind":"pulsar.topic"}`, []byte("{}"))
	options := metadata.MirrorOptions{Tenants: acme}
	sc := new(Copier).scope(options, nil)
	f.Fuzz(func(t *testing.T, k, name string, value []byte) {
		c := change{key: keyOf(kind(k), own, name), value: value}
		cmd, err := commandFor([]change{c})
		if _, tenant, _ := c.key.split(); tenant != own || !sc.covers(c.key) || err != nil {
			return
		}
		var touched []tenancy.Key
		for _, tenant := range cmd.Tenants {
			touched = append(touched, tenant.Key)
		}
		for _, u := range cmd.Users {
			touched = append(touched, tenancy.Of(u.Name))
		}
		for _, a := range cmd.ACLs.Add {
			touched = append(touched, tenancy.Of(a.Name))
		}
		for _, q := range cmd.Quotas.Changes {
			touched = append(touched, tenancy.Of(q.Entity.User.Name))
		}
		for _, w := range cmd.Cluster.Objects {
			touched = append(touched, tenancy.Of(w.Name))
		}
		if len(cmd.Cluster.Set)+len(cmd.Topics) > 0 || len(touched) > 1 || len(touched) == 1 && touched[0] != own {
			t.Fatalf("the key %s gives the command %+v", string(c.key), cmd)
		}
	})
}
