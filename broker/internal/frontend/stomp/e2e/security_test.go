package e2e

import (
	"crypto/tls"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantstore"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

func TestSecured(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	ca, _, err := secure.OpenAuthority(dir)
	must(t, err)
	own := filepath.Join(dir, "1")
	must(t, ca.IssueBroker(own, "1", nil, time.Hour))
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		must(t, cfg.SetOption("stomp-addr", "127.0.0.1:0"))
		cfg.TLSDir, cfg.SuperUsers = own, []api.Principal{{Type: api.UserPrincipal, Name: "broker-1"}}
	}})
	b := c.Broker(1)
	engine := &tenantstore.Engine{Route: inspect.Of(b).Route, Secured: true, Now: time.Now}
	c.Eventually("a tenant", func() error {
		tenant, err := engine.Create(t.Context(), tenancy.CreateRequest{Name: "acme", Admin: "root"})
		if err != nil {
			return err
		}
		return ca.IssueClient(filepath.Join(dir, "acme"), "root@"+string(tenant.Key), time.Hour)
	})
	sites := []site{newSite(t, b, own, "ada"), newSite(t, b, filepath.Join(dir, "acme"), "ada@acme")}
	tenantsAreApart(sites)
	internalNames(t, c)
	for _, s := range sites {
		t.Run(s.login, func(t *testing.T) {
			t.Parallel()
			s.T = t
			s.permissions()
			s.creators()
			s.refusedInTransaction()
			s.revocation()
		})
	}
}

// site is a tenant with an administrator and an ordinary user.
type site struct {
	*testing.T
	addr, login string
	certified   *tls.Config
	admin       *client.Admin
}

func newSite(t *testing.T, b *broker.Broker, dir, login string) site {
	config, err := client.LoadTLS(dir)
	must(t, err)
	config.ServerName = "127.0.0.1"
	native, err := client.New([]string{b.GRPCAddr()}, client.WithTLSDir(dir))
	must(t, err)
	t.Cleanup(func() { _ = native.Close() })
	must(t, native.Admin().SetPassword(t.Context(), "ada", "secret"))
	return site{t, b.Addr("stomp"), login, config, native.Admin()}
}

func (s site) root(headers ...string) *peer {
	return dial(s.T, s.addr, s.certified).connect(headers...)
}

func (s site) anonymous() *peer {
	return dial(s.T, s.addr, &tls.Config{RootCAs: s.certified.RootCAs, ServerName: s.certified.ServerName})
}

func (s site) ada(headers ...string) *peer {
	return s.anonymous().connect(append(headers, "login:"+s.login, "passcode:secret")...)
}

// acl takes a name that ends in a dot for a prefix.
func (s site) acl(operation, name string, deny bool) {
	must(s.T, s.admin.CreateACLs(s.Context(), client.ACL{Resource: "topic", Name: name, Principal: "User:ada", Host: "*",
		Operation: operation, Prefixed: strings.HasSuffix(name, "."), Deny: deny}))
}

func tenantsAreApart(sites []site) {
	for i, to := range []string{"/queue/same", "/topic/same", "/topic/kept|activemq.subscriptionName:n"} {
		var peers []*peer
		for _, s := range sites {
			peers = append(peers, s.root(fmt.Sprint("client-id:", i)).subscribe(to))
		}
		for i, s := range sites {
			peers[i].send(to, s.login, s.login).gets(s.login, s.login)
		}
	}
}

func (s site) permissions() {
	s.anonymous().refused("CONNECT|", "password")
	s.anonymous().refused("CONNECT|login:"+s.login+"|passcode:wrong|", "password")
	s.acl("write", "jobs", false)
	s.acl("write", "amq.topic.news.a", false)
	s.acl("read", "amq.topic.news.", false)
	s.acl("all", "Consumer.", false)
	s.ada().refused("SEND|destination:jobs|", "may not create")
	s.acl("create", "jobs", false)
	s.ada().send("jobs", "1").refused("SUBSCRIBE|id:s|destination:jobs|", "may not read")
	s.ada().subscribe("/topic/news.*").send("/topic/news.a", "1").gets("1")
	s.ada().refused("SEND|destination:/topic/news.b|", "may not write")
	s.ada().refused("SEND|destination:/exchange/amq.direct/key|", "may not write")
	for _, from := range []string{
		"jobs|browser:true", "ActiveMQ.DLQ", "/topic/other", "/topic/>", "/topic/*.a", "/exchange/amq.topic/#",
		"Consumer.a.VirtualTopic.b", "/topic/news.a|activemq.subscriptionName:n",
	} {
		s.ada("client-id:ada").refused("SUBSCRIBE|id:s|destination:"+from+"|", "may not")
	}
	s.root("client-id:root").subscribe("/topic/private|activemq.subscriptionName:n").do("DISCONNECT|")
	s.ada("client-id:root").refused("UNSUBSCRIBE|activemq.subscriptionName:n|", "may not read")
	s.acl("create", "amq.topic.news.", false)
	for i, to := range []string{"/temp-queue/a", "/temp-topic/a", "/topic/news.a|activemq.subscriptionName:n"} {
		p := s.ada(fmt.Sprint("client-id:ada", i)).subscribe(to+"|ack:client").send(to, "1")
		p.do("BEGIN|transaction:t|", "ACK|transaction:t|id:"+p.gets("1")["ack"]+"|").send(to, "transaction:t|2")
		p.do("COMMIT|transaction:t|").gets("2")
	}
}

func (s site) creators() {
	const own, shared = "/topic/news.own|activemq.subscriptionName:own", "/topic/news.own|durable:true"
	s.root("client-id:a").subscribe(own).do("UNSUBSCRIBE|id:s|").send("/topic/news.own", "kept").do("DISCONNECT|")
	s.root().subscribe(shared).do("DISCONNECT|")
	for _, frame := range []string{
		"SUBSCRIBE|id:s|destination:" + own + "|", "SUBSCRIBE|id:s|selector:a = 1|destination:" + own + "|",
		"UNSUBSCRIBE|activemq.subscriptionName:own|",
		"SUBSCRIBE|id:s|selector:a = 1|destination:" + shared + "|", "UNSUBSCRIBE|id:s|durable:true|",
	} {
		s.ada("client-id:a").refused(frame, "belongs to another user")
	}
	s.ada().subscribe(shared)
	s.ada("client-id:b").subscribe(own).do("DISCONNECT|")
	s.ada("client-id:b").subscribe(own).do("UNSUBSCRIBE|id:s|activemq.subscriptionName:own|")
	s.acl("delete", "amq.topic.news.own", false)
	s.ada("client-id:a").subscribe(own).gets("kept")
}

func (s site) refusedInTransaction() {
	s.acl("all", "tx.", false)
	root := s.root().send("tx.in", "in").send("tx.checked", "unchecked").subscribe("tx.out")
	_, err := s.admin.AlterTopic(s.Context(), "tx.checked",
		map[string]string{"confluent.value.schema.validation": "true"}, nil)
	must(s.T, err)
	for to, reason := range map[string]string{"same": "may not write", "tx.checked": "schema"} {
		p := s.ada().subscribe("tx.in|ack:client")
		p.do("BEGIN|transaction:t|", "ACK|transaction:t|id:"+p.gets("in")["ack"]+"|")
		p.send("tx.out", "transaction:t|before").send(to, "transaction:t|refused").send("tx.out", "transaction:t|after")
		p.refused("COMMIT|transaction:t|", reason)
	}
	root.send("tx.out", "last").gets("last")
	s.root().subscribe("tx.in").gets("in")
}

func (s site) revocation() {
	reader, idle := s.ada().subscribe("/topic/news.*"), s.ada()
	s.acl("read", "amq.topic.news.secret", true)
	s.root().send("/topic/news.secret", "1")
	reader.check(reader.read(), "command:ERROR")
	must(s.T, s.admin.SetPassword(s.Context(), "ada", "changed"))
	idle.check(idle.read(), "body:the credentials have expired or were revoked")
}
