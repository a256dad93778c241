package e2e

import (
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/xdg-go/scram"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantstore"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

// secured is a broker whose users may use the topics below devices/NAME. It also has a memory limit.
type secured struct {
	suite
	admin            *client.Admin
	certified, plain *tls.Config
	tenants          *tenantstore.Engine
	dir              string // has certificates and logs
}

func startSecured(t *testing.T) (s secured) {
	dir := t.TempDir()
	own, tenants := filepath.Join(dir, "1"), filepath.Join(dir, "acme")
	ca, _, err := secure.OpenAuthority(dir)
	must(t, err)
	must(t, ca.IssueBroker(own, "1", nil, time.Hour))
	log, err := os.Create(filepath.Join(dir, "broker.log"))
	must(t, err)
	t.Cleanup(func() { _ = log.Close() })
	s.cluster = brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withMQTT(cfg)
		must(t, cfg.SetOption("amqp-addr", "127.0.0.1:0"))
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: log})
		cfg.AuditLog, cfg.MetricsAddr = filepath.Join(dir, "audit.log"), "127.0.0.1:0"
		cfg.FitMemory(1 << 30)
		cfg.TLSDir, cfg.SuperUsers = own, []api.Principal{{Type: api.UserPrincipal, Name: "broker-1"}}
	}})
	engine := &tenantstore.Engine{Route: inspect.Of(s.cluster.Broker(1)).Route, Secured: true, Now: time.Now}
	s.tenants, s.dir = engine, dir
	s.cluster.Eventually("a tenant", func() error {
		tenant, err := engine.Create(t.Context(), tenancy.CreateRequest{Name: "acme", Admin: "root"})
		if err != nil {
			return err
		}
		return ca.IssueClient(tenants, "root@"+string(tenant.Key), time.Hour)
	})
	for _, dir := range []string{tenants, own} {
		native, err := client.New([]string{s.cluster.Broker(1).GRPCAddr()}, client.WithTLSDir(dir))
		must(t, err)
		t.Cleanup(func() { _ = native.Close() })
		s.admin = native.Admin()
		must(t, s.admin.SetPassword(t.Context(), "ada", "secret"))
		must(t, s.admin.CreateACLs(t.Context(),
			client.ACL{Resource: "mqtt-topic", Name: "devices/%u/#", Principal: "User:*", Host: "*", Operation: "all"}))
	}
	must(t, s.admin.SetPassword(t.Context(), "bob", "secret"))
	s.certified, err = client.LoadTLS(own)
	must(t, err)
	s.plain = &tls.Config{RootCAs: s.certified.RootCAs}
	return s
}

func (s secured) dialTLS(config *tls.Config, v packet.Version) *device {
	conn, err := tls.Dial("tcp", s.cluster.Broker(1).Addr("mqtt"), config)
	must(s.T, err)
	return newDevice(s.T, conn, v)
}

func (s secured) as(user, clientID string) *device {
	s.Helper()
	return s.dialTLS(s.plain, packet.V5).connect(packet.Login{ClientID: clientID, User: user, Password: "secret"})
}

func TestSecured(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	for _, test := range []struct {
		name string
		run  func(secured)
	}{
		{"partition limit", partitionLimit}, {"full budget", fullBudget}, {"filter removal", filterRemoval},
		{"ACLs", acls}, {"denied member", deniedMember}, {"session removal", sessionRemoval}, {"tenants", tenants},
		{"tenants' crossings", tenantCrossings}, {"tenants' statistics", tenantStatistics},
		{"SCRAM", enhanced}, {"quota", quota}, {"shutdown", shutdown},
	} {
		t.Run(test.name, func(t *testing.T) {
			s.T = t
			test.run(s)
		})
	}
}

func acls(s secured) {
	root := s.dialTLS(s.certified, packet.V5).connect(packet.Login{}).subscribe("#")
	ada := s.as("ada", "hers").trySubscribe("devices/+/in", packet.NotAuthorized).subscribe("devices/ada/in")
	forbidden := message("devices/bob/out", "forged")
	for login, reason := range map[packet.Login]packet.Reason{
		{User: "ada"}:                                       packet.NotAuthorized,
		{User: "ada", Password: "wrong"}:                    packet.BadUserNameOrPassword,
		{User: "bob", Password: "secret", ClientID: "hers"}: packet.NotAuthorized,
	} {
		s.dialTLS(s.plain, packet.V5).hello(login).want(packet.ConnAck, reason)
	}
	s.awaitLine("audit.log", "take-over", "REFUSED", "User:bob", "mqtt-session hers")
	s.dialTLS(s.plain, packet.V5).connect(packet.Login{ClientID: "w", User: "ada", Password: "secret", Will: &forbidden})
	s.as("ada", "w").publish("devices/ada/out", "no will before")
	root.receive("devices/ada/out", "no will before")
	ada.send(forbidden).want(packet.PubAck, packet.NotAuthorized)
	for _, m := range []packet.Packet{forbidden, exactlyOnce(forbidden.Topic, "forged", 1)} {
		s.dialTLS(s.plain, packet.V311).connect(packet.Login{User: "ada", Password: "secret", CleanStart: true}).
			trySubscribe("#", packet.UnspecifiedError).send(m).wantClosed()
	}
	for _, payload := range []string{"first", "second"} { // a denied repetition frees its packet ID
		ada.send(exactlyOnce("devices/ada/out", payload, 7)).want(packet.PubRec, 0)
		root.receive("devices/ada/out", payload)
		ada.send(exactlyOnce(forbidden.Topic, payload, 7)).want(packet.PubRec, packet.NotAuthorized)
	}
	ada.send(packet.Packet{Type: packet.Publish, Topic: forbidden.Topic}).ping()
	for _, size := range []int{1, 500_000, 500_000, 1} { // also passes each way of reserving delivery memory
		payload := strings.Repeat("x", size)
		ada.publish("devices/ada/out", payload)
		root.receive("devices/ada/out", payload)
	}
}

func deniedMember(s secured) {
	const shared, secret, open = "$share/g/devices/ada/jobs/+", "devices/ada/jobs/secret", "devices/ada/jobs/open"
	must(s.T, s.admin.CreateACLs(s.Context(),
		client.ACL{Resource: "group", Name: "g", Principal: "User:ada", Host: "*", Operation: "read"},
		client.ACL{Resource: "mqtt-topic", Name: secret, Principal: "User:ada", Host: "*", Operation: "read", Deny: true}))
	root := func() *device { return s.dialTLS(s.certified, packet.V311).connect(packet.Login{ClientID: "member"}) }
	ada, sender := s.as("ada", "").subscribe(shared), s.as("ada", "")

	other := root().subscribe(shared)
	for _, payload := range []string{"1", "2", "3"} {
		sender.publish(secret, payload)
		other.answer(packet.PubAck, other.receive(secret, payload))
	}
	other.disconnect()
	sender.publish(secret, "waits")
	other = root()
	other.answer(packet.PubAck, other.receive(secret, "waits"))
	other.send(packet.Packet{Type: packet.Unsubscribe, ID: 2, Filters: []packet.Filter{{Text: shared}}}).
		want(packet.UnsubAck, 0)

	// More messages that nobody may read than the group can hold.
	sender.send(slices.Repeat([]packet.Packet{{Type: packet.Publish, Topic: secret}}, 4200)...).publish(open, "last")
	ada.receive(open, "last")
}

func sessionRemoval(s secured) {
	login := packet.Login{ClientID: "left", User: "ada", Password: "secret"}
	s.dialTLS(s.plain, packet.V311).connect(login).disconnect()
	login.User, login.CleanStart = "bob", true
	s.dialTLS(s.plain, packet.V5).hello(login).want(packet.ConnAck, packet.NotAuthorized)
	s.dialTLS(s.certified, packet.V5).hello(packet.Login{ClientID: "left"}).want(packet.ConnAck, packet.NotAuthorized)
	s.dialTLS(s.certified, packet.V5).connect(packet.Login{ClientID: "left", CleanStart: true}).disconnect()
	if s.as("bob", "left").ack.SessionPresent {
		s.Error("the session was not deleted")
	}
}

func tenants(s secured) {
	const topic = "devices/ada/same"
	devices := map[string]*device{}
	for _, user := range []string{"ada", "ada@acme"} {
		devices[user] = s.as(user, "same").subscribe(topic)
	}
	for user := range devices {
		m := message(topic, user)
		m.Retain = true
		s.as(user, "").send(m).want(packet.PubAck, 0)
	}
	for user, d := range devices {
		d.receive(topic, user)
		d.subscribe(topic).receive(topic, user)
		d.ping()
	}
}

func enhanced(s secured) {
	d := s.dialTLS(s.plain, packet.V5)
	exchange := func(user string, first packet.Packet, last packet.Type, reason packet.Reason) {
		c, err := scram.SHA256.NewClient(user, "secret", "")
		must(s.T, err)
		conversation := c.NewConversation()
		step := func(challenge packet.Packet) packet.Properties {
			data, err := conversation.Step(challenge.Properties.Text(packet.AuthenticationData))
			must(s.T, err)
			return packet.Properties{
				{ID: packet.AuthenticationMethod, Text: "SCRAM-SHA-256"}, {ID: packet.AuthenticationData, Text: data},
			}
		}
		first.Properties = step(packet.Packet{})
		challenge := d.send(first).want(packet.Auth, packet.ContinueAuthentication)
		challenge.Properties = step(challenge)
		if outcome := d.send(challenge).want(last, reason); reason == packet.Success {
			step(outcome) // checks the broker's signature
			d.publish("devices/ada/out", "")
		}
	}
	again := packet.Packet{Type: packet.Auth, Reason: packet.Reauthenticate}
	exchange("ada", packet.Packet{Type: packet.Connect, Login: &packet.Login{Version: packet.V5}}, packet.ConnAck, 0)
	exchange("ada", again, packet.Auth, 0)
	exchange("bob", again, packet.Disconnect, packet.NotAuthorized)
	s.dialTLS(s.plain, packet.V5).hello(packet.Login{}, packet.Property{ID: packet.AuthenticationMethod, Text: "other"}).
		want(packet.ConnAck, packet.BadAuthenticationMethod)
}

func quota(s secured) {
	must(s.T, errors.Join(s.cluster.Broker(1).AlterQuotas(s.Context(), []api.QuotaChange{{
		Entity: api.QuotaEntity{User: api.QuotaName{Name: "bob"}}, Set: map[string]float64{api.ProduceRate: 100},
	}}, false)...))
	d := s.as("bob", "").publish("devices/bob/out", strings.Repeat("x", 50_000)).send(message("devices/bob/out", ""))
	s.as("ada", "").publish("devices/ada/out", "not throttled")

	// A reconnect does not drop what waits for the quota.
	watcher := s.dialTLS(s.certified, packet.V5).connect(packet.Login{}).subscribe("devices/bob/last")
	s.as("bob", "throttled").publish("devices/bob/out", "").send(message("devices/bob/last", "waiting"))
	s.as("bob", "throttled")
	watcher.receive("devices/bob/last", "waiting")

	must(s.T, s.admin.SetPassword(s.Context(), "bob", "changed"))
	d.want(packet.Disconnect, packet.NotAuthorized) // and no PUBACK before it
}

func shutdown(s secured) {
	d := s.as("ada", "")
	s.cluster.Stop(1)
	d.want(packet.Disconnect, packet.ServerShuttingDown)
}
