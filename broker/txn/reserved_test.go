package txn

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func TestReservedIDsGetProducerIDsOfTheBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl := newCluster(t)
		earlier := cl.lead() // it reserves nothing, like an earlier release
		type initializer func(context.Context, api.InitTransactionsRequest) (api.ProducerID, error)
		check := func(call initializer, id string, own bool) {
			t.Helper()
			p, err := call(t.Context(), api.InitTransactionsRequest{TransactionalID: id, Timeout: time.Minute})
			if err != nil || idempotent.IsOwn(p.ID) != own {
				t.Fatalf("%s has producer %+v: %v", id, p, err)
			}
		}
		for _, id := range []string{"client", "initialized", "begun"} {
			check(earlier.Init, id, false)
		}
		n := cl.follow()
		n.cfg.Reserved = func(id string) bool { return id != "client" }
		n.cfg.Level = func() feature.Level { return feature.TransactionShares }
		n.takeOver()
		defer n.LeaderStop()
		begin := func(ctx context.Context, req api.InitTransactionsRequest) (api.ProducerID, error) {
			return n.Begin(ctx, req, 0)
		}
		check(n.Init, "client", false)
		check(n.Init, "new", true)
		check(n.Init, "initialized", true)
		check(begin, "begun", true)
	})
}
