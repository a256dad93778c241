package account

import (
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// The accounts of all tenants have bytesMax together. A quarter of that is kept for the default tenant.
const (
	bytesMax       = 16 << 20
	tenantBytesMax = 1 << 20
	// overheadBytes is what an account counts besides its name and its value. It limits a tenant to 1,000 accounts.
	overheadBytes = 1 << 10
)

// Index has the accounts of one catalog, and decodes each at its first use. A nil Index has none.
type Index struct {
	objects catalog.Objects
	decoded sync.Map // of *Account, by stored name
}

// NewIndex takes a fixed time.
func NewIndex(c catalog.Catalog) *Index { return &Index{objects: c.Of(catalog.Cluster())} }

// Of returns the account of a user, or nil. The caller must not modify it.
func (x *Index) Of(user string) *Account {
	if x == nil || Kind.Version(x.objects, user) == 0 {
		return nil
	}
	if a, ok := x.decoded.Load(user); ok {
		return a.(*Account)
	}
	entry, _ := Kind.Get(x.objects, user) // an account that cannot be decoded is empty, and allows nothing
	x.decoded.Store(user, &entry.Value)
	return &entry.Value
}

// CheckRoom refuses a write that makes the accounts grow beyond a limit. CodePolicyViolation.
func CheckRoom(c catalog.Catalog, w api.ObjectWrite) error {
	tenant := tenancy.Of(w.Name)
	growth := overheadBytes + len(w.Name) + len(w.Value)
	var all, ofTenant int
	for _, o := range c.Of(catalog.Cluster()) {
		if o.Kind != Kind.Name {
			continue
		}
		bytes := overheadBytes + len(o.Name) + len(o.Value)
		all += bytes
		if tenancy.Of(o.Name) == tenant {
			ofTenant += bytes
		}
		if o.Name == w.Name {
			growth -= bytes
		}
	}
	beyondShare := tenant != tenancy.Default && (ofTenant+growth > tenantBytesMax || all+growth > bytesMax/4*3)
	if growth > 0 && (beyondShare || all+growth > bytesMax) {
		return api.Errorf(api.CodePolicyViolation,
			"the tags and permissions of users have reached a limit: %d MiB in the cluster, or %d MiB in a tenant",
			bytesMax>>20, tenantBytesMax>>20)
	}
	return nil
}
