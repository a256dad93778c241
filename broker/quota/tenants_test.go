package quota

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

func TestClientQuotaIsSharedWithinATenant(t *testing.T) {
	rules := NewRules([]api.Quota{{Entity: api.QuotaEntity{ClientID: api.QuotaName{Name: "app"}},
		Limits: map[string]float64{api.ProduceRate: 1000}}})
	q, acme := New(func() *Rules { return rules }, func(string) {}), tenancy.NewKey("acme")
	limited{q, acme.Qualify("ada"), "app"}.use(api.ProduceRate, 1e6)
	for user, want := range map[string]bool{
		acme.Qualify("bob"): true, tenancy.NewKey("globex").Qualify("ada"): false, "ada": false,
	} {
		if wait := (limited{q, user, "app"}).throttled(api.UsesProduce); (wait > 0) != want {
			t.Errorf("%s waits for %s", user, wait)
		}
	}
}
