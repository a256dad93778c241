package e2e

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

func TestBrokerWithoutAuthentication(t *testing.T) {
	t.Parallel()
	c := startForTenants(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	u := &tenant{TB: t, c: c, ctx: ctx}
	refuses := func() {
		t.Helper()
		select {
		case err := <-c.Broker(1).Failed():
			u.has(err, "--tls-mode require")
		case <-ctx.Done():
			t.Fatal("the broker keeps running")
		}
		_, err := u.request(c.operatorTLS, "console", "GET /topics", "", http.Header{})
		u.has(err, "the cluster has tenants")
	}
	cl, err := client.New([]string{c.Broker(2).GRPCAddr()}, client.WithTLS(c.operatorTLS))
	must(t, err)
	defer cl.Close()

	// A deleted tenant in the metadata log is no obstacle.
	must(t, cl.Admin().DeleteTenant(ctx, "idle", false))
	c.Stop(1)
	c.Restart(1, func(cfg *broker.Config) { cfg.TLSMode = secure.Prefer })
	create := func() error {
		_, err := c.Broker(2).CreateTenant(ctx, tenancy.CreateRequest{Name: "acme"})
		return err
	}
	u.has(create(), "restart broker 1")

	c.Isolate(1)
	c.Eventually("the tenant", create)
	c.Heal(1)
	refuses()

	c.Stop(1)
	c.Launch(1)
	refuses()
	select {
	case <-c.Broker(1).Ready():
		t.Error("the broker became ready")
	default:
	}

	c.Stop(1)
	c.Restart(1, func(cfg *broker.Config) { cfg.TLSMode = secure.Require })
}
