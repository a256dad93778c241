package browsertest

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

var keep = flag.Duration("keep", 0, "keep the secured cluster and its traffic running for this long after the tasks")

const (
	// The operator uses the console, and the application causes the traffic. Neither is a super user.
	operatorUser, appUser = "ada", "app"
	// readOnlyBroker is the index of the broker whose console is read-only.
	readOnlyBroker = 2
)

// site is three brokers with TLS, logins, ACLs, an object store and the listeners of all protocols.
type site struct {
	*procs.Cluster
	t        *testing.T      // the running task
	whole    *testing.T      // the test that owns the cluster and its traffic
	ctx      context.Context // ends with whole, before its cleanup
	browser  context.Context
	root     *client.Client // of the super user
	admin    *client.Admin
	adminDir string // has the certificate of the super user
	trusted  *tls.Config
	appTLS   *tls.Config // presents the certificate of appUser
	password string      // of all users
	awsKey   string      // of appUser
	auditLog string      // of the first broker
	loops    sync.WaitGroup
}

// TestSecured does an operator's tasks in the console while clients of every protocol use the cluster. It checks the
// effect of each action with a client.
func TestSecured(t *testing.T) {
	s := startSite(t, chromium(t))
	s.startTraffic()
	p := s.logIn(0, operatorUser)
	for _, task := range []struct {
		name string
		do   func(*site, *tab)
	}{
		{"transaction", (*site).openTransaction}, {"holder", (*site).heldMessage},
		{"connections", (*site).connections}, {"producers", (*site).producers}, {"counts", (*site).counts},
		{"trace", (*site).trace}, {"route", (*site).route}, {"flow", (*site).flow}, {"charts", (*site).charts},
		{"mqtt", (*site).mqttPages}, {"pulsar", (*site).pulsarPages}, {"kinesis", (*site).kinesisPages},
		{"access", (*site).access}, {"quota", (*site).quota}, {"schema", (*site).schema}, {"tenant", (*site).tenant},
		{"backup", (*site).backup}, {"mirror", (*site).mirror}, {"messages", (*site).testMessages},
		{"disconnect", (*site).disconnect}, {"redrive", (*site).redrive},
		{"keyboard", (*site).keyboard}, {"refresh", (*site).refresh}, {"read-only", (*site).readOnly},
		{"plaintext", (*site).plaintext}, {"pages", (*site).everyPage},
	} {
		t.Run(task.name, func(t *testing.T) {
			s.t, p.t = t, t
			p.visit("/")
			task.do(s, p)
			if list := p.heard(); len(list) > 0 {
				t.Errorf("the browser's console has: %s", strings.Join(list, "\n"))
			}
		})
		s.t, p.t = t, t
	}
	if *keep > 0 {
		p.visit("/static/icon.svg")
		t.Logf("%s, user %s, password %s; flotilla --brokers %s --tls-dir %s", p.url, operatorUser, s.password,
			s.Addrs()[0], s.adminDir)
		<-time.After(*keep)
	}
}

func startSite(t *testing.T, browser context.Context) *site {
	s := &site{t: t, whole: t, ctx: t.Context(), browser: browser, password: rand.Text()}
	dir, objects := t.TempDir(), t.TempDir()
	issue := func(kind, name string, hosts ...string) string {
		issued, err := procs.IssueCertificate(binary(), dir, kind, name, hosts...)
		s.must(err)
		return issued
	}
	var flags [3][]string
	for i := range flags {
		flags[i] = []string{"--tls-dir", issue("broker", fmt.Sprint(i+1), "127.0.0.1"), "--console=full"}
	}
	s.adminDir, s.auditLog = issue("client", "admin"), dir+"/audit.log"
	flags[0] = append(flags[0], "--audit-log", s.auditLog, "--plaintext-listeners=console")
	flags[readOnlyBroker][2] = "--console=read-only"

	var err error
	s.appTLS, err = client.LoadTLS(issue("client", appUser))
	s.must(err)
	s.trusted = &tls.Config{RootCAs: s.appTLS.RootCAs, ServerName: "127.0.0.1"}
	s.Cluster, err = procs.NewCluster(procs.Config{
		Binary: binary(), Brokers: len(flags), Kafka: true, Metrics: true,
		Listeners: []string{"http", "sqs", "pubsub", "kinesis", "amqp", "stomp", "mqtt", "pulsar"},
		Extra:     []string{"--offsets-partitions=1", "--auto-create-topics=false", "--object-store=file://" + objects},
		Wrap:      func(i int, argv []string) []string { return append(argv, flags[i]...) },
	})
	s.must(err)
	t.Cleanup(func() { s.must(s.Close()) })
	ctx, cancel := context.WithTimeout(s.ctx, 2*patience)
	defer cancel()
	s.must(s.StartAll(ctx))
	s.root = s.dial(client.WithTLSDir(s.adminDir))
	s.admin = s.root.Admin()
	s.createUser(operatorUser)
	s.awsKey = s.createUser(appUser)
	return s
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) ok(_ any, err error) {
	s.t.Helper()
	s.must(err)
}

// await repeats a step until it succeeds.
func (s *site) await(what string, step func(context.Context) error) {
	s.t.Helper()
	eventually(s.t, what, func() error {
		ctx, cancel := context.WithTimeout(s.ctx, patience)
		defer cancel()
		return step(ctx)
	})
}

// expect returns an error that shows what was found, unless the call has succeeded and found what was wanted.
func expect(wanted bool, found any, err error) error {
	if err == nil && !wanted {
		return fmt.Errorf("found %+v", found)
	}
	return err
}

// createUser gives a user all permissions, and returns its AWS secret key when every broker accepts its password.
func (s *site) createUser(name string) (awsKey string) {
	var acls []client.ACL
	for resource, all := range map[string]string{"topic": "*", "group": "*", "transactional-id": "*", "subject": "*",
		"mqtt-topic": "#", "cluster": "kafka-cluster"} {
		acls = append(acls, client.ACL{Resource: resource, Name: all, Principal: "User:" + name, Host: "*", Operation: "all"})
	}
	s.await("creating user "+name, func(ctx context.Context) (err error) {
		if err := s.admin.CreateACLs(ctx, acls...); err != nil {
			return err
		}
		awsKey, err = s.admin.SetPasswordAndKey(ctx, name, s.password)
		return err
	})
	s.awaitLogin(name)
	return awsKey
}

func (s *site) awaitLogin(user string) {
	s.t.Helper()
	for _, addr := range s.KafkaAddrs() {
		s.await("the login of "+user, s.kafka(user, kgo.SeedBrokers(addr)).Ping)
	}
}

// dial returns a Go client, which is closed with the running test.
func (s *site) dial(opts ...client.Option) *client.Client {
	c, err := client.New(s.Addrs(), opts...)
	s.must(err)
	s.t.Cleanup(func() { _ = c.Close() })
	return c
}

// kafka returns a Kafka client, which is closed with the running test.
func (s *site) kafka(user string, opts ...kgo.Opt) *kgo.Client {
	k, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(s.KafkaAddrs()...), kgo.DialTLSConfig(s.trusted.Clone()),
		kgo.SASL(scram.Auth{User: user, Pass: s.password}.AsSha256Mechanism()),
		kgo.MetadataMinAge(100 * time.Millisecond)}, opts...)...)
	s.must(err)
	s.t.Cleanup(k.Close)
	return k
}

// awaitRecord reads a topic from its start with a Kafka client, until it finds a value.
func (s *site) awaitRecord(topic, value string) (found *kgo.Record) {
	s.t.Helper()
	k := s.kafka(appUser, kgo.ConsumeTopics(topic))
	s.await(fmt.Sprintf("a Kafka client reads %q in %s", value, topic), func(ctx context.Context) error {
		fetches := k.PollFetches(ctx)
		for _, r := range fetches.Records() {
			if string(r.Value) == value {
				found = r
				return nil
			}
		}
		return errors.Join(errors.New("no such record"), fetches.Err())
	})
	return found
}

// addr returns a listener of a broker other than the one whose console the operator uses.
func (s *site) addr(listener string) string { return s.ListenerAddrs(listener)[1] }

// logIn opens the console of a broker in a new tab.
func (s *site) logIn(broker int, user string) *tab {
	s.t.Helper()
	p := openURL(s.t, s.browser, "https://"+s.MetricsAddr(broker))
	p.front()
	p.do("changing the window", chromedp.EmulateViewport(1280, 600))
	p.fill("User", user)
	p.fill("Password", s.password)
	p.snapshot("login")
	p.follow("Log in")
	p.sees("Log out")
	return p
}

// audited waits for a change that the operator has made in the console of the first broker.
func (s *site) audited(action string) {
	s.t.Helper()
	s.await("the audit event "+action, func(context.Context) error {
		log, err := os.ReadFile(s.auditLog)
		if strings.Contains(string(log), s.password) {
			s.t.Fatal("the audit log has a password")
		}
		for line := range strings.Lines(string(log)) {
			if missing(line, `"`+action+`"`, `"User:`+operatorUser+`"`, `"CONSOLE"`) == nil {
				return nil
			}
		}
		return expect(false, "no such event", err)
	})
}
