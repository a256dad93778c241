package e2e

import (
	"context"
	"crypto/pbkdf2"
	"crypto/sha512"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/kafka/kafkafuzz"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// brokers are whom the tests' own requests come from: they use the certificates of brokers.
var brokers = []api.Principal{{Type: api.UserPrincipal, Name: "broker-1"}, {Type: api.UserPrincipal, Name: "broker-2"},
	{Type: api.UserPrincipal, Name: "broker-3"}}

// An open cluster becomes a secured one while producers go on: each broker is restarted once for each mode.
func TestOpenClusterIsClosed(t *testing.T) {
	t.Parallel()
	dir := newAuthority(t)
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("orders", 3, 3)
	load := c.Load("orders", 3)
	for _, mode := range []secure.Mode{secure.Allow, secure.Prefer, secure.Require} {
		for id := api.BrokerID(1); id <= 3; id++ {
			files := filepath.Join(dir, fmt.Sprint(id))
			c.Stop(id)
			c.Restart(id, func(cfg *broker.Config) { cfg.TLSDir, cfg.TLSMode, cfg.SuperUsers = files, mode, brokers })
			c.WaitReplicated("orders", 0, 1, 2, 3)
			load.AwaitProgress(10)
		}
	}
	load.StopAndVerify()
	c.EnsureSame("orders", 0)
}

// Certificates, authority and gossip key of a running cluster are replaced by others. No record is lost, and in
// the end only the new ones count.
func TestCertificatesAreReplaced(t *testing.T) {
	t.Parallel()
	old, next := newAuthority(t), newAuthority(t)
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		cfg.TLSDir, cfg.SuperUsers = filepath.Join(old, fmt.Sprint(cfg.ID)), brokers
	}})
	c.CreateTopic("orders", 3, 3)
	load := c.Load("orders", 3)
	read := func(dir, name string) string {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	oldCA, newCA, oldKey, newKey := read(old, secure.CAFile), read(next, secure.CAFile), read(old, secure.GossipFile),
		read(next, secure.GossipFile)
	for _, step := range []struct {
		name, ca, gossip string
		replace          bool
		// accepted are the authorities of clients that are served then.
		accepted, refused []string
	}{
		{"both are trusted", oldCA + newCA, oldKey + newKey, false, []string{old, next}, nil},
		{"the new one is used", oldCA + newCA, newKey + oldKey, true, []string{old, next}, nil},
		{"the old one is not trusted any more", newCA, newKey, false, []string{next}, []string{old}},
	} {
		for id := api.BrokerID(1); id <= 3; id++ {
			files := map[string]string{secure.CAFile: step.ca, secure.GossipFile: step.gossip}
			if step.replace {
				files[secure.CertFile] = read(filepath.Join(next, fmt.Sprint(id)), secure.CertFile)
				files[secure.KeyFile] = read(filepath.Join(next, fmt.Sprint(id)), secure.KeyFile)
			}
			for name, content := range files {
				if err := os.WriteFile(filepath.Join(old, fmt.Sprint(id), name), []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}
		}
		for id := api.BrokerID(1); id <= 3; id++ {
			addr := c.Broker(id).GRPCAddr()
			c.Eventually(fmt.Sprintf("broker %d: %s", id, step.name), func() error {
				for _, ca := range step.accepted {
					if err := shakeHands(addr, filepath.Join(ca, "client"), oldCA+newCA); err != nil {
						return err
					}
				}
				for _, ca := range step.refused {
					if err := shakeHands(addr, filepath.Join(ca, "client"), oldCA+newCA); err == nil {
						return errors.New("a client of the old authority is served")
					}
				}
				if step.replace {
					return shakeHands(addr, filepath.Join(next, "client"), newCA)
				}
				return nil
			})
		}
		load.AwaitProgress(10)
	}
	// A broker that starts now knows nothing of the old authority.
	c.Stop(2)
	c.Restart(2)
	c.WaitReplicated("orders", 0, 1, 2, 3)
	load.AwaitProgress(10)
	load.StopAndVerify()
}

// newAuthority makes one with certificates for three brokers and a client.
func newAuthority(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	ca, _, err := secure.OpenAuthority(dir)
	if err == nil {
		err = ca.IssueClient(filepath.Join(dir, "client"), "alice", time.Hour)
	}
	for id := 1; id <= 3 && err == nil; id++ {
		err = ca.IssueBroker(filepath.Join(dir, fmt.Sprint(id)), fmt.Sprint(id), nil, time.Hour)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// shakeHands connects with the certificate in dir to a broker whose certificate is of one of the authorities in cas.
func shakeHands(addr, dir, cas string) error {
	cfg, err := client.LoadTLS(dir)
	if err != nil {
		return err
	}
	cfg.RootCAs = x509.NewCertPool()
	cfg.RootCAs.AppendCertsFromPEM([]byte(cas))
	cfg.MaxVersion = tls.VersionTLS12 // there, the handshake ends after the broker has checked the client
	nc, err := tls.Dial("tcp", addr, cfg)
	if err != nil {
		return err
	}
	return nc.Close()
}

func TestExposed(t *testing.T) {
	t.Parallel()
	cfg := broker.DefaultConfig()
	cfg.GRPCAddr, cfg.PeerAddr, cfg.GossipAddr, cfg.KafkaAddr, cfg.MetricsAddr = "127.0.0.1:1", "localhost:2", "[::1]:3",
		"", "127.9.9.9:4"
	if got := cfg.Exposed(); len(got) > 0 {
		t.Errorf("loopback is exposed: %v", got)
	}
	cfg.GRPCAddr, cfg.GossipAddr, cfg.KafkaAddr = ":1", "0.0.0.0:3", "10.0.0.1:5"
	cfg.KafkaListeners = []broker.KafkaListener{{Name: "OUTSIDE", Addr: "[::]:6"}}
	if got, want := cfg.Exposed(), []string{":1", "0.0.0.0:3", "10.0.0.1:5", "[::]:6"}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

// openToAll are the requests that somebody who may do nothing can make, and why.
var openToAll = map[string]string{
	"/flotilla.v1.Cluster/GetMetadata":   "says where brokers are; topics are left out",
	"/flotilla.v1.Cluster/WatchMetadata": "the same",
	"/flotilla.v1.Cluster/GetHistory":    "leaves out what he may not see",

	"/flotilla.v1.Routing/ListExchanges":     "the same",
	"/flotilla.v1.Routing/ListBindings":      "the same",
	"/flotilla.v1.Routing/ListRoutedQueues":  "the same",
	"/flotilla.v1.Routing/ListConnections":   "the same",
	"/flotilla.v1.Routing/ListConsumers":     "the same",
	"/flotilla.v1.Routing/ExportDefinitions": "the same",

	"/flotilla.v1.Tables/ListTables": "the same",
	"/flotilla.v1.Admin/ListTopics":  "the same",
	"/flotilla.v1.Admin/ListGroups":  "the same",
	"ListGroups":                     "the same",
	"/flotilla.v1.Transactions/List": "the same",
	"ListTransactions":               "the same",
	"DescribeCluster":                "says where brokers are",
	"ApiVersions":                    "says what is spoken",
	"SASLHandshake":                  "is how to log in",
	"SASLAuthenticate":               "the same",
}

// A client with a certificate, whom nobody has allowed anything, makes every request of every front end. All are
// refused, but for openToAll.
func TestEveryRequestIsAuthorised(t *testing.T) {
	t.Parallel()
	files := newAuthority(t)
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.TLSDir, cfg.SuperUsers = filepath.Join(files, "1"), brokers
	}})
	c.CreateTopic("secret", 1, 1)
	first := schemas.RegisterRequest{Subject: "secret", Schema: schemas.Schema{Text: `"int"`}} // gets ID 1
	if _, err := schemas.Client(c.Broker(1)).RegisterSchema(t.Context(), first); err != nil {
		t.Fatal(err)
	}
	cfg, err := client.LoadTLS(filepath.Join(files, "client"))
	if err != nil {
		t.Fatal(err)
	}

	conn, err := grpc.NewClient(c.Broker(1).GRPCAddr(), grpc.WithTransportCredentials(credentials.NewTLS(cfg)))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	methods := 0
	protoregistry.GlobalFiles.RangeFilesByPackage(pb.File_flotilla_v1_common_proto.Package(),
		func(file protoreflect.FileDescriptor) bool {
			for i := range file.Services().Len() {
				service := file.Services().Get(i)
				for j := range service.Methods().Len() {
					m := service.Methods().Get(j)
					name := fmt.Sprintf("/%s/%s", service.FullName(), m.Name())
					refused, answer := askGRPC(t, conn, name, m)
					if _, open := openToAll[name]; refused == open {
						t.Errorf("%s: refused: %t: %s", name, refused, answer)
					}
					methods++
				}
			}
			return true
		})
	versions := askTLS(t, c, cfg, kmsg.NewPtrApiVersionsRequest()).(*kmsg.ApiVersionsResponse)
	for _, k := range versions.ApiKeys {
		req := kmsg.RequestForKey(k.ApiKey)
		req.SetVersion(k.MaxVersion)
		if byName, ok := map[int16]int16{0: 12, 1: 12, 8: 9, 9: 9, 28: 5}[k.ApiKey]; ok { // later versions have IDs of topics
			req.SetVersion(byName)
		}
		fillRequest(reflect.ValueOf(req).Elem(), "")
		req.SetVersion(req.GetVersion())
		name := kmsg.NameForKey(k.ApiKey)
		resp := askTLS(t, c, cfg, req)
		if _, open := openToAll[name]; hasRefusal(reflect.ValueOf(resp)) == open {
			t.Errorf("%s: %+v", name, resp)
		}
	}
	if methods < 25 || len(versions.ApiKeys) < 35 {
		t.Errorf("only %d methods and %d APIs were tried", methods, len(versions.ApiKeys))
	}
}

// askGRPC makes one call, and sends one message where the call is a stream. It says whether the answer is that the
// caller may not.
func askGRPC(
	t *testing.T, conn *grpc.ClientConn, name string, m protoreflect.MethodDescriptor,
) (refused bool, answer string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), brokertest.Patience)
	defer cancel()
	in, out := dynamicpb.NewMessage(m.Input()), dynamicpb.NewMessage(m.Output())
	fillMessage(in, 4)
	s, err := conn.NewStream(ctx,
		&grpc.StreamDesc{ClientStreams: m.IsStreamingClient(), ServerStreams: m.IsStreamingServer()}, name)
	if err == nil {
		_ = s.SendMsg(in) // an error shows in what is received
		if !m.IsStreamingClient() {
			_ = s.CloseSend()
		}
		err = s.RecvMsg(out)
	}
	if err != nil {
		return status.Code(err) == codes.PermissionDenied, err.Error()
	}
	text := fmt.Sprint(out)
	return strings.Contains(text, "_NOT_AUTHORIZED"), text
}

// fillMessage names the topic secret, and everything else so, too.
func fillMessage(m protoreflect.Message, depth int) {
	for i := range m.Descriptor().Fields().Len() {
		f := m.Descriptor().Fields().Get(i)
		switch {
		case f.IsMap() || depth == 0:
		case f.IsList() && f.Message() != nil:
			fillMessage(m.Mutable(f).List().AppendMutable().Message(), depth-1)
		case f.IsList() && f.Kind() == protoreflect.StringKind:
			m.Mutable(f).List().Append(protoreflect.ValueOfString("secret"))
		case f.IsList():
		case f.Message() != nil:
			fillMessage(m.Mutable(f).Message(), depth-1)
		case f.Kind() == protoreflect.StringKind:
			m.Set(f, protoreflect.ValueOfString("secret"))
		case f.Kind() == protoreflect.BoolKind:
			m.Set(f, protoreflect.ValueOfBool(true))
		case f.Kind() == protoreflect.Int32Kind:
			m.Set(f, protoreflect.ValueOfInt32(1))
		case f.Kind() == protoreflect.Int64Kind:
			m.Set(f, protoreflect.ValueOfInt64(1))
		}
	}
}

// askTLS makes one request of Kafka's protocol on a connection of its own.
func askTLS(t *testing.T, c *brokertest.Cluster, cfg *tls.Config, req kmsg.Request) kmsg.Response {
	t.Helper()
	conn, err := tls.Dial("tcp", c.Broker(1).KafkaAddr(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	resp, err := brokertest.TryKafkaOn(conn, req)
	if err != nil {
		t.Fatalf("%s version %d: %v", kmsg.NameForKey(req.Key()), req.GetVersion(), err)
	}
	return resp
}

// fillRequest names the topic secret, and everything else so, too. Lists have one element.
func fillRequest(v reflect.Value, name string) {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			// With these the request is about something else, or contradicts itself.
			without := []string{"Version", "UnknownTags", "Cursor", "Deletions", "ReplicaAssignment", "ProducerEpoch",
				"AcknowledgementBatches", "SourceTopicRegex"}
			f := v.Type().Field(i)
			optional := strings.HasPrefix(f.Name, "Transaction") && f.Type.Kind() == reflect.Pointer
			if f.IsExported() && !optional && !slices.Contains(without, f.Name) {
				fillRequest(v.Field(i), f.Name)
			}
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillRequest(v.Elem(), name)
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes(kafkafuzz.Batch(rand.New(rand.NewPCG(1, 1))))
			return
		}
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fillRequest(v.Index(0), name)
	case reflect.String:
		v.SetString("secret")
		if name == "EntityType" || name == "Type" { // of a quota
			v.SetString("user")
		}
	case reflect.Int32:
		if name == "NumPartitions" {
			v.SetInt(1)
		}
	case reflect.Int16:
		v.SetInt(1) // acks, replication factors
	case reflect.Int8:
		if name == "ResourceType" || name == "Mechanism" {
			v.SetInt(2) // topics, SCRAM-SHA-512
		}
	}
}

// hasRefusal looks for an error code that says that the caller may not.
func hasRefusal(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return !v.IsNil() && hasRefusal(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			if hasRefusal(v.Index(i)) {
				return true
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).Name == "ErrorCode" && slices.Contains([]int64{29, 30, 31, 53}, v.Field(i).Int()) ||
				hasRefusal(v.Field(i)) {
				return true
			}
		}
	}
	return false
}

// A session that has ended takes no more requests. Clients that log in again in time notice nothing (KIP-368).
func TestSessionsEnd(t *testing.T) {
	t.Parallel()
	files := newAuthority(t)
	ada := api.Principal{Type: api.UserPrincipal, Name: "ada"}
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.TLSDir, cfg.SessionLifetime = filepath.Join(files, "1"), time.Second
		cfg.SuperUsers = append([]api.Principal{ada}, brokers...)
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
	k, err := kgo.NewClient(kgo.SeedBrokers(c.Broker(1).KafkaAddr()), kgo.DialTLSConfig(cfg),
		kgo.SASL(scram.Auth{User: "ada", Pass: "correct"}.AsSha512Mechanism()))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()

	var conn *tls.Conn
	c.Eventually("a session has begun", func() error { // and has not ended before it was used
		var r *kmsg.SASLAuthenticateResponse
		if conn, r = saslLogin(t, c, cfg, "PLAIN", "\x00ada\x00correct"); r.ErrorCode != 0 ||
			r.SessionLifetimeMillis != 1000 {
			t.Fatalf("login: %+v", r)
		}
		return second(brokertest.TryKafkaOn(conn, kmsg.NewPtrMetadataRequest()))
	})
	c.Eventually("the session ends", func() error {
		if err := k.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatalf("a client that logs in again by itself: %v", err)
		}
		if _, err := brokertest.TryKafkaOn(conn, kmsg.NewPtrMetadataRequest()); err != nil {
			return nil
		}
		return errors.New("requests are answered")
	})
}

// TestCertificatesEnd: whoever is connected by a certificate is served until it ends, and no longer.
func TestCertificatesEnd(t *testing.T) {
	t.Parallel()
	files := newAuthority(t)
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.TLSDir = filepath.Join(files, "1")
		withSQS(cfg)
		withPubSub(cfg)
		withMetrics(cfg)
	}})
	ca, _, err := secure.OpenAuthority(files)
	if err != nil {
		t.Fatal(err)
	}
	b := c.Broker(1)
	fronts := map[string]string{"gRPC": b.GRPCAddr(), "SQS": b.SQSAddr(), "Pub/Sub": b.PubSubAddr(),
		"console": b.MetricsAddr()}
	var browser http.Client
	ask := func(addr string) error { // any answer will do
		resp, err := browser.PostForm("https://"+addr, url.Values{"Action": {"ListQueues"}})
		if err == nil {
			_, _ = io.Copy(io.Discard, resp.Body)
			err = resp.Body.Close()
		}
		return err
	}
	for lifetime := 2 * time.Second; ; lifetime *= 2 { // until it is long enough for this machine
		dir := t.TempDir()
		if err := ca.IssueClient(dir, "alice", lifetime); err != nil {
			t.Fatal(err)
		}
		cfg, err := client.LoadTLS(dir)
		if err != nil {
			t.Fatal(err)
		}
		transport := &http.Transport{TLSClientConfig: cfg, ForceAttemptHTTP2: true}
		defer transport.CloseIdleConnections()
		browser.Transport = transport
		var errs []error
		for _, addr := range fronts {
			errs = append(errs, ask(addr))
		}
		if err = errors.Join(errs...); err == nil {
			break
		}
		if lifetime > time.Minute {
			t.Fatal(err)
		}
	}
	for name, addr := range fronts {
		c.Eventually(name+": the connection ends with the certificate", func() error {
			if ask(addr) == nil {
				return errors.New("requests are answered")
			}
			return nil
		})
	}
}

// credentialOf asks for a user with a password.
func credentialOf(t *testing.T, name, password string) api.AlterUserRequest {
	t.Helper()
	salt := []byte("salt")
	salted, err := pbkdf2.Key(sha512.New, password, salt, 4096, sha512.Size)
	if err != nil {
		t.Fatal(err)
	}
	return api.AlterUserRequest{Name: name,
		Set: []api.NewCredential{{Mechanism: api.ScramSHA512, Iterations: 4096, Salt: salt, SaltedPassword: salted}}}
}

// TestAllBrokersKnowOfAPermission: they do when the change returns, wherever it was made. A broker that is away does
// not keep a change from being made. Nor does one that is slow, as on a busy machine: the log tells of each.
func TestAllBrokersKnowOfAPermission(t *testing.T) {
	t.Parallel()
	var log lines
	logger := hclog.New(&hclog.LoggerOptions{Level: hclog.Info, Output: &log})
	c := brokertest.Start(t, brokertest.Options{Brokers: 3, Tune: func(cfg *broker.Config) {
		cfg.Logger = logger
		cfg.Timing.FastGossip = false // it takes brokers for failed when the machine is busy, and nobody waits for those
	}})
	awaitGossip(c)
	slow := func() int { return strings.Count(log.String(), "may not have applied a metadata change") }
	allow := func(n int) {
		entry := api.ACL{Type: api.ResourceTopic, Name: fmt.Sprint("topic-", n), Pattern: api.PatternLiteral,
			Principal: "User:alice", Host: "*", Operation: api.OpRead, Permission: api.Allow}
		running := c.Running()
		if err := c.Broker(running[n%len(running)]).CreateACLs(t.Context(), []api.ACL{entry})[0]; err != nil {
			t.Fatal(err)
		}
	}
	const entries = 12
	for n := range entries {
		before := slow()
		allow(n)
		behind := slices.DeleteFunc(c.Running(),
			func(id api.BrokerID) bool { return inside(c.Broker(id)).KnownACLs() == n+1 })
		if len(behind) > slow()-before {
			t.Fatalf("brokers %v do not know of all %d entries", behind, n+1)
		}
	}
	if slow() >= entries {
		t.Fatalf("to be slow is no exception:\n%s", log.String())
	}
	c.Crash(3)
	allow(entries)
}
