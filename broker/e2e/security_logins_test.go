package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/auth"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
)

// issuer signs tokens that the brokers take.
type issuer struct {
	signer jose.Signer
	config auth.TokenConfig
}

func newIssuer(t *testing.T) issuer {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	i := issuer{config: auth.TokenConfig{Keys: filepath.Join(t.TempDir(), "jwks.json"), Issuer: "tests",
		Audience: "flotilla"}}
	if i.signer, err = jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil); err != nil {
		t.Fatal(err)
	}
	set, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public()}}})
	if err == nil {
		err = os.WriteFile(i.config.Keys, set, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return i
}

// token is one of user. Brokers take it for 30 seconds longer than ends says.
func (i issuer) token(t *testing.T, user string, ends time.Time) string {
	t.Helper()
	token, err := jwt.Signed(i.signer).Claims(jwt.Claims{
		Issuer: i.config.Issuer, Audience: jwt.Audience{i.config.Audience}, Subject: user, Expiry: jwt.NewNumericDate(ends),
	}).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// saslLogin logs in on a new connection and returns it.
func saslLogin(
	t *testing.T, c *brokertest.Cluster, cfg *tls.Config, mechanism, message string,
) (*tls.Conn, *kmsg.SASLAuthenticateResponse) {
	t.Helper()
	conn, err := tls.Dial("tcp", c.Broker(1).KafkaAddr(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	handshake := kmsg.NewPtrSASLHandshakeRequest()
	handshake.Version, handshake.Mechanism = 1, mechanism
	login := kmsg.NewPtrSASLAuthenticateRequest()
	login.Version, login.SASLAuthBytes = 2, []byte(message)
	var resp kmsg.Response
	for _, req := range []kmsg.Request{handshake, login} {
		if resp, err = brokertest.TryKafkaOn(conn, req); err != nil {
			t.Fatal(err)
		}
	}
	return conn, resp.(*kmsg.SASLAuthenticateResponse)
}

// A token is as good as a password, for both front ends. When it ends, the client has to come with the next one, and
// goes on without an error if that is in the file.
func TestTokensLogIn(t *testing.T) {
	t.Parallel()
	files, tokens := newAuthority(t), newIssuer(t)
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.TLSDir, cfg.Tokens = filepath.Join(files, "1"), tokens.config
		cfg.SuperUsers = append([]api.Principal{{Type: api.UserPrincipal, Name: "ada"}}, brokers...)
	}})
	c.CreateTopic("orders", 1, 1)
	cfg, err := client.LoadTLS(filepath.Join(files, "client"))
	if err != nil {
		t.Fatal(err)
	}
	cfg.Certificates = nil

	file := filepath.Join(t.TempDir(), "token")
	write := func(token string) {
		t.Helper()
		if err := os.WriteFile(file+".new", []byte(token+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(file+".new", file); err != nil {
			t.Fatal(err)
		}
	}
	write("none yet")
	goClient, err := client.New([]string{c.Broker(1).GRPCAddr()}, client.WithTLS(cfg), client.WithTokenFile(file))
	if err != nil {
		t.Fatal(err)
	}
	defer goClient.Close()
	p, err := goClient.NewProducer()
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close(t.Context())
	produce := func() error { return p.Produce(t.Context(), &client.Record{Topic: "orders", Value: []byte("x")}) }
	var conn *tls.Conn
	for lifetime := 2 * time.Second; ; lifetime *= 2 { // until it is long enough for this machine
		// It has expired, but for what clocks may differ.
		soon := tokens.token(t, "ada", time.Now().Add(lifetime-30*time.Second))
		write(soon)
		var r *kmsg.SASLAuthenticateResponse
		conn, r = saslLogin(t, c, cfg, "OAUTHBEARER", "n,,\x01auth=Bearer "+soon+"\x01\x01")
		_, err := brokertest.TryKafkaOn(conn, kmsg.NewPtrMetadataRequest())
		if err = errors.Join(err, produce()); err == nil {
			if ms := r.SessionLifetimeMillis; r.ErrorCode != 0 || ms <= 0 || ms > lifetime.Milliseconds() {
				t.Fatalf("a token that counts for %s: %+v", lifetime, r)
			}
			break
		}
		if lifetime > time.Minute {
			t.Fatal(err)
		}
	}
	write(tokens.token(t, "ada", time.Now().Add(time.Hour)))
	c.Eventually("the first token ends", func() error {
		if err := produce(); err != nil {
			t.Fatalf("with a new token in the file: %v", err)
		}
		if _, err := brokertest.TryKafkaOn(conn, kmsg.NewPtrMetadataRequest()); err == nil {
			return errors.New("requests are answered")
		}
		return nil
	})
	write(tokens.token(t, "bob", time.Now().Add(time.Hour)))
	if _, err := goClient.Admin().ListUsers(t.Context()); !errors.Is(err, client.CodeClusterNotAuthorized) {
		t.Errorf("somebody else's token: %v", err)
	}
	if _, r := saslLogin(t, c, cfg, "OAUTHBEARER", "n,,\x01auth=Bearer x\x01\x01"); r.ErrorCode != 0 ||
		string(r.SASLAuthBytes) != `{"status":"invalid_token"}` {
		t.Errorf("a token that is none: %+v", r)
	}
}

// What a user has open ends soon after he was deleted, or has got another password, also if he only waits for records.
func TestDeletedUsersAreGone(t *testing.T) {
	t.Parallel()
	files := newAuthority(t)
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.TLSDir, cfg.SuperUsers = filepath.Join(files, "1"),
			append([]api.Principal{{Type: api.UserPrincipal, Name: "ada"}}, brokers...)
	}})
	c.CreateTopic("orders", 1, 1)
	if err := c.Broker(1).AlterUser(t.Context(), credentialOf(t, "ada", "correct")); err != nil {
		t.Fatal(err)
	}
	cfg, err := client.LoadTLS(filepath.Join(files, "client"))
	if err != nil {
		t.Fatal(err)
	}
	cfg.Certificates = nil
	for _, change := range []api.AlterUserRequest{credentialOf(t, "ada", "battery"),
		{Name: "ada", Remove: []api.Mechanism{api.ScramSHA512}}} {
		password := "correct"
		if change.Remove != nil {
			password = "battery"
		}
		conn, r := saslLogin(t, c, cfg, "PLAIN", "\x00ada\x00"+password)
		if r.ErrorCode != 0 {
			t.Fatalf("%+v", r)
		}
		goClient, err := client.New([]string{c.Broker(1).GRPCAddr()}, client.WithTLS(cfg), client.WithUser("ada", password),
			client.WithRequestTimeout(5*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		consumer, err := goClient.NewConsumer()
		if err == nil {
			err = consumer.Assign(client.Assignment{Topic: "orders"})
		}
		if err == nil {
			err = goClient.Ping(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		polled := make(chan error, 1)
		go func() {
			for {
				if _, err := consumer.Poll(t.Context()); err != nil {
					polled <- err
					return
				}
			}
		}()
		if err := c.Broker(1).AlterUser(t.Context(), change); err != nil {
			t.Fatal(err)
		}
		_ = conn.SetReadDeadline(time.Now().Add(brokertest.Patience))
		if n, err := conn.Read(make([]byte, 1)); n > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the connection of a Kafka client stays: %v", err)
		}
		select {
		case err := <-polled:
			if !errors.Is(err, client.CodeAuthenticationFailed) {
				t.Errorf("a consumer: %v", err)
			}
		case <-time.After(brokertest.Patience):
			t.Error("a consumer goes on")
		}
		_ = consumer.Close()
		_ = goClient.Close()
	}
}

// Each broker brings a password for the first administrator. One of them counts, from the beginning and for ever.
func TestFirstAdministrator(t *testing.T) {
	t.Parallel()
	files := newAuthority(t)
	password := func(id api.BrokerID) string { return fmt.Sprintf("password %d", id) }
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		cfg.TLSDir, cfg.BootstrapPassword = filepath.Join(files, fmt.Sprint(cfg.ID)), password(cfg.ID)
		cfg.SuperUsers = append([]api.Principal{{Type: api.UserPrincipal, Name: "ada"}}, brokers...)
	}})
	cfg, err := client.LoadTLS(filepath.Join(files, "client"))
	if err != nil {
		t.Fatal(err)
	}
	cfg.Certificates = nil
	var chosen api.BrokerID
	for id := api.BrokerID(1); id <= 3; id++ {
		if name, ok := c.Broker(id).FirstUser(); ok {
			if name != "ada" || chosen != 0 {
				t.Errorf("broker %d, too: %q", id, name)
			}
			chosen = id
		}
	}
	check := func() {
		t.Helper()
		for id := api.BrokerID(1); id <= 3; id++ {
			_, r := saslLogin(t, c, cfg, "PLAIN", "\x00ada\x00"+password(id))
			if (r.ErrorCode == 0) != (id == chosen) {
				t.Errorf("the password of broker %d, where that of %d counts: error %d", id, chosen, r.ErrorCode)
			}
		}
	}
	check()
	c.StopAll()
	for id := api.BrokerID(1); id <= 3; id++ {
		c.Launch(id)
	}
	for id := api.BrokerID(1); id <= 3; id++ {
		c.AwaitReady(id)
		if _, ok := c.Broker(id).FirstUser(); ok {
			t.Errorf("broker %d says that its new credential counts", id)
		}
	}
	check()
}

// Connections by the hundred that say nothing, on every port, keep nobody out.
func TestHalfOpenConnections(t *testing.T) {
	t.Parallel()
	files := newAuthority(t)
	c := brokertest.Start(t, brokertest.Options{Brokers: 2, Tune: func(cfg *broker.Config) {
		cfg.TLSDir, cfg.SuperUsers = filepath.Join(files, fmt.Sprint(cfg.ID)), brokers
	}})
	c.CreateTopic("orders", 1, 2)
	load := c.Load("orders", 1)
	b := c.Broker(1)
	for _, addr := range []string{b.GRPCAddr(), b.KafkaAddr(), b.PeerAddr(), b.GossipAddr()} {
		for range 500 {
			nc, err := net.Dial("tcp", addr)
			if err != nil {
				t.Fatal(err)
			}
			defer nc.Close()
			_, _ = nc.Write([]byte{0x16, 3, 1}) // the beginning of a handshake
		}
	}
	c.Stop(2)
	c.Restart(2) // it has to get in by the same doors
	c.WaitReplicated("orders", 0, 1, 2)
	cfg, err := client.LoadTLS(filepath.Join(files, "client"))
	if err != nil {
		t.Fatal(err)
	}
	if _, ok := askTLS(t, c, cfg, kmsg.NewPtrApiVersionsRequest()).(*kmsg.ApiVersionsResponse); !ok {
		t.Error("a Kafka client is not served")
	}
	load.AwaitProgress(10)
	load.StopAndVerify()
}
