package conformance

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/scripts/procs"
	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

// cluster is a secured cluster with the listeners that the clients need. Clients first connect to broker 0.
type cluster struct {
	*procs.Cluster
	dir, adminDir string
	tokenKey      ed25519.PrivateKey
}

var base64URL = base64.RawURLEncoding.EncodeToString

func start(t *testing.T) *cluster {
	public, private, err := ed25519.GenerateKey(nil)
	clienttest.Must(t, err)
	c := &cluster{dir: t.TempDir(), tokenKey: private}
	keys := filepath.Join(c.dir, "jwks.json")
	set := fmt.Appendf(nil, `{"keys": [{"kty": "OKP", "crv": "Ed25519", "x": %q}]}`, base64URL(public))
	clienttest.Must(t, os.WriteFile(keys, set, 0o600))
	c.adminDir = c.issue(t, "client", "admin")
	var brokerDirs, listeners []string
	for i := range clienttest.Brokers {
		brokerDirs = append(brokerDirs, c.issue(t, "broker", fmt.Sprint(i+1), "localhost", "127.0.0.1"))
	}
	for _, cl := range clients {
		if !slices.Contains(listeners, cl.listener) && cl.listener != "kafka" {
			listeners = append(listeners, cl.listener)
		}
	}
	c.Cluster, err = procs.NewCluster(procs.Config{
		Binary: clienttest.Built("flotilla"), Brokers: clienttest.Brokers, Kafka: true, Listeners: listeners,
		Extra: []string{"--offsets-partitions=3", "--token-keys", keys, "--token-issuer=test", "--token-audience=test"},
		Wrap: func(i int, argv []string) []string {
			return append(argv, "--tls-dir", brokerDirs[i], "--audit-log", c.auditLog(i))
		},
	})
	clienttest.Must(t, err)
	t.Cleanup(func() {
		for i := 0; i < clienttest.Brokers && t.Failed(); i++ {
			t.Log(c.LogTail(i))
		}
		clienttest.Must(t, c.Close())
	})
	clienttest.Must(t, c.StartAll(t.Context()))
	for _, resource := range []string{"--topic", "--group", "--subject", "--mqtt-topic"} {
		c.admin(t, "", "acl", "add", "--principal", "User:*", "--operation", "all", resource, "*")
	}
	return c
}

func (c *cluster) issue(t *testing.T, kind, name string, hosts ...string) string {
	dir, err := procs.IssueCertificate(clienttest.Built("flotilla"), c.dir, kind, name, hosts...)
	clienttest.Must(t, err)
	return dir
}

func (c *cluster) auditLog(broker int) string {
	return filepath.Join(c.dir, fmt.Sprintf("audit-%d.log", broker))
}

func (c *cluster) addr(listener string) string {
	if listener == "kafka" {
		return c.KafkaAddrs()[0]
	}
	return c.ListenerAddrs(listener)[0]
}

// admin runs a command as the super user.
func (c *cluster) admin(t *testing.T, stdin string, args ...string) string {
	cmd := clienttest.Command(t, clienttest.Built("flotilla"), "--brokers", c.Addrs()[0], "--tls-dir", c.adminDir)
	cmd.Args = append(cmd.Args, args...)
	cmd.Stdin = strings.NewReader(stdin)
	return clienttest.Output(t, cmd)
}

type secretKind int

const (
	password  secretKind = iota
	secretKey            // of AWS
	token
)

// secrets returns a valid and an invalid secret for a new user.
func (c *cluster) secrets(t *testing.T, user string, kind secretKind) (right, wrong string) {
	if kind == token {
		return c.sign(user, time.Hour), c.sign(user, -time.Hour)
	}
	right = rand.Text()
	keys := c.admin(t, right+"\n", "user", "set", user, "--secret-key")
	if kind == secretKey {
		_, right, _ = strings.Cut(strings.TrimSpace(keys), "AWS_SECRET_ACCESS_KEY=")
	}
	return right, rand.Text()
}

// sign returns a JSON web token.
func (c *cluster) sign(user string, lifetime time.Duration) string {
	expiry := time.Now().Add(lifetime).Unix()
	claims := fmt.Appendf(nil, `{"iss": "test", "aud": "test", "sub": %q, "exp": %d}`, user, expiry)
	text := base64URL([]byte(`{"alg": "EdDSA"}`)) + "." + base64URL(claims)
	return text + "." + base64URL(ed25519.Sign(c.tokenKey, []byte(text)))
}

// awaitAuditedRefusal waits until the audit log has the client's failed login. The event for a token names no user, so
// it is recognised by its mechanism.
func (c *cluster) awaitAuditedRefusal(t *testing.T, cl client, user string) {
	mechanism := "token"
	if cl.listener == "kafka" {
		mechanism = "OAUTHBEARER"
	}
	ticks := time.Tick(100 * time.Millisecond)
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); <-ticks {
		log, err := os.ReadFile(c.auditLog(0))
		clienttest.Must(t, err)
		for line := range bytes.Lines(log) {
			var e struct{ Action, Outcome, Claimed string }
			_ = json.Unmarshal(line, &e) // the last line may be incomplete
			ours := e.Claimed == user || cl.secret == token && e.Action == mechanism
			if ours && e.Outcome == "AUTHENTICATION_FAILED" {
				return
			}
		}
	}
	t.Error("the audit log lacks the failed login")
}
