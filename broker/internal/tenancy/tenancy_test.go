package tenancy

import "testing"

func TestSimilarNamesStayInTheDefaultTenant(t *testing.T) {
	k := string(NewKey("acme"))
	for _, name := range []string{"", "@", "@@", "acme/orders", "@acme@orders", "@acme.abcdefghijkl@orders", "@" + k,
		k + "@orders", " @" + k + "@orders", "@" + k + "a@orders"} {
		if got, local := Split(name); got != Default || local != name {
			t.Errorf("Split(%q) = %q, %q", name, got, local)
		}
	}
}

func TestStoredFormat(t *testing.T) {
	if k, local := Split("@acme.abcdefghamcs@a@b"); k.Name() != "acme" || local != "a@b" {
		t.Errorf("got %q, %q", k, local)
	}
}

func FuzzNames(f *testing.F) {
	f.Add("acme", "orders")
	f.Add("a-1", NewKey("other").Qualify("orders"))
	f.Add("A@.", "@\xff@")
	f.Fuzz(func(t *testing.T, tenant, name string) {
		if k, local := Split(name); k.Prefix()+local != name {
			t.Fatalf("Split(%q) = %q, %q", name, k, local)
		}
		if CheckName(tenant) != nil || name == "" {
			return
		}
		k := NewKey(tenant)
		if got, local := Split(k.Qualify(name)); got != k || local != name || len(k.Prefix()) > MaxPrefix {
			t.Fatalf("%q in %q became %q in %q", name, k, local, got)
		}
		if user, of := SplitLogin(LoginName(k.Qualify(name))); user != name || of != tenant {
			t.Fatalf("%q in %q logs in as %q in %q", name, tenant, user, of)
		}
	})
}
