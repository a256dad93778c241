package access

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/auth"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantstore"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

// withdrawal is one way in which a credential ends.
type withdrawal struct {
	name string
	// issue gives the user a credential. It runs before each connection, so that a brief one is valid at the login.
	issue    func(*holder)
	withdraw func(*holder) // nil if the credential expires, or goes with the tenant
	// atOnce: a message that is stored after withdraw has returned must not be delivered.
	atOnce   bool
	inTenant bool
	only     string // the listener, if the others have no such withdrawal
	kept     bool   // nothing that is open may end
	// loginsOnly: only new logins are refused. What logs in with each request is not opened.
	loginsOnly bool
}

// brief is the lifetime of a credential that expires. It must cover a login on a busy machine.
const brief = 15 * time.Second

// withdrawals has every way that the manual names. TestEveryPathIsGuarded covers the removal of permissions. The
// lifetimes of Kafka's and the console's sessions withdraw no credential, and have tests of their own.
var withdrawals = []withdrawal{
	{name: "certificate expires", issue: certificateFor(brief)},
	{name: "token expires", issue: tokenFor(brief)},
	{name: "CA removed", issue: func(h *holder) { h.certify(h.oldCA, time.Hour) }, withdraw: (*holder).removeOldCA},
	{name: "user deleted", issue: (*holder).setPassword, atOnce: true,
		withdraw: func(h *holder) { must(h.T, h.admin.DeleteUser(h.ctx, h.own)) }},
	{name: "password changed", issue: (*holder).setPassword, atOnce: true,
		withdraw: func(h *holder) { must(h.T, errorOf(h.admin.SetPasswordAndKey(h.ctx, h.own, "another"))) }},
	{name: "password removed", issue: (*holder).setPassword, atOnce: true,
		withdraw: func(h *holder) { h.manager().want("PUT users/"+h.own, `{"tags":"","password_hash":""}`, 204) }},
	{name: "user of a RabbitMQ administrator promoted", issue: (*holder).setPasswordByTag, atOnce: true,
		withdraw: func(h *holder) { h.grant(h.acl(api.OpAlter, api.ResourceCluster, api.ClusterName)) }},
	{name: "logout", issue: (*holder).setPassword, atOnce: true, only: "console",
		withdraw: func(h *holder) { must(h.T, h.call("console", "POST /logout", "").try()) }},
	{name: "tenant of a password deleted", issue: (*holder).setPassword, inTenant: true},
	{name: "tenant of a certificate deleted", issue: certificateFor(time.Hour), inTenant: true},
	{name: "tenant of a token deleted", issue: tokenFor(time.Hour), inTenant: true},
	{name: "user deleted, without TLS", issue: unencrypted((*holder).setPassword), atOnce: true,
		withdraw: func(h *holder) { must(h.T, h.admin.DeleteUser(h.ctx, h.own)) }},
	{name: "tenant of a token deleted, without TLS", issue: unencrypted(tokenFor(time.Hour)), inTenant: true},
	{name: "password kept, without TLS", issue: unencrypted((*holder).setPassword), kept: true},
	{name: "password kept", issue: (*holder).setPassword, kept: true},
	{name: "certificate kept", issue: certificateFor(time.Hour), kept: true},
	{name: "token kept", issue: tokenFor(time.Hour), kept: true},
	{name: "signing key removed", issue: func(h *holder) { h.sign(h.oldKey, time.Hour) },
		withdraw: (*holder).removeOldKey, kept: true, loginsOnly: true},
}

// issuer makes credentials for a broker that trusts two CAs and two signing keys.
type issuer struct {
	admin     *client.Admin
	oldCA     *secure.Authority
	currentCA []byte
	tenant    tenancy.Key

	jwksFile           string
	oldKey, currentKey ed25519.PrivateKey
}

// holder is a user who has a credential, and a queue with its own name.
type holder struct {
	*trial
	*issuer
	way  withdrawal
	key  tenancy.Key
	acls []api.ACL

	password, secretKey, token, cookie string
}

// running is something that lasts, and that a holder has opened.
type running struct {
	name  string
	kept  bool
	ended chan error
}

func TestEverythingEndsWithItsCredential(t *testing.T) {
	t.Parallel()
	var readers sync.WaitGroup
	t.Cleanup(readers.Wait)
	b, from := startIssuer(t)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	tenants := &tenantstore.Engine{Route: inspect.Of(b.Broker).Route, Secured: true, Now: time.Now}
	tenant, err := tenants.Create(ctx, tenancy.CreateRequest{Name: "acme", Admin: "owner"})
	must(t, err)
	from.tenant = tenant.Key
	root := &trial{T: t, ctx: ctx, broker: b}
	root.fillLargeTopic(tenancy.Default)
	root.fillLargeTopic(tenant.Key)

	var holders []*holder
	var opened []running
	for _, way := range withdrawals {
		h := from.newHolder(*root, way)
		holders = append(holders, h)
		opened = append(opened, h.open(&readers, func(l lasting) bool { return !isDownload(l) })...)
	}
	// A download ends by itself after 100 s, and a slow machine needs longer than that to open everything else.
	for _, h := range holders {
		opened = append(opened, h.open(&readers, isDownload)...)
	}
	for _, h := range holders {
		if h.way.withdraw != nil {
			h.way.withdraw(h)
		}
		if h.way.atOnce {
			h.produce(h.own, h.body)
		}
	}
	must(t, tenants.Delete(ctx, tenancy.DeleteRequest{Name: "acme", Force: true}))
	for _, kept := range []bool{false, true} {
		for _, r := range opened {
			if r.kept == kept {
				r.check(ctx, t)
			}
		}
	}
}

func isDownload(l lasting) bool { return l.name == "download" }

func (r running) check(ctx context.Context, t *testing.T) {
	if r.kept {
		if len(r.ended) > 0 {
			t.Errorf("%s has ended: %v", r.name, <-r.ended)
		}
		return
	}
	err := <-r.ended
	if ctx.Err() != nil {
		t.Fatalf("%s goes on", r.name)
	}
	if errors.Is(err, errDelivered) {
		t.Errorf("%s: %v", r.name, err)
	}
	t.Logf("%s: %.150v", r.name, err)
}

func startIssuer(t *testing.T) (*securedBroker, *issuer) {
	dir := t.TempDir()
	from := &issuer{jwksFile: filepath.Join(dir, "jwks"), oldKey: newSigningKey(t), currentKey: newSigningKey(t)}
	from.publishKeys(t, from.currentKey, from.oldKey)
	var err error
	from.oldCA, _, err = secure.OpenAuthority(dir)
	must(t, err)
	old, err := os.ReadFile(filepath.Join(dir, secure.CAFile))
	must(t, err)
	b := startSecured(t, func(cfg *broker.Config) {
		cfg.Tokens = auth.TokenConfig{Keys: from.jwksFile, Issuer: "test", Audience: "flotilla"}
		from.currentCA, err = os.ReadFile(filepath.Join(cfg.TLSDir, "..", secure.CAFile))
		must(t, err)
		must(t, os.WriteFile(filepath.Join(cfg.TLSDir, secure.CAFile), append(old, from.currentCA...), 0o600))
	})
	c, err := client.New([]string{b.Addr("grpc")}, client.WithTLS(b.root))
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	from.admin = c.Admin()
	return b, from
}

// fillLargeTopic stores 48 MB of JSON, which is far more than the buffers of a download hold.
func (t *trial) fillLargeTopic(key tenancy.Key) {
	t.createTopic(key.Qualify("large"), nil)
	for range 40 {
		t.produce(key.Qualify("large"), strings.Repeat("\x01", 200_000))
	}
}

func (from *issuer) newHolder(t trial, way withdrawal) *holder {
	t.own, t.body = fmt.Sprint("user", t.broker.trials.Add(1)), "confidential"
	t.certificate = &tls.Config{RootCAs: t.broker.root.RootCAs, ServerName: t.broker.root.ServerName}
	h := &holder{trial: &t, issuer: from, way: way}
	if way.inTenant {
		h.key = from.tenant
	}
	own := h.key.Qualify(h.own)
	h.createTopic(own, queueSettings)
	h.acls = []api.ACL{h.acl(api.OpAll, api.ResourceTopic, own), h.acl(api.OpAll, api.ResourceGroup, own),
		h.acl(api.OpRead, api.ResourceTopic, h.key.Qualify("large")), h.acl(api.OpAll, api.ResourceMQTTTopic, own)}
	for i := range h.acls {
		h.acls[i].Principal = "User:" + own
	}
	h.grant(h.acls...)
	return h
}

func (h *holder) open(readers *sync.WaitGroup, selects func(lasting) bool) (opened []running) {
	for _, l := range everythingLasting {
		if !selects(l) {
			continue
		}
		own := h.withCredential()
		if !h.way.appliesTo(l) || own.token != "" && takesNoToken[l.listener] {
			continue
		}
		r := running{fmt.Sprintf("%s/%s/%s", h.way.name, l.listener, l.name), h.way.kept, make(chan error, 1)}
		next := l.open(own, l.listener)
		if own.failure != nil {
			h.Fatalf("%s: %.500v", r.name, own.failure)
		}
		readers.Go(func() {
			var err error
			for err == nil {
				err = next()
			}
			r.ended <- err
		})
		opened = append(opened, r)
	}
	return opened
}

func (w withdrawal) appliesTo(l lasting) bool {
	hasOnlyRequests := slices.Contains([]string{"registry", "iceberg", "rabbitmq-http", "pulsar-http"}, l.listener)
	if w.loginsOnly && (hasOnlyRequests || l.name == "long poll") {
		return false
	}
	return w.only == "" || w.only == l.listener
}

// withCredential returns a copy, which later credentials do not change.
func (h *holder) withCredential() *holder {
	h.way.issue(h)
	own := *h
	own.trial = new(*h.trial)
	return &own
}

func (h *holder) login() string { return tenancy.LoginName(h.key.Qualify(h.own)) }

// setPassword also logs in to the console.
func (h *holder) setPassword() {
	if h.password != "" {
		return
	}
	var err error
	h.password = "secret"
	h.secretKey, err = h.admin.SetPasswordAndKey(h.ctx, h.key.Qualify(h.own), h.password)
	must(h.T, err)
	h.logInToConsole()
}

func (h *holder) manager() manager { return manager{T: h.T, broker: h.broker, config: h.broker.root} }

// setPasswordByTag is setPassword by a user who has only RabbitMQ's tag administrator. That user cannot set the
// password of a user with ACLs, so the holder is without them meanwhile.
func (h *holder) setPasswordByTag() {
	if h.password != "" {
		return
	}
	for _, a := range h.acls {
		h.revoke(a)
	}
	h.manager().add("sponsor", "administrator").add(h.own, "management")
	h.grant(h.acls...)
	stored := inspect.Of(h.broker.Broker).Route.Metadata.Latest().Users[h.own].Credentials[api.ScramSHA512]
	h.password, h.secretKey = "secret", auth.SecretKey(auth.Credential{ServerKey: stored.ServerKey})
	h.logInToConsole()
}

func (h *holder) logInToConsole() {
	c := h.https("console")
	resp, err := c.client.PostForm(c.site+"/login", map[string][]string{"name": {h.login()}, "password": {h.password}})
	must(h.T, err)
	must(h.T, resp.Body.Close())
	h.cookie, _, _ = strings.Cut(resp.Header.Get("Set-Cookie"), ";")
}

func unencrypted(issue func(*holder)) func(*holder) {
	return func(h *holder) {
		h.certificate = nil
		issue(h)
	}
}

func certificateFor(lifetime time.Duration) func(*holder) {
	return func(h *holder) { h.certify(h.broker.authority, lifetime) }
}

func (h *holder) certify(ca *secure.Authority, lifetime time.Duration) {
	dir, name := h.TempDir(), h.own
	if h.way.inTenant {
		name += "@" + string(h.key)
	}
	must(h.T, ca.IssueClient(dir, name, lifetime))
	h.certificate = loadTLS(h.T, dir)
	h.certificate.RootCAs = h.broker.root.RootCAs
}

func (h *holder) removeOldCA() {
	must(h.T, os.WriteFile(filepath.Join(h.broker.dir, "1", secure.CAFile), h.currentCA, 0o600))
}

func newSigningKey(t *testing.T) ed25519.PrivateKey {
	_, key, err := ed25519.GenerateKey(nil)
	must(t, err)
	return key
}

func (from *issuer) publishKeys(t *testing.T, keys ...ed25519.PrivateKey) {
	var set jose.JSONWebKeySet
	for _, key := range keys {
		set.Keys = append(set.Keys, jose.JSONWebKey{Key: key.Public()})
	}
	text, err := json.Marshal(set)
	must(t, err)
	must(t, os.WriteFile(from.jwksFile, text, 0o600))
}

// removeOldKey returns when the broker refuses a login with the holder's token.
func (h *holder) removeOldKey() {
	h.publishKeys(h.T, h.currentKey)
	logIn := h.paced(200*time.Millisecond, h.call("http", "GET /v3/clusters", "").try)
	var err error
	for err == nil {
		err = logIn()
	}
	if !strings.Contains(err.Error(), "not signed with a known key") {
		h.Errorf("a login after the removal of the signing key: %v", err)
	}
}

func tokenFor(lifetime time.Duration) func(*holder) {
	return func(h *holder) { h.sign(h.currentKey, lifetime) }
}

func (h *holder) sign(key ed25519.PrivateKey, lifetime time.Duration) {
	const clockSkew = 30 * time.Second // the broker accepts a token for that much longer
	claims := object{"iss": "test", "aud": "flotilla", "sub": h.own, "exp": time.Now().Add(lifetime - clockSkew).Unix()}
	if h.way.inTenant {
		claims["flotilla_tenant"] = h.key
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: key}, nil)
	must(h.T, err)
	h.token, err = jwt.Signed(signer).Claims(claims).Serialize()
	must(h.T, err)
}
