package access

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
	"github.com/flotilla-log/flotilla/broker/internal/frontend"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

// patience limits a trial.
const patience = brokertest.Patience

// securedBroker has all listeners. Its clients log in with certificates, or without TLS with passwords.
type securedBroker struct {
	*broker.Broker
	authority *secure.Authority
	dir       string
	root      *tls.Config // of a super user
	rootConn  *grpc.ClientConn
	trials    atomic.Int64
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startSecured(t *testing.T, tune ...func(*broker.Config)) *securedBroker {
	dir := t.TempDir()
	ca, _, err := secure.OpenAuthority(dir)
	must(t, err)
	own := filepath.Join(dir, "1")
	must(t, ca.IssueBroker(own, "1", nil, time.Hour))
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		for _, p := range frontend.All {
			cfg.PlaintextListeners = append(cfg.PlaintextListeners, broker.PlaintextListener{Name: p.Name})
			if p.Name != "grpc" {
				must(t, cfg.SetOption(p.AddrOption(), "127.0.0.1:0"))
			}
		}
		must(t, cfg.SetOption("console", "full"))
		cfg.TLSDir, cfg.SuperUsers = own, []api.Principal{{Type: api.UserPrincipal, Name: "broker-1"}}
		for _, f := range tune {
			f(cfg)
		}
	}})
	return &securedBroker{Broker: c.Broker(1), authority: ca, dir: dir, root: loadTLS(t, own), rootConn: c.Conn(1)}
}

func loadTLS(t *testing.T, dir string) *tls.Config {
	config, err := client.LoadTLS(dir)
	must(t, err)
	config.ServerName = "127.0.0.1"
	return config
}

// trial is a new user who tries a path to or from a new destination.
type trial struct {
	*testing.T
	ctx    context.Context
	broker *securedBroker
	path   path
	destination

	own         string      // the user's name. The user has all permissions on it, and on names that add "-" and more.
	certificate *tls.Config // nil: the user connects without TLS
	plain       plainLogin
	// These connect at their first use.
	amqp, rootAMQP func() *channel
	stomp          func() *stomp.Conn
	grpc           func() *grpc.ClientConn
	rootMQTT       func() *device

	moves   int
	body    string // of the message that is being moved
	failure error  // the first that the user got
}

func (b *securedBroker) newTrial(test *testing.T, p path, kind kinds, operation api.Operation) *trial {
	number := b.trials.Add(1)
	ctx, cancel := context.WithTimeout(test.Context(), patience)
	test.Cleanup(cancel)
	t := &trial{T: test, ctx: ctx, broker: b, path: p, own: fmt.Sprint("user", number)}
	dir := filepath.Join(b.dir, t.own)
	must(test, b.authority.IssueClient(dir, t.own, time.Hour))
	t.certificate = loadTLS(test, dir)
	t.amqp = once(func() *channel { return t.dialAMQP(t.certificate) })
	t.rootAMQP = once(func() *channel { return t.dialAMQP(b.root) })
	t.stomp = once(func() *stomp.Conn { return t.dialSTOMP(t.certificate) })
	t.grpc = once(func() *grpc.ClientConn { return t.dialGRPC("grpc", t.certificate) })
	t.rootMQTT = once(t.dialRootMQTT)

	t.createDestination(kind, fmt.Sprint("secret", number), operation)
	must(test, t.failure)
	return t
}

// once is sync.OnceValue for a function that may end the test, which sync.OnceValue would turn into a panic.
func once[V any](connect func() *V) func() *V {

	var v *V
	return func() *V {
		if v == nil {
			v = connect()
		}
		return v
	}
}

// acl allows an operation to the user. It takes a name that ends in "." or "-" for a prefix.
func (t *trial) acl(operation api.Operation, resource api.ResourceType, name string) api.ACL {
	a := api.ACL{Type: resource, Name: name, Pattern: api.PatternLiteral, Principal: "User:" + t.own, Host: "*",
		Operation: operation, Permission: api.Allow}
	if strings.HasSuffix(name, ".") || strings.HasSuffix(name, "-") {
		a.Pattern = api.PatternPrefixed
	}
	return a
}

func (t *trial) grant(acls ...api.ACL) {
	must(t.T, errors.Join(t.broker.CreateACLs(t.ctx, acls)...))
}

func (t *trial) revoke(a api.ACL) {
	_, err := t.broker.DeleteACLs(t.ctx, []api.ACLFilter{{Type: a.Type, Name: &a.Name, Pattern: a.Pattern,
		Principal: &a.Principal, Operation: a.Operation, Permission: a.Permission}})
	must(t.T, err)
}

// errWithheld stands for a refusal that the protocol shows only by leaving the message out.
var errWithheld = errors.New("the broker has withheld the message")

// denials are the texts with which the protocols refuse.
var denials = []string{" may no", "AUTHORIZATION_FAILED", "AccessDenied", "PermissionDenied"}

func isDenial(err error) bool {
	mentions := func(text string) bool { return strings.Contains(err.Error(), text) }
	return err != nil && (errors.Is(err, errWithheld) || slices.ContainsFunc(denials, mentions))
}

// note keeps the user's first error, and reports whether there has been none.
func (t *trial) note(err error) (ok bool) {
	t.failure = cmp.Or(t.failure, err)
	return t.failure == nil
}

func errorOf[V any](_ V, err error) error { return err }

// upcoming returns the body of the next message that is moved.
func (t *trial) upcoming() string { return fmt.Sprintf("message-%d-end", t.moves+1) }

func encoded(body string) string { return base64.StdEncoding.EncodeToString([]byte(body)) }

// refusal returns an error of the type that a client has for the broker's refusals. Any other error fails the test.
func refusal[E error](t *trial, err error) error {
	if _, refused := errors.AsType[E](err); !refused {
		must(t.T, err)
	}
	return err
}

// hasMessage reports whether a reply contains the message that is being moved.
func (t *trial) hasMessage(reply string) bool {
	return strings.Contains(reply, t.body) || strings.Contains(reply, encoded(t.body))
}

// receive takes a reply that lacks the message for an error.
func (t *trial) receive(reply any, err error) {
	if text := fmt.Sprint(reply); !t.hasMessage(text) {
		t.note(cmp.Or(err, errors.New(text)))
	}
}

// receiveEventually receives until the message or an error arrives.
func (t *trial) receiveEventually(next func() (reply any, err error)) {
	for t.failure == nil {
		reply, err := next()
		if t.hasMessage(fmt.Sprint(reply)) {
			return
		}
		t.note(cmp.Or(err, t.ctx.Err()))
	}
}

// ahead is a path on which the user hands a message in before it moves, and so before a permission changes.
func (t *trial) ahead(handIn func(body string), finish func()) (move func()) {
	handIn(t.upcoming())
	return func() {
		finish()
		if t.moves == 1 && t.failure == nil {
			handIn(t.upcoming())
		}
	}
}

// poll calls done until it returns true.
func (t *trial) poll(done func() bool) {
	t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !done() {
		await(t, tick.C)
	}
}

func await[V any](t *trial, c <-chan V) (v V) {
	t.Helper()
	select {
	case v = <-c:
	case <-t.ctx.Done():
		t.Fatal("nothing arrived")
	}
	return v
}

// dial uses TLS unless config is nil.
func (t *trial) dial(listener string, config *tls.Config) net.Conn {
	dial := net.Dial
	if config != nil {
		dial = (&tls.Dialer{Config: config}).Dial
	}
	conn, err := dial("tcp", t.broker.Addr(listener))
	must(t.T, err)
	t.Cleanup(func() { _ = conn.Close() })
	must(t.T, conn.SetDeadline(time.Now().Add(patience)))
	return conn
}
