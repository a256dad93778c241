package quota

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
)

// A quota is found by the address that it was set with, although it is stored in the canonical form.
func TestFilterByAddress(t *testing.T) {
	spellings := []string{"0:0:0:0:0:0:0:1", "2001:DB8::A", "::ffff:10.0.0.1", "fe80::1%eth0", "10.0.0.2"}
	for _, set := range spellings {
		c := api.QuotaChange{Entity: api.QuotaEntity{IP: api.QuotaName{Name: set}}}
		if err := Check(&c); err != nil {
			t.Fatal(err)
		}
		for _, asked := range spellings {
			f := api.QuotaFilter{IP: api.QuotaMatch{QuotaName: api.QuotaName{Name: asked}}}
			if got := Matches(f, c.Entity); got != (asked == set) {
				t.Errorf("a filter for %s selects the quota of %s: %t", asked, set, got)
			}
		}
	}
}
