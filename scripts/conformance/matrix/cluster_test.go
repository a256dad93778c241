package matrix

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

// replicas is the number of brokers that a cluster begins with. One more can join.
const replicas = 3

var listeners = []string{"http", "sqs", "pubsub", "kinesis", "amqp", "rabbitmq-http", "stomp", "openwire", "mqtt",
	"pulsar", "pulsar-http", "registry", "iceberg"}

// site has what the clusters of one operation share: a certificate authority and an object store.
type site struct {
	t                  *testing.T
	certDir, objectDir string
	brokerDirs         []string
	adminDir           string
	metrics            bool // brokers serve their metrics and the console
}

func newSite(t *testing.T) *site {
	s := &site{t: t, certDir: t.TempDir(), objectDir: t.TempDir()}
	for i := range replicas + 1 {
		s.brokerDirs = append(s.brokerDirs, s.issue("broker", fmt.Sprint(i+1), "127.0.0.1"))
	}
	s.adminDir = s.issue("client", "admin")
	return s
}

func (s *site) issue(kind, name string, hosts ...string) string {
	dir, err := procs.IssueCertificate(*brokerBinary, s.certDir, kind, name, hosts...)
	must(s.t, err)
	return dir
}

// cluster is a secured cluster that serves every protocol. The ID of broker i is i+1.
type cluster struct {
	*procs.Cluster
	*site
	admin *client.Admin // of the super user
	aside int           // the ID of a broker that is set aside and so takes no clients, or 0
}

// start runs a cluster until the test ends.
func (s *site) start(program string, flags ...string) *cluster {
	t := s.t
	brokers, err := procs.NewCluster(procs.Config{
		Binary: program, Brokers: replicas + 1, Expect: replicas, Kafka: true, Metrics: s.metrics, Listeners: listeners,
		Extra: append(flags, "--offsets-partitions=1", "--auto-create-topics=false", "--shutdown-timeout=1m",
			"--object-store=file://"+s.objectDir),
		Wrap: func(i int, argv []string) []string {
			return append(withoutNewerFlags(argv), "--tls-dir", s.brokerDirs[i])
		},
	})
	must(t, err)
	c := &cluster{Cluster: brokers, site: s}
	t.Cleanup(c.close)
	c.startBrokers(0, 1, 2)
	root, err := client.New(c.Addrs()[:replicas], client.WithTLSDir(s.adminDir))
	must(t, err)
	t.Cleanup(func() { _ = root.Close() })
	c.admin = root.Admin()
	return c
}

// close fails the test if a broker has panicked.
func (c *cluster) close() {
	for i := range replicas + 1 {
		log, _ := os.ReadFile(c.LogFile(i)) // The last broker may not have run.
		if at := strings.Index(string(log), "panic"); at >= 0 {
			c.t.Errorf("broker %d has panicked: %.4000s", i+1, log[at:])
		} else if c.t.Failed() && len(log) > 0 {
			c.t.Logf("the log of broker %d ends with:\n%s", i+1, c.LogTail(i))
		}
	}
	must(c.t, c.Close())
}

func (c *cluster) startBrokers(brokers ...int) {
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	must(c.t, c.StartSome(ctx, brokers))
}

// context is for the steps that belong to no state.
func (s *site) context() context.Context { return retries.step(s.t.Context(), s.t.Name()) }

// await is eventually for an administrative step, and ends the test if the step fails.
func (c *cluster) await(step func(context.Context) error) {
	c.t.Helper()
	must(c.t, eventually(c.context(), step))
}

// awaitMetadata returns when each running broker has applied all changes so far. A change itself waits only two seconds
// for a slow broker. A broker brings its metadata up to date before it says that a topic does not exist.
func (c *cluster) awaitMetadata() {
	c.t.Helper()
	certificate, err := client.LoadTLS(c.adminDir)
	must(c.t, err)
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: certificate, DisableKeepAlives: true}}
	for i, addr := range c.ListenerAddrs("http") {
		if c.Running(i) && i+1 != c.aside {
			api := restClient{client: web, base: "https://" + addr + "/v1"}
			c.await(func(ctx context.Context) error {
				return unless(client.CodeUnknownTopicOrPartition.String(), api.call(ctx, "GET /topics/absent", "", nil))
			})
		}
	}
}

func (c *cluster) awaitHealth() {
	c.t.Helper()
	c.await(func(ctx context.Context) error {
		status, err := c.admin.Status(ctx)
		if err == nil && len(status.Problems) > 0 {
			return notYet{fmt.Errorf("the cluster has problems, such as %s", status.Problems[0])}
		}
		return err
	})
}

// configure shortens the sessions and locks that a failed attempt can leave behind, and leaves the choice of leaders to
// the operations.
func (c *cluster) configure() {
	c.await(func(ctx context.Context) error {
		return c.admin.AlterBrokerSettings(ctx, -1, map[string]string{
			"group.consumer.session.timeout.ms":    "6000",
			"group.consumer.heartbeat.interval.ms": "1000",
			"group.share.record.lock.duration.ms":  "10000",
			"group.share.auto.offset.reset":        "earliest",
			"auto.leader.rebalance.enable":         "false",
		}, nil)
	})
}

// topics describes the topics, with or without the internal ones.
func (c *cluster) topics(internal bool) (topics []client.TopicDescription) {
	c.await(func(ctx context.Context) error {
		list, err := c.admin.ListTopics(ctx, internal)
		topics = make([]client.TopicDescription, len(list))
		for i := 0; i < len(list) && err == nil; i++ {
			topics[i], err = c.admin.DescribeTopic(ctx, list[i].Topic)
		}
		return err
	})
	return topics
}

// place moves every partition to the brokers with these IDs, and waits until the first of them leads it.
func (c *cluster) place(ids ...int32) {
	c.awaitMetadata()
	var targets []client.PartitionTarget
	for _, topic := range c.topics(true) {
		for _, p := range topic.Partitions {
			tp := client.TopicPartition{Topic: topic.Topic, Partition: p.Partition}
			targets = append(targets, client.PartitionTarget{TopicPartition: tp, Replicas: ids})
		}
	}
	c.await(func(ctx context.Context) error {
		errs, err := c.admin.Reassign(ctx, targets)
		return errors.Join(append(errs, err)...)
	})
	c.await(func(ctx context.Context) error {
		if _, err := c.admin.ElectLeaders(ctx); err != nil {
			return err
		}
		for _, topic := range c.topics(true) {
			for _, p := range topic.Partitions {
				if p.Leader != ids[0] || !slices.Equal(p.Replicas, ids) {
					return notYet{fmt.Errorf("a partition of %s has not moved: %+v", topic.Topic, p)}
				}
			}
		}
		return nil
	})
}

// login has one user's credentials for every protocol.
type login struct {
	user, password string
	secretKey      string      // for the AWS SDKs
	certificate    *tls.Config // for Pub/Sub, which takes no password
}

// newLogin makes up a password, and issues a certificate with a common name.
func (s *site) newLogin(user, commonName string) login {
	certificate, err := client.LoadTLS(s.issue("client", commonName))
	must(s.t, err)
	return login{user: user, password: rand.Text(), certificate: certificate}
}

// addUser creates a user with all the permissions that the probes need. The user is no super user.
func (c *cluster) addUser(l login) login {
	c.await(func(ctx context.Context) (err error) {
		l.secretKey, err = c.admin.SetPasswordAndKey(ctx, l.user, l.password)
		return err
	})
	c.grant(l.user)
	return l
}

func (c *cluster) grant(user string) {
	var acls []client.ACL
	for resource, name := range map[string]string{"topic": "*", "group": "*", "transactional-id": "*", "subject": "*",
		"mqtt-topic": "#", "cluster": "kafka-cluster"} {
		acls = append(acls,
			client.ACL{Resource: resource, Name: name, Principal: "User:" + user, Host: "*", Operation: "all"})
	}
	c.await(func(ctx context.Context) error { return c.admin.CreateACLs(ctx, acls...) })
	c.awaitMetadata()
}
