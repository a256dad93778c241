package pulsarhttp_test

import (
	"cmp"
	"crypto/tls"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// caller sends each request of a script to the next broker.
type caller struct {
	*testing.T
	cluster *brokertest.Cluster
	tls     *tls.Config
	token   string // may be empty
}

func start(t *testing.T, brokers int, tlsDir string) caller {
	c := caller{T: t}
	c.cluster = brokertest.Start(t, brokertest.Options{Brokers: brokers, Tune: func(cfg *broker.Config) {
		c.must(cmp.Or(cfg.SetOption("pulsar-addr", "127.0.0.1:0"), cfg.SetOption("pulsar-http-addr", "127.0.0.1:0")))
		if tlsDir != "" {
			cfg.TLSDir, cfg.SuperUsers = tlsDir, []api.Principal{{Type: api.UserPrincipal, Name: "broker-1"}}
		}
	}})
	c.cluster.Eventually("the feature level", func() error {
		if c.cluster.Broker(1).Metadata(nil).Level < feature.PulsarPolicies {
			return os.ErrNotExist
		}
		return nil
	})
	return c
}

func (c caller) must(err error) {
	if c.Helper(); err != nil {
		c.Fatal(err)
	}
}

// run takes lines of the form METHOD PATH [BODY] -> STATUS [TEXT IN THE RESPONSE]...
func (c caller) run(script string) {
	c.Helper()
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: c.tls}}
	defer web.CloseIdleConnections()
	running, scheme := c.cluster.Running(), "http://"
	if c.tls != nil {
		scheme = "https://"
	}
	for i, line := range strings.Split(strings.TrimSpace(script), "\n") {
		call, outcome, _ := strings.Cut(strings.TrimSpace(line), " -> ")
		words, want := append(strings.SplitN(call, " ", 3), ""), strings.Fields(outcome)
		if words[1][0] != '/' {
			words[1] = "/admin/v2/" + words[1]
		}
		addr := c.cluster.Broker(running[i%len(running)]).Addr("pulsar-http")
		req, _ := http.NewRequestWithContext(c.Context(), words[0], scheme+addr+words[1], strings.NewReader(words[2]))
		if c.token != "" {
			req.Header.Set("Authorization", "Bearer "+c.token)
		}
		resp, err := web.Do(req)
		if err != nil {
			c.Error(err)
			return
		}
		body, _ := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		lacks := func(text string) bool { return !strings.Contains(string(body), text) }
		if resp.Status[:3] != want[0] || slices.ContainsFunc(want[1:], lacks) {
			c.Errorf("%s\ngot %s %s", line, resp.Status, body)
		}
	}
}

// common runs the calls that Pulsar answers in the same way.
func (c caller) common() {
	script, err := os.ReadFile("testdata/calls.txt")
	c.must(err)
	c.run(string(script))
}

func (c caller) retention(topic, ms string) {
	settings, err := c.cluster.Broker(1).TopicSettings(c.Context(), topic)
	c.must(err)
	if !slices.ContainsFunc(settings, func(s api.TopicSetting) bool { return s.Key == "retention.ms" && s.Value == ms }) {
		c.Errorf("%s lacks retention.ms=%s", topic, ms)
	}
}

func TestCluster(t *testing.T) {
	c := start(t, 3, "")
	c.common()
	c.run(`
		GET /admin/v3/functions/public/default -> 405 Functions
		GET /admin/v3/transactions/coordinatorStats -> 405 transactions/coordinatorStats
		POST namespaces/public/default/maxConsumersPerTopic 5 -> 405 maxConsumersPerTopic
		PUT namespaces/public/n {"max_consumers_per_topic":5} -> 412 max_consumers_per_topic
		PUT namespaces/public/n {"replication_clusters":["a","b"]} -> 412 geo-replication
		PUT namespaces/public/cli {"replication_clusters":["standalone"],"clusterThatCanDeleteNamespace":"standalone"} -> 204
		PUT namespaces/public/n {"offload_threshold":-1,"schema_compatibility_strategy":"UNDEFINED"} -> 204
		PUT persistent/public/n/own -> 204
		PUT persistent/public/n/inherited -> 204
		POST persistent/public/n/own/retention {"retentionTimeInMinutes":1,"retentionSizeInMB":-1} -> 204
		POST namespaces/public/n/retention {"retentionTimeInMinutes":2,"retentionSizeInMB":-1} -> 204`)
	c.retention("pulsar.public.n.own", "60000")
	c.retention("pulsar.public.n.inherited", "120000")

	_, err := c.cluster.Broker(1).CreateTopic(t.Context(),
		api.CreateTopicRequest{Name: "kafka", Partitions: 1, Settings: map[string]string{"retention.ms": "-1"}})
	c.must(err)
	c.run(`POST persistent/public/default/kafka/deduplicationEnabled true -> 204`)
	c.run(`POST namespaces/public/default/retention {"retentionTimeInMinutes":60,"retentionSizeInMB":-1} -> 204`)
	c.retention("kafka", "-1")

	var racing sync.WaitGroup
	for range 8 {
		racing.Go(func() {
			c.run(`GET persistent/public/default/t/partitions?checkAllowAutoCreation=true -> 200
				POST schemas/public/default/t/schema {"type":"STRING"} -> 200 "version":0`)
		})
	}
	racing.Wait()

	// A cleaned path would name the topic.
	c.run(`DELETE persistent/public/default/t/subscription/.. -> 404
		DELETE persistent/public/default//t -> 405`)
	c.run(`PUT persistent/public/default/t/subscription/s -> 204`)
	records := record.NewBuilder(record.BuilderOptions{ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1})
	for _, value := range []string{"first", "second", "third"} {
		c.must(records.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(value)}))
	}
	batch, err := records.Build()
	c.must(err)
	_, err = c.cluster.Broker(1).AppendAnywhere(t.Context(), api.AppendRequest{
		TopicPartition: api.TopicPartition{Topic: "t"}, Batch: batch})
	c.must(err)
	c.run(`POST persistent/public/default/t/subscription/s/skip/1 -> 204`)
	topic := c.cluster.Broker(1).Metadata([]string{"t"}).Topics[0]
	ledger := strconv.FormatInt(topic.Incarnation+1, 10)
	c.cluster.Crash(topic.Partitions[0].Leader)
	c.run(`
		GET persistent/public/default/t/stats -> 200 "msgBacklog":2 "msgInCounter":3
		GET persistent/public/default/t/subscription/s/position/2 -> 200 third
		GET persistent/public/default/t/subscription/s/position/3 -> 404
		GET persistent/public/default/t/ledger/` + ledger + `/entry/1 -> 200 second
		GET persistent/public/default/t/ledger/1/entry/1 -> 404
		POST persistent/public/default/t/subscription/s/resetcursor {"ledgerId":1,"entryId":2} -> 204
		GET persistent/public/default/t/stats -> 200 "msgBacklog":3
		POST persistent/public/default/t/subscription/s/resetcursor {"ledgerId":` + ledger + `,"entryId":2} -> 204
		GET persistent/public/default/t/stats -> 200 "msgBacklog":1
		POST persistent/public/default/t/subscription/s/resetcursor -> 400
		POST persistent/public/default/t/subscription/s/resetcursor/0 -> 204
		POST persistent/public/default/t/subscription/s/expireMessages/3600 -> 204
		GET persistent/public/default/t/stats -> 200 "msgBacklog":3`)
}

func TestTenantsAndACLs(t *testing.T) {
	dir, setup := t.TempDir(), caller{T: t}
	ca, _, err := secure.OpenAuthority(dir)
	setup.must(err)
	dir = filepath.Join(dir, "1")
	setup.must(ca.IssueBroker(dir, "1", nil, time.Hour))
	root := start(t, 1, dir)
	root.tls, err = client.LoadTLS(dir)
	root.must(err)
	root.common()
	root.run(`PUT tenants/acme {"adminRoles":["ada"]} -> 204
		PUT tenants/globex -> 204
		PUT namespaces/acme/n {"auth_policies":{"namespace_auth":{"bob":["produce"]}}} -> 412
		PUT persistent/public/default/open -> 204
		PUT persistent/public/default/secret -> 204`)
	b := root.cluster.Broker(1)
	state := inspect.Of(b).Route.Metadata.State
	acme := string(state().Tenants["acme"].Key)
	as := func(user string) caller {
		c, dir := root, filepath.Join(t.TempDir(), "user")
		c.must(ca.IssueClient(dir, user, time.Hour))
		c.tls, err = client.LoadTLS(dir)
		c.must(err)
		return c
	}
	caller{T: t, cluster: root.cluster, tls: &tls.Config{RootCAs: root.tls.RootCAs}}.run(`GET clusters -> 401`)
	as("ada@" + acme).run(`
		GET persistent/public/default -> 200 []
		PUT namespaces/acme/n -> 204
		PUT persistent/acme/n/t/subscription/s -> 204
		POST schemas/acme/n/t/schema {"type":"STRING"} -> 200
		GET persistent/public/n -> 200 ["persistent://public/n/t"]
		GET tenants -> 403
		POST tenants/acme -> 403
		PUT namespaces/globex/n -> 403
		GET namespaces/none -> 403`)
	as("bob@" + acme).run(`
		GET persistent/acme/n -> 200 []
		PUT namespaces/acme/m -> 403
		POST namespaces/acme/n/deduplication true -> 403
		GET persistent/acme/n/t/stats -> 403`)
	root.run(`GET schemas/acme/n/t/schema -> 200 STRING
		GET persistent/acme/n/t/subscriptions -> 200 ["s"]
		GET namespaces/public -> 200 ["public/default"]`)

	native, err := client.New([]string{b.GRPCAddr()}, client.WithTLSDir(dir))
	root.must(err)
	defer native.Close()
	root.must(native.Admin().CreateACLs(t.Context(),
		client.ACL{Resource: "topic", Name: "open", Principal: "User:ada", Host: "*", Operation: "describe"}))
	as("ada").run(`
		GET persistent/public/default -> 200 ["persistent://public/default/open"]
		GET persistent/public/default/open/stats -> 200
		GET persistent/public/default/none/stats -> 403
		GET persistent/public/default/open/retention -> 403
		GET schemas/public/default/open/schema -> 403
		POST persistent/public/default/open/deduplicationEnabled true -> 403
		PUT persistent/public/default/open/subscription/s -> 403
		DELETE persistent/public/default/open -> 403
		PUT namespaces/public/n -> 403
		GET namespaces/acme -> 403
		GET namespaces/none -> 403`)
	allow := func(operation string) {
		root.must(native.Admin().CreateACLs(t.Context(),
			client.ACL{Resource: "topic", Name: "open", Principal: "User:ada", Host: "*", Operation: operation}))
	}
	allow("read")
	as("ada").run(`
		POST persistent/public/default/open/messageTTL?messageTTL=1 -> 403
		PUT non-persistent/public/default/open -> 403
		PUT persistent/public/default/open/compaction -> 403`)
	allow("alter")
	as("ada").run(`
		PUT persistent/public/default/open/compaction -> 204
		DELETE persistent/public/default/open/truncate -> 403`)
	allow("delete")
	as("ada").run(`DELETE persistent/public/default/open/truncate -> 204`)

	root.must(native.Admin().DeleteTenant(t.Context(), "acme", true))
	for _, o := range state().Catalog.All() {
		if strings.Contains(o.Name+o.Owner.Name, acme) {
			t.Errorf("%s %q outlives its tenant", o.Kind, o.Name)
		}
	}
}
