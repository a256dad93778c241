package kafka

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/xdg-go/scram"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/auth"
)

func sized(token string) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(token))), token...)
}

// loginTest is a server on a virtual clock, at which every user has the password "right".
type loginTest struct {
	*testing.T
	server    *Server
	logins    *auth.Authenticator
	version   int16 // of SaslHandshake
	mechanism api.Mechanism
	deleted   atomic.Bool // all users are deleted
}

const testSessionLifetime = 5 * time.Minute

var scramHashes = map[api.Mechanism]scram.HashGeneratorFcn{api.ScramSHA256: scram.SHA256, api.ScramSHA512: scram.SHA512}

// eachLogin runs a test for each advertised version of SaslHandshake and each advertised password mechanism.
func eachLogin(t *testing.T, test func(*loginTest)) {
	credentials := map[api.Mechanism]auth.Credential{}
	for m, hash := range scramHashes {
		client, err := hash.NewClient("any", "right", "")
		if err != nil {
			t.Fatal(err)
		}
		c, err := client.GetStoredCredentialsWithError(scram.KeyFactors{Salt: "salt", Iters: 1})
		if err != nil {
			t.Fatal(err)
		}
		credentials[m] = auth.Credential{Iterations: 1, Salt: []byte(c.Salt), StoredKey: c.StoredKey,
			ServerKey: c.ServerKey}
	}
	for version := apis[keyHandshake].min; version <= apis[keyHandshake].max; version++ {
		for _, mechanism := range auth.New(nil).Mechanisms() {
			t.Run(fmt.Sprintf("%d/%s", version, mechanism), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := &loginTest{T: t, version: version, mechanism: mechanism}
					l.logins = auth.New(func(_ string, m api.Mechanism) (auth.Credential, bool) {
						return credentials[m], !l.deleted.Load()
					})
					l.server = New(api.Open(newFake()),
						Options{Self: 1, Logins: l.logins, SessionLifetime: testSessionLifetime})
					test(l)
				})
			})
		}
	}
}

func (l *loginTest) dial() *wire {
	ours, theirs := net.Pipe()
	go newConn(l.server, api.DefaultKafkaListener, unknown{theirs}).run()
	l.Cleanup(func() { _ = ours.Close() })
	return &wire{l.T, ours}
}

func (l *loginTest) handshake(w *wire, m api.Mechanism) *kmsg.SASLHandshakeResponse {
	return ask[*kmsg.SASLHandshakeResponse](w, &kmsg.SASLHandshakeRequest{Version: l.version, Mechanism: string(m)})
}

// exchange sends a token. It returns the server's token, or false if the server has refused the login.
func (l *loginTest) exchange(w *wire, token string) (string, bool) {
	if l.version > 0 {
		resp := ask[*kmsg.SASLAuthenticateResponse](w, authenticate(token))
		return string(resp.SASLAuthBytes), resp.ErrorCode == errNone
	}
	w.write(sized(token))
	answer, err := w.frame()
	return string(answer), err == nil
}

// logIn requires that a login is accepted, or else that it is refused and the connection closed.
func (l *loginTest) logIn(w *wire, user, password string, want bool) {
	l.Helper()
	if code := l.handshake(w, l.mechanism).ErrorCode; code != errNone {
		l.Fatalf("the handshake got error %d", code)
	}
	if got := l.converse(w, user, password); got != want {
		l.Fatalf("%s with the password %q: accepted %t, want %t", user, password, got, want)
	}
	if !want {
		l.closedWithin(w, time.Second)
	}
}

func (l *loginTest) converse(w *wire, user, password string) bool {
	if l.mechanism == api.Plain {
		answer, ok := l.exchange(w, "\x00"+user+"\x00"+password)
		if answer != "" {
			l.Errorf("PLAIN was answered with %q", answer)
		}
		return ok
	}
	client, err := scramHashes[l.mechanism].NewClient(user, password, "")
	if err != nil {
		l.Fatal(err)
	}
	conversation := client.WithMinIterations(1).NewConversation()
	for answer, ok := "", true; ok; {
		token, err := conversation.Step(answer)
		if err != nil {
			l.Fatal(err)
		}
		if conversation.Valid() {
			return true
		}
		answer, ok = l.exchange(w, token)
	}
	return false
}

func (l *loginTest) closedWithin(w *wire, d time.Duration) {
	l.Helper()
	_ = w.conn.SetReadDeadline(time.Now().Add(d))
	if b, err := w.frame(); !errors.Is(err, io.EOF) {
		l.Fatalf("the connection is open: %x, %v", b, err)
	}
}

func TestIdleAfterLogin(t *testing.T) {
	eachLogin(t, func(l *loginTest) {
		for i := range 4 { // these delay the next login, so that it completes after read has begun its next wait
			l.logIn(l.dial(), "ada", fmt.Sprint("wrong", i), false)
		}
		w := l.dial()
		l.logIn(w, "ada", "right", true)
		time.Sleep(2 * strangerTimeout)
		ask[kmsg.Response](w, kmsg.NewPtrMetadataRequest())
		l.closedWithin(w, l.server.opts.IdleTimeout+time.Second)
	})
}

func TestLoginsAreThrottledAfterFailures(t *testing.T) {
	eachLogin(t, func(l *loginTest) {
		began := time.Now()
		for i := range 5 {
			l.logIn(l.dial(), "ada", fmt.Sprint("wrong", i), false)
		}
		if time.Since(began) == 0 {
			l.Error("no attempt was delayed")
		}
		began = time.Now()
		l.logIn(l.dial(), "bob", "right", true)
		if took := time.Since(began); took != 0 {
			l.Errorf("another user has waited for %s", took)
		}
	})
}

func TestLoginExpires(t *testing.T) {
	eachLogin(t, func(l *loginTest) {
		expired, renewed := l.dial(), l.dial()
		l.logIn(expired, "ada", "right", true)
		l.logIn(renewed, "ada", "right", true)
		time.Sleep(testSessionLifetime + time.Second)
		expired.send(kmsg.NewPtrMetadataRequest(), 1)
		l.closedWithin(expired, time.Second)
		l.logIn(renewed, "ada", "right", true)
		ask[kmsg.Response](renewed, kmsg.NewPtrMetadataRequest())
		l.logIn(renewed, "bob", "right", false)
	})
}

func TestLoginIsRevoked(t *testing.T) {
	eachLogin(t, func(l *loginTest) {
		w := l.dial()
		l.logIn(w, "ada", "right", true)
		ask[kmsg.Response](w, kmsg.NewPtrMetadataRequest())
		l.deleted.Store(true)
		l.logins.EndSessions()
		l.closedWithin(w, time.Second)
	})
}

func TestLimitsDuringLogin(t *testing.T) {
	eachLogin(t, func(l *loginTest) {
		silent, large, early := l.dial(), l.dial(), l.dial()
		for _, w := range []*wire{silent, large, early} {
			l.handshake(w, l.mechanism)
		}
		large.write(encode(authenticate(strings.Repeat("x", strangerRequestMax)), 1)[:4+fixedHeader])
		l.closedWithin(large, time.Second)
		early.send(kmsg.NewPtrMetadataRequest(), 1)
		l.closedWithin(early, time.Second)
		l.closedWithin(silent, strangerTimeout+time.Second)
	})
}

func TestLoginAfterUnknownMechanism(t *testing.T) {
	eachLogin(t, func(l *loginTest) {
		w := l.dial()
		resp := l.handshake(w, "GSSAPI")
		if resp.ErrorCode != errUnsupportedMechanism || !slices.Contains(resp.SupportedMechanisms, string(l.mechanism)) {
			l.Errorf("%+v", resp)
		}
		l.logIn(w, "ada", "right", true)
	})
}

// A client need not wait for the answers, and a token can be shorter than a request header.
func TestPipelinedUnframedLogin(t *testing.T) {
	first, metadata := &kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"}, kmsg.NewPtrMetadataRequest()
	w := dialStranger(t)
	w.write(slices.Concat(encode(first, 1), sized(""), sized("please"), encode(metadata, 2)))
	w.receive(first, 1)
	for range 2 {
		if token, err := w.frame(); err != nil || string(token) != "and?" {
			t.Fatalf("the server's token is %q: %v", token, err)
		}
	}
	w.receive(metadata, 2)
}
