package server

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestOthersPassAUsersStalledReaders(t *testing.T) {
	for _, overHTTP := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			ds := &Deliveries{budget: NewBudget(8 << 20)}
			receive := func(who api.Principal) bool {
				conn := new(Conn)
				ctx, d := ds.Begin(WithConn(t.Context(), conn), 0)
				if overHTTP {
					conn.user.Store(&who)
				} else {
					d.ChargeTo(who)
				}
				return d.Enter(ctx, 0)
			}
			for range 100 {
				go receive(greedy)
			}
			synctest.Wait()
			began := time.Now()
			entered := receive(neighbor)
			if waited := time.Since(began); !entered || waited > 0 {
				t.Errorf("over HTTP: %t; another tenant waited for %v, and got memory: %t", overHTTP, waited, entered)
			}
		})
	}
}
