package e2e

import (
	"crypto/tls"
	"path/filepath"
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

func confirmed(t *testing.T, ch *amqp091.Channel, exchange, key string, m amqp091.Publishing) bool {
	confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, m)
	must(t, err)
	return confirm.Wait()
}
