package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

func TestCallersSeeOnlyTheirExchanges(t *testing.T) {
	dir := t.TempDir()
	certificates := filepath.Join(dir, "1")
	ca, _, err := secure.OpenAuthority(dir)
	if err == nil {
		err = ca.IssueBroker(certificates, "1", nil, time.Hour)
	}
	if err != nil {
		t.Fatal(err)
	}
	s := ratesSuite{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.TLSDir, cfg.SuperUsers = certificates, []api.Principal{{Type: api.UserPrincipal, Name: "broker-1"}}
	}})}
	s.awaitLevel()
	b := s.c.Broker(1)
	operator, err := client.New([]string{b.GRPCAddr()}, client.WithTLSDir(certificates))
	s.must(err)
	defer operator.Close()
	s.ok(operator.Admin().CreateTenant(t.Context(), client.TenantSpec{Name: "acme"}))
	state, err := inspect.Of(b).Route.UpToDate(t.Context())
	s.must(err)
	acme := state.Tenants["acme"].Key

	allow := func(user, topic string) api.ACL {
		return api.ACL{Type: api.ResourceTopic, Name: topic, Host: "*", Pattern: api.PatternLiteral,
			Principal: "User:" + user, Operation: api.OpAll, Permission: api.Allow}
	}
	s.must(errors.Join(b.CreateACLs(t.Context(), []api.ACL{allow("wide", "*"), acme.QualifyACL(allow("ada", "*")),
		allow("narrow", mq.Name{VHost: mq.DefaultVHost, Name: "amq.direct"}.Topic())})...))
	as := func(user string) mqadmin.Admin {
		caller := api.Caller{Principal: api.Principal{Type: api.UserPrincipal, Name: user}}
		return mqadmin.Admin{Broker: inspect.Of(b).Access("grpc")(caller)}
	}
	publish := func(user, exchange string) {
		s.ok(mqadmin.Retry(t.Context(), as(user), mq.OpPublish, mq.Publishing.Publish,
			mq.Publish{VHost: mq.DefaultVHost, Message: &mq.Message{Exchange: exchange}}))
	}
	publish("wide", "amq.direct")
	publish("wide", "amq.fanout")
	publish(acme.Qualify("ada"), "amq.fanout")
	publish(acme.Qualify("ada"), "amq.fanout")

	for user, want := range map[string]string{"wide": "/ amq.direct 1, / amq.fanout 1", "narrow": "/ amq.direct 1",
		acme.Qualify("ada"): "/ amq.fanout 2", "nobody": ""} {
		list, err := mqadmin.Retry(t.Context(), as(user), mq.OpExchangeRates, mq.Metering.ExchangeRates, mq.Scope{})
		lines := mqadmin.Map(list, func(e mq.ExchangeRates) string {
			return fmt.Sprint(e.Name.VHost, " ", e.Name.Name, " ", e.Rates.Of(rate.Published).Total)
		})
		slices.Sort(lines)
		if got := strings.Join(lines, ", "); got != want || err != nil {
			t.Errorf("%s sees %q, %v; want %q", user, got, err, want)
		}
	}
}
