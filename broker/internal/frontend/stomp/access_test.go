package stomp_test

import (
	"crypto/tls"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

// securedBroker has clients that log in with certificates.
type securedBroker struct {
	*brokertest.Cluster
	authority *secure.Authority
	dir       string
	operator  site
	trials    int
}

func startSecured(t *testing.T) *securedBroker {
	dir := t.TempDir()
	ca, _, err := secure.OpenAuthority(dir)
	must(t, err)
	own := filepath.Join(dir, "1")
	must(t, ca.IssueBroker(own, "1", nil, time.Hour))
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, AMQP: true, Tune: func(cfg *broker.Config) {
		must(t, cfg.SetOption("stomp-addr", "127.0.0.1:0"))
		cfg.TLSDir, cfg.SuperUsers = own, []api.Principal{{Type: api.UserPrincipal, Name: "broker-1"}}
		must(t, cfg.SetOption("rabbitmq-http-addr", "127.0.0.1:0"))
		cfg.AuditLog = filepath.Join(dir, "audit.log")
		cfg.KafkaAddr, cfg.Memory.LimitBytes = "127.0.0.1:0", 256<<20
	}})
	return &securedBroker{Cluster: c, authority: ca, dir: dir, operator: newSite(t, c.Broker(1), own, "ada")}
}

func (b *securedBroker) certificate(t *testing.T, user string) *tls.Config {
	dir := filepath.Join(b.dir, user)
	must(t, b.authority.IssueClient(dir, user, time.Hour))
	config, err := client.LoadTLS(dir)
	must(t, err)
	config.ServerName = "127.0.0.1"
	return config
}

// channel opens a connection of its own, and asks for confirms.
func (b *securedBroker) channel(t *testing.T, config *tls.Config) *amqp091.Channel {
	conn, err := amqp091.DialTLS_ExternalAuth("amqps://"+b.Broker(1).Addr("amqp"), config)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	must(t, err)
	must(t, ch.Confirm(false))
	return ch
}

func TestEveryPathIsGuarded(t *testing.T) {
	t.Parallel()
	b := startSecured(t)
	states := map[string]func(*trial){
		"no permission": (*trial).withoutPermission, "denied": (*trial).denied,
		"revoked": (*trial).revoked, "denied later": (*trial).deniedLater,
	}
	for operation, paths := range map[string][]path{"write": waysIn, "read": waysOut} {
		for _, p := range paths {
			for kind, noun := range map[kinds]string{aQueue: "queue", aTopic: "topic", anExchange: "exchange"} {
				if p.kinds&kind == 0 {
					continue
				}
				for state, run := range states {
					t.Run(fmt.Sprintf("%s %s/%s/%s", operation, noun, p.name, state), func(t *testing.T) {
						run(b.newTrial(t, p, kind, operation))
					})
				}
			}
		}
	}
}

func (t *trial) withoutPermission() { t.expect(t.path.open(t), t.path.delegated) }

func (t *trial) denied() {
	t.grant(t.allowance, t.denial)
	t.expect(t.path.open(t), false)
}

func (t *trial) revoked() {
	move := t.openAllowed()
	_, err := t.broker.operator.admin.DeleteACLs(t.Context(), t.allowance)
	must(t.T, err)
	t.expectAfterwards(move, t.path.after != refused || t.path.delegated)
}

func (t *trial) deniedLater() {
	move := t.openAllowed()
	t.grant(t.denial)
	t.expectAfterwards(move, t.path.after == outlives || t.path.after == untilDenied && t.kind != aTopic)
}

func (t *trial) openAllowed() (move func()) {
	t.grant(t.allowance)
	move = t.path.open(t)
	t.expect(move, true)
	return move
}

func (t *trial) expectAfterwards(move func(), passes bool) {
	if t.path.after == disconnected {
		t.note(await(t, t.closed))
		passes = false
	}
	t.expect(move, passes)
}

// expect moves one message, unless the user has been refused already.
func (t *trial) expect(move func(), passes bool) {
	t.Helper()
	reads := t.allowance.Operation == "read"
	if reads && !confirmed(t.T, t.root, t.exchange, t.key, amqp091.Publishing{Body: []byte("m")}) {
		t.Fatal("the administrator could not publish")
	}
	if t.failure == nil {
		move()
	}
	if passes != (t.failure == nil) || !passes && !isDenial(t.failure) {
		t.Fatalf("the message should pass: %v; the user got: %v", passes, t.failure)
	}
	if reads {
		return
	}
	want := "m"
	if !passes { // nothing may arrive before this message
		want = "last"
		confirmed(t.T, t.root, t.exchange, t.key, amqp091.Publishing{Body: []byte(want)})
	}
	if got := await(t, t.arrivals); string(got.Body) != want {
		t.Fatalf("the destination got %q, want %q", got.Body, want)
	}
}

func isDenial(err error) bool {
	return err == errCancelled || strings.Contains(err.Error(), " may no") ||
		strings.Contains(err.Error(), "TOPIC_AUTHORIZATION_FAILED")
}
