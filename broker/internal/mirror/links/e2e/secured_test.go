package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

// securedPair returns two clusters with TLS and ACLs, and how the first one's administrator logs in.
func securedPair(t *testing.T, tune ...func(*broker.Config)) (from, to *site, source mirror.Source) {
	t.Parallel()
	const password = "a long password"
	dir := t.TempDir()
	ca, _, err := secure.OpenAuthority(dir)
	equal(t, err, nil)
	equal(t, ca.IssueBroker(dir+"/1", "1", nil, time.Hour), nil)
	secured := func(cfg *broker.Config) { cfg.TLSDir, cfg.BootstrapPassword = dir+"/1", password }
	tune = append(tune, secured)
	from, to = start(t, 1, tune...), start(t, 1, tune...)
	return from, to, mirror.Source{Brokers: from.source().Brokers, TLS: true, Mechanism: "SCRAM-SHA-256",
		CA: string(try(os.ReadFile(dir + "/1/ca.crt")).must(t)), User: "admin", Password: password}
}

func TestTenantAsSource(t *testing.T) {
	from, to, source := securedPair(t)
	cfg := &tls.Config{RootCAs: x509.NewCertPool()}
	cfg.RootCAs.AppendCertsFromPEM([]byte(source.CA))
	operator := try(client.New([]string{from.b().GRPCAddr()}, client.WithTLS(cfg),
		client.WithUser(source.User, source.Password))).must(t)
	defer operator.Close()
	spec := client.TenantSpec{Name: "acme", Admin: "ada", Password: source.Password}
	stored := "@" + try(operator.Admin().CreateTenant(from.ctx, spec)).must(t).Key + "@orders"
	from.topic(stored, nil)
	ada := from.kafka(kgo.DialTLSConfig(cfg), kgo.SASL(plain.Auth{User: "ada@acme", Pass: source.Password}.AsMechanism()))
	equal(t, ada.ProduceSync(from.ctx, kgo.StringRecord("a"), kgo.StringRecord("b")).FirstErr(), nil)
	from.topic("others", nil)

	source.User = "ada@acme"
	try(to.b().CreateMirror(to.ctx, mirror.CreateRequest{Name: link.Name, Source: source, Topics: ".*"})).must(t)
	to.awaitEnd("orders", 2)
	to.awaitWarning("lacks a permission")
	try(to.promote(switchover)).fails(t, "lacks a permission")
	equal(t, len(try(to.promote(mirror.PromoteRequest{})).must(t).Partitions), 1)
}

func TestSecuredClusters(t *testing.T) {
	t.Parallel()
	const password = "a long password"
	dir, ctx := t.TempDir(), t.Context()
	read := func(name string) string { return string(try(os.ReadFile(filepath.Join(dir, name))).must(t)) }
	ca, _, err := secure.OpenAuthority(dir)
	equal(t, err, nil)
	equal(t, errors.Join(ca.IssueBroker(dir+"/1", "1", nil, time.Hour), ca.IssueClient(dir+"/bob", "bob", time.Hour)), nil)
	log := try(os.Create(dir + "/log")).must(t)
	t.Cleanup(func() { _ = log.Close() })
	secured := func(audit string) *site {
		return start(t, 1, func(cfg *broker.Config) {
			cfg.TLSDir, cfg.BootstrapPassword, cfg.AuditLog = dir+"/1", password, filepath.Join(dir, audit)
			cfg.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Trace, Output: log})
		})
	}
	from, to := secured("from"), secured("to")
	from.topic("orders", nil)
	grant := func(s *site, kind api.ResourceType, name string, op api.Operation) api.ACL {
		a := api.ACL{Type: kind, Name: name, Pattern: api.PatternLiteral, Principal: "User:bob", Host: "*", Operation: op,
			Permission: api.Allow}
		equal(t, s.b().CreateACLs(ctx, []api.ACL{a})[0], nil)
		return a
	}
	narrowed := grant(from, api.ResourceTopic, "*", api.OpAll)
	narrowed.Name = "orders"
	grant(from, api.ResourceCluster, api.ClusterName, api.OpDescribe)
	grant(to, api.ResourceCluster, api.ClusterName, api.OpDescribe)

	bob := try(client.New([]string{to.b().GRPCAddr()}, client.WithTLSDir(dir+"/bob"))).must(t)
	defer bob.Close()
	spec := client.MirrorSpec{Name: link.Name, Topics: "orders", ACLs: true, Source: client.MirrorSource{TLS: true,
		Brokers: from.source().Brokers, CA: read("bob/ca.crt"), Cert: read("bob/tls.crt"), Key: read("bob/tls.key")}}
	try(bob.Admin().CreateMirror(ctx, spec)).fails(t, "bob")
	grant(to, api.ResourceCluster, api.ClusterName, api.OpAlter)
	try(bob.Admin().CreateMirror(ctx, spec)).must(t)
	to.until("the ACL is copied for the mirrored topic alone", func() bool {
		filter := api.ACLFilter{Type: api.ResourceTopic, Pattern: api.PatternAny, Operation: api.OpAny,
			Permission: api.PermissionAny}
		return slices.Equal(try(to.b().DescribeACLs(ctx, filter)).must(t), []api.ACL{narrowed})
	})
	shown := fmt.Sprintf("%#v", to.status())

	req := mirror.PromoteRequest{Switchover: true, Reverse: mirror.Source{
		Mechanism: "SCRAM-SHA-256", User: "admin", Password: password}}
	try(to.promote(req)).fails(t, "lacks a permission")
	grant(from, api.ResourceCluster, api.ClusterName, api.OpAlter)
	try(to.promote(req)).must(t)
	from.until("the reverse link works", func() bool { return !from.status().LastSync.IsZero() })
	shown += fmt.Sprintf("%#v", from.status())
	from.Stop(1)
	to.Stop(1)
	shown += read("from") + read("to") + read("log")
	for text, want := range map[string]bool{password: false, "PRIVATE KEY": false, "SwitchMirrorSource": true} {
		if strings.Contains(shown, text) != want {
			t.Errorf("%q appears in the status, logs or audit logs: %t", text, !want)
		}
	}
}
