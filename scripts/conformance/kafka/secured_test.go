package conformance

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/segmentio/kafka-go/sasl"
	kafkagoscram "github.com/segmentio/kafka-go/sasl/scram"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	xdg "github.com/xdg-go/scram"

	flotilla "github.com/flotilla-log/flotilla/client"
)

// The ways to log in to a secured cluster.
const (
	byCertificate = "certificate"
	bySCRAM       = "SCRAM"
	byToken       = "token"
)

const password = "correct horse battery staple"

// login is how the clients of a secured cluster say who they are. Programs find it in their environment.
type login struct {
	way string
	// dir has ca.crt, tls.crt, tls.key, client.pem with the last two in it, and the token in token.jwt.
	dir   string
	token string
}

// tls returns the TLS configuration for clients in Go.
func (l *login) tls() *tls.Config {
	cfg, err := flotilla.LoadTLS(l.dir)
	if err != nil {
		panic(err) // the test made the files
	}
	if l.way != byCertificate {
		cfg.Certificates = nil
	}
	return cfg
}

func (l *login) franz() []kgo.Opt {
	if l == nil {
		return nil
	}
	opts := []kgo.Opt{kgo.DialTLSConfig(l.tls())}
	switch l.way {
	case bySCRAM:
		opts = append(opts, kgo.SASL(scram.Auth{User: "admin", Pass: password}.AsSha512Mechanism()))
	case byToken:
		opts = append(opts, kgo.SASL(oauth.Auth{Token: l.token}.AsMechanism()))
	}
	return opts
}

func (l *login) sarama(cfg *sarama.Config) *sarama.Config {
	if l == nil {
		return cfg
	}
	cfg.Net.TLS.Enable, cfg.Net.TLS.Config = true, l.tls()
	cfg.Net.SASL.Enable, cfg.Net.SASL.User, cfg.Net.SASL.Password = l.way != byCertificate, "admin", password
	switch l.way {
	case bySCRAM:
		cfg.Net.SASL.Mechanism = sarama.SASLTypeSCRAMSHA512
		cfg.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &saramaSCRAM{} }
	case byToken:
		cfg.Net.SASL.Mechanism, cfg.Net.SASL.TokenProvider = sarama.SASLTypeOAuth, saramaToken(l.token)
	}
	return cfg
}

type saramaToken string

func (t saramaToken) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: string(t)}, nil
}

// saramaSCRAM is the SCRAM client that sarama wants from its users.
type saramaSCRAM struct{ *xdg.ClientConversation }

func (s *saramaSCRAM) Begin(user, password, as string) error {
	c, err := xdg.SHA512.NewClient(user, password, as)
	if err == nil {
		s.ClientConversation = c.NewConversation()
	}
	return err
}

func (l *login) kafkaGo() (*tls.Config, sasl.Mechanism) {
	if l == nil {
		return nil, nil
	}
	if l.way != bySCRAM {
		return l.tls(), nil
	}
	m, err := kafkagoscram.Mechanism(kafkagoscram.SHA512, "admin", password)
	if err != nil {
		panic(err)
	}
	return l.tls(), m
}

// librdkafka returns the login as arguments of kcat, which hands them to librdkafka.
func (l *login) librdkafka() []string {
	if l == nil {
		return nil
	}
	args := []string{"-X", "ssl.ca.location=" + filepath.Join(l.dir, "ca.crt")}
	if l.way == bySCRAM {
		return append(args, "-X", "security.protocol=sasl_ssl", "-X", "sasl.mechanisms=SCRAM-SHA-512", "-X",
			"sasl.username=admin", "-X", "sasl.password="+password)
	}
	return append(args, "-X", "security.protocol=ssl", "-X", "ssl.certificate.location="+filepath.Join(l.dir, "tls.crt"),
		"-X", "ssl.key.location="+filepath.Join(l.dir, "tls.key"))
}

// environment puts the login into the environment of programs, as clients/README.md says.
func (l *login) environment(t *testing.T) {
	for name, value := range map[string]string{"WAY": l.way, "DIR": l.dir, "PASSWORD": password, "TOKEN": l.token} {
		t.Setenv("LOGIN_"+name, value)
	}
}

// startSecured starts a cluster that serves nobody without TLS and a login. Its administrator is admin, with a
// certificate, a password and a token.
func startSecured(t *testing.T) *cluster {
	t.Helper()
	dir := t.TempDir()
	certs := filepath.Join(dir, "certs")
	for _, args := range [][]string{
		// One certificate for all three, since they get the same flags.
		{"broker", "1", "broker-2.flotilla.internal", "broker-3.flotilla.internal"}, {"client", "admin"},
	} {
		cmd := exec.Command(binary, append([]string{"certs", "--dir", certs}, args...)...)
		cmd.Env = []string{} // flotilla refuses FLOTILLA_BINARY, which is none of its settings
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	l := &login{way: byCertificate, dir: filepath.Join(certs, "client-admin")}
	keys, err := l.makeToken(dir)
	write := func(path string, b []byte) {
		if err == nil {
			err = os.WriteFile(path, b, 0o600)
		}
	}
	write(filepath.Join(dir, "password"), []byte(password))
	write(filepath.Join(l.dir, "token.jwt"), []byte(l.token))
	var both []byte
	for _, name := range []string{"tls.key", "tls.crt"} {
		b, readErr := os.ReadFile(filepath.Join(l.dir, name))
		both, err = append(both, b...), errors.Join(err, readErr)
	}
	if write(filepath.Join(l.dir, "client.pem"), both); err != nil {
		t.Fatal(err)
	}
	return startWith(t, l, "--tls-dir", filepath.Join(certs, "broker-1"), "--super-users", "admin,broker-1",
		"--bootstrap-admin", filepath.Join(dir, "password"),
		"--token-keys", keys, "--token-issuer", "conformance", "--token-audience", "flotilla")
}

// makeToken makes a token, and the file with the key that it is signed with.
func (l *login) makeToken(dir string) (keys string, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", err
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key},
		(&jose.SignerOptions{}).WithType("JWT"))
	if err != nil {
		return "", err
	}
	now := time.Now()
	l.token, err = jwt.Signed(signer).Claims(map[string]any{
		"iss": "conformance", "aud": "flotilla", "sub": "admin", "iat": now.Unix(), "exp": now.Add(time.Hour).Unix(),
		"scope": "kafka",
	}).Serialize()
	if err != nil {
		return "", err
	}
	set, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), Use: "sig"}}})
	if err != nil {
		return "", err
	}
	keys = filepath.Join(dir, "jwks.json")
	return keys, os.WriteFile(keys, set, 0o600)
}

// Each client logs in to a secured cluster in every way that it has, writes, and reads in a group what it wrote.
func TestSecured(t *testing.T) {
	t.Setenv("NODE_PATH", cache("js", "node_modules"))
	all := []string{byCertificate, bySCRAM, byToken}
	c := startSecured(t)
	for _, x := range []struct {
		installed
		ways []string
	}{
		{installed{client: franz{}}, all},
		{installed{client: saramaClient{}}, all},
		{installed{client: kafkaGo{}}, all[:2]},
		{confluent(), all},
		{kafkaPython(), all},
		{java(), all},
		{kafkaJS(), all},
		{kcatInstalled(), all[:2]}, // kcat gets tokens from a server only
	} {
		if x.check != nil && x.reason() != "" {
			note("not run in a secured cluster: %s: %s", x.name, x.reason())
			continue
		}
		name := x.title(t)
		feature(t, name, "secured", func(t *testing.T) string {
			for _, way := range x.ways {
				t.Run(way, func(t *testing.T) { loggedIn(t, c, x.client, way, strings.Fields(name)[0]+"-"+way) })
			}
			return strings.Join(x.ways, ", ")
		})
	}
}

func loggedIn(t *testing.T, c *cluster, cl client, way, topic string) {
	c.createTopic(t, topic, 2)
	l := *c.login
	l.way = way
	l.environment(t)
	c = &cluster{t: t, procs: c.procs, adm: c.adm, login: &l}
	send(t, c, cl, topic, "none", 0, 100)
	show := &readings{}
	m := cl.join(t, c, topic, topic, show)
	eventually(t, "the client reads what it wrote", func() error { return show.complete(0, 100) })
	if err := m.stop(); err != nil {
		t.Error(err)
	}
}

// Kafka's own tools manage permissions and users.
func TestSecuredTools(t *testing.T) {
	if found, _ := filepath.Glob(cache("tools", "lib", "kafka-tools-*.jar")); len(found) == 0 {
		note("Kafka's tools were not run in a secured cluster: their jars are not there")
		return
	}
	c := startSecured(t)
	settings := filepath.Join(t.TempDir(), "admin.properties")
	lines := []string{
		"security.protocol=SSL", "ssl.truststore.type=PEM", "ssl.truststore.location=" + filepath.Join(c.login.dir, "ca.crt"),
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + filepath.Join(c.login.dir, "client.pem"),
	}
	if err := os.WriteFile(settings, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	tool := func(want, class string, args ...string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		argv := []string{"-XX:TieredStopAtLevel=1", "-Xmx128m", "-cp", cache("tools", "lib", "*"), class,
			"--bootstrap-server", strings.Join(c.seeds(), ","), "--command-config", settings}
		out, err := exec.CommandContext(ctx, "java", append(argv, args...)...).CombinedOutput()
		if err != nil || !strings.Contains(string(out), want) {
			t.Errorf("%s %q: %v: want %q in %s", class, args, err, want, out)
		}
	}
	const acls, configs = "org.apache.kafka.tools.AclCommand", "org.apache.kafka.tools.ConfigCommand"
	tool("", acls, "--add", "--allow-principal", "User:alice", "--operation", "Read", "--topic", "orders",
		"--group", "billing")
	tool("", acls, "--add", "--allow-principal", "User:bob", "--allow-host", "10.0.0.1", "--producer", "--topic", "ord",
		"--resource-pattern-type", "prefixed")
	tool("principal=User:alice, host=*, operation=READ, permissionType=ALLOW", acls, "--list", "--topic", "orders")
	tool("", acls, "--remove", "--force", "--allow-principal", "User:alice", "--operation", "Read", "--topic", "orders")
	tool("resourceType=GROUP, name=billing", acls, "--list")
	tool("Completed updating config for user alice", configs, "--alter", "--entity-type", "users", "--entity-name",
		"alice", "--add-config", "SCRAM-SHA-512=[iterations=8192,password=secret]")
	l := &login{way: bySCRAM, dir: c.login.dir}
	k, err := kgo.NewClient(kgo.SeedBrokers(c.seeds()...), kgo.DialTLSConfig(l.tls()),
		kgo.SASL(scram.Auth{User: "alice", Pass: "secret"}.AsSha512Mechanism()))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	if err := k.Ping(testContext(t)); err != nil {
		t.Errorf("the user that kafka-configs made: %v", err)
	}
	tool("Completed updating config for user alice", configs, "--alter", "--entity-type", "users", "--entity-name",
		"alice", "--delete-config", "SCRAM-SHA-512")
	note("kafka-acls and kafka-configs --entity-type users: %s", map[bool]string{true: "FAILED", false: "ok"}[t.Failed()])
}
