package e2e

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/smithy-go/eventstream"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/awsjson"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

const arn = "arn:aws:kinesis:us-east-1:000000000000:stream/"

func withKinesis(cfg *broker.Config) {
	const anyPort = "127.0.0.1:0"
	if err := errors.Join(cfg.SetOption("kinesis-addr", anyPort), cfg.SetOption("registry-addr", anyPort)); err != nil {
		panic(err)
	}
}

// caller sends each request to the next broker, over HTTP/2.
type caller struct {
	*testing.T
	web  *http.Client
	urls []string
	turn atomic.Int32
	keys aws.Credentials
}

func newCaller(t *testing.T, config *tls.Config, urls ...string) *caller {
	transport := &http.Transport{TLSClientConfig: config.Clone(), Protocols: new(http.Protocols)}
	transport.Protocols.SetHTTP2(true)
	transport.Protocols.SetUnencryptedHTTP2(true)
	t.Cleanup(transport.CloseIdleConnections)
	return &caller{T: t, web: &http.Client{Transport: transport, Timeout: 2 * time.Minute}, urls: urls}
}

func (c *caller) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *caller) open(op, members string) io.ReadCloser {
	kinesis := awsjson.Client{Service: awsjson.Kinesis, URL: c.urls[int(c.turn.Add(1))%len(c.urls)], HTTP: c.web}
	if c.keys.HasKeys() {
		kinesis.Sign = func(req *http.Request, body []byte) error {
			hash := fmt.Sprintf("%x", sha256.Sum256(body))
			return v4.NewSigner().SignHTTP(c.Context(), c.keys, req, hash, "kinesis", "us-east-1", time.Now())
		}
	}
	resp, err := kinesis.Do(c.Context(), op, "{"+members+"}")
	c.must(err)
	return resp.Body
}

// answer has the members of all responses that tests look into.
type answer struct {
	Error                                       string `json:"__type"`
	ShardIterator, NextShardIterator, NextToken string
	SequenceNumber, ContinuationSequenceNumber  string
	MillisBehindLatest                          int
	Consumer                                    struct{ ConsumerARN string }
	Shards, ChildShards                         []struct {
		SequenceNumberRange struct{ StartingSequenceNumber string }
	}
	Records []struct{ PartitionKey, SequenceNumber string }
}

func (a answer) keys() (all string) {
	for _, r := range a.Records {
		all += r.PartitionKey
	}
	return all
}

// want requires a response that contains all parts. It may be an error only if a part is the error's name.
func (c *caller) want(op, members string, parts ...string) (a answer) {
	c.Helper()
	body := c.open(op, members)
	defer body.Close()
	text, err := io.ReadAll(body)
	if c.must(err); len(text) > 0 {
		c.must(json.Unmarshal(text, &a))
	}
	if a.Error != "" && !slices.Contains(parts, strings.TrimSuffix(a.Error, "Exception")) ||
		slices.ContainsFunc(parts, func(part string) bool { return !bytes.Contains(text, []byte(part)) }) {
		c.Fatalf("%s %.200s: %.900s, want %q", op, members, text, parts)
	}
	return a
}

// create returns the member that names a new stream.
func (c *caller) create(name string, shards int) string {
	c.want("CreateStream", fmt.Sprintf(`"StreamName":%q,"ShardCount":%d`, name, shards))
	return `"StreamARN":"` + arn + name + `"`
}

func (c *caller) put(stream, key string, parts ...string) string {
	c.Helper()
	return c.want("PutRecord", stream+`,"Data":"aGk=","PartitionKey":"`+key+`"`, parts...).SequenceNumber
}

const firstShard = `,"ShardId":"shardId-000000000000"`

func (c *caller) iterator(stream, position string, parts ...string) string {
	c.Helper()
	a := c.want("GetShardIterator", stream+firstShard+`,"ShardIteratorType":`+position, parts...)
	return `"ShardIterator":"` + a.ShardIterator + `"`
}

// register returns a request to subscribe a new consumer.
func (c *caller) register(stream, name string) string {
	a := c.want("RegisterStreamConsumer", stream+`,"ConsumerName":"`+name+`"`)
	return `"ConsumerARN":"` + a.Consumer.ConsumerARN + `"` + firstShard + `,"StartingPosition":{"Type":"LATEST"}`
}

func (c *caller) event(events io.Reader, name string) (a answer) {
	c.Helper()
	m, err := eventstream.NewDecoder().Decode(events, nil)
	if c.must(err); fmt.Sprint(m.Headers.Get(":event-type")) != name {
		c.Fatalf("got %v %s, want %s", m.Headers, m.Payload, name)
	}
	c.must(json.Unmarshal(m.Payload, &a))
	return a
}

func TestCluster(t *testing.T) {
	t.Parallel()
	cluster := brokertest.Start(t, brokertest.Options{Tune: withKinesis})
	var urls []string
	for id := range api.BrokerID(3) {
		urls = append(urls, "http://"+cluster.Broker(id+1).Addr("kinesis"))
	}
	for name, test := range map[string]func(*caller){
		"iterators": iterators, "fan-out": fanOut, "settings": settings, "refusals": refusals,
		"partial failure": func(c *caller) { partialFailure(c, cluster.Broker(1)) },
		"kafka":           func(c *caller) { withKafka(c, cluster.Broker(1).Addr("kafka")) },
	} {
		t.Run(name, func(t *testing.T) { test(newCaller(t, nil, urls...)) })
	}
}

func iterators(c *caller) {
	s := c.create("iterators", 1)
	start := c.want("ListShards", s).Shards[0].SequenceNumberRange.StartingSequenceNumber
	c.put(s, "a")
	b, latest := c.put(s, "b"), c.iterator(s, `"LATEST"`)
	c.put(s, "c")
	const at = `"AT_SEQUENCE_NUMBER","StartingSequenceNumber":"`
	const after = `"AFTER_SEQUENCE_NUMBER","StartingSequenceNumber":"`
	for position, want := range map[string]string{`"TRIM_HORIZON"`: "abc", `"AT_TIMESTAMP","Timestamp":1`: "abc",
		at + b + `"`: "bc", after + b + `"`: "c", at + start + `"`: "abc", after + start + `"`: "abc"} {
		if got := c.want("GetRecords", c.iterator(s, position), `"MillisBehindLatest":0`).keys(); got != want {
			c.Errorf("%s: %q, want %q", position, got, want)
		}
	}
	if got := c.want("GetRecords", latest).keys(); got != "c" {
		c.Errorf("LATEST: %q", got)
	}
	a := c.want("GetRecords", c.iterator(s, `"TRIM_HORIZON"`)+`,"Limit":2`)
	if a.keys() != "ab" || a.MillisBehindLatest <= 0 || a.Records[1].SequenceNumber != b {
		c.Errorf("with a limit: %+v", a)
	}
	c.want("DeleteStream", s)
	c.create("iterators", 1)
	c.put(s, "d")
	c.want("GetRecords", latest, "ResourceNotFound")
	c.iterator(s, at+b+`"`, "InvalidArgument")
}

func fanOut(c *caller) {
	s := c.create("fan-out", 1)
	consumer := c.register(s, "app")
	events := c.open("SubscribeToShard", consumer)
	defer events.Close()
	c.event(events, "initial-response")
	idle := c.event(events, "SubscribeToShardEvent")
	inParent := c.put(s, "a")
	c.want("SplitShard", s+`,"ShardToSplit":"shardId-000000000000","NewStartingHashKey":"100"`)
	last, keys := idle, ""
	for last.ContinuationSequenceNumber != "" {
		last = c.event(events, "SubscribeToShardEvent")
		keys += last.keys()
	}
	if inChild := c.put(s, "a"); keys != "a" || len(last.ChildShards) != 2 || inChild <= inParent {
		c.Errorf("read %q up to %+v; %s follows %s", keys, last, inChild, inParent)
	}
	resumed := c.want("GetRecords",
		c.iterator(s, `"AFTER_SEQUENCE_NUMBER","StartingSequenceNumber":"`+idle.ContinuationSequenceNumber+`"`))
	if resumed.keys() != "a" {
		c.Errorf("after an idle continuation: %+v", resumed)
	}
	next := c.want("ListShards", s+`,"MaxResults":1,"ShardFilter":{"Type":"AT_LATEST"}`, "shardId-000000000001").NextToken
	if a := c.want("ListShards", `"NextToken":"`+next+`"`, "shardId-000000000002"); len(a.Shards) != 1 {
		c.Errorf("the second page: %+v", a)
	}
	c.want("RegisterStreamConsumer", s+`,"ConsumerName":"app"`, "ResourceInUse")
	c.want("DeleteStream", s, "ResourceInUse")
	c.want("DeregisterStreamConsumer", consumer)
	c.want("SubscribeToShard", consumer, "ResourceNotFound")
}

func settings(c *caller) {
	s := c.create("settings", 1)
	var tagging sync.WaitGroup
	for i := range 4 {
		tagging.Go(func() { c.want("AddTagsToStream", fmt.Sprintf(`%s,"Tags":{"k%d":"v"}`, s, i)) })
	}
	tagging.Wait()
	c.want("ListTagsForStream", s, "k0", "k1", "k2", "k3")
	c.want("IncreaseStreamRetentionPeriod", s+`,"RetentionPeriodHours":48`)
	c.want("IncreaseStreamRetentionPeriod", s+`,"RetentionPeriodHours":47`, "InvalidArgument")
	c.want("EnableEnhancedMonitoring", s+`,"ShardLevelMetrics":["IncomingBytes"]`)
	sized := func(n int) string {
		data := base64.StdEncoding.EncodeToString(make([]byte, n))
		return s + `,"PartitionKey":"` + strings.Repeat("𝄞", 256) + `","Data":"` + data + `"`
	}
	c.want("PutRecord", sized(1<<20))
	c.want("PutRecord", sized(1<<20+1), "Validation")
	c.want("UpdateMaxRecordSize", s+`,"MaxRecordSizeInKiB":2048`)
	c.want("UpdateStreamMode", s+`,"StreamModeDetails":{"StreamMode":"ON_DEMAND"}`)
	c.want("DescribeStreamSummary", s, `Hours":48`, `KiB":2048`, "ON_DEMAND", `["IncomingBytes"]`)
	c.want("PutRecord", sized(1<<20+1))
}

func refusals(c *caller) {
	s := c.create("refusals", 2)
	c.want("SplitShard", s+`,"ShardToSplit":"shardId-0","NewStartingHashKey":"1"`, "InvalidArgument")
	c.want("MergeShards", s+`,"ShardToMerge":"shardId-1","AdjacentShardToMerge":"shardId-0"`, "InvalidArgument")
	const good = `,"Records":[{"PartitionKey":"a","Data":""}`
	c.want("PutRecords", s+good+`,{"PartitionKey":"b"}]`, "Validation")
	c.want("PutRecords", s+good+`,{"PartitionKey":"b","Data":[1]}]`, "Serialization")
	c.want("PutRecords", s+good+`],"DryRun":true`, "InvalidArgument")
	c.want("PutRecords", s+good+`],"StreamName":"other"`, "InvalidArgument")
	c.want("PutRecords", `"StreamName":"none"`+good+`]`, "ResourceNotFound")
	c.want("CreateStream", `"StreamName":"refusals"`, "ResourceInUse")
	c.want("CreateStream", `"StreamName":"wide","ShardCount":9999`, "LimitExceeded")
	c.want("StartStreamEncryption", s, "UnknownOperation")
	c.want("GetRecords", c.iterator(s, `"TRIM_HORIZON"`), `"Records":[]`)
}

// partialFailure uses an ordinary topic with schema validation.
func partialFailure(c *caller, b *broker.Broker) {
	_, err := b.CreateTopic(c.Context(), api.CreateTopicRequest{Name: "typed", Partitions: 2,
		Settings: map[string]string{"confluent.value.schema.validation": "true"}})
	c.must(err)
	web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := web.Post("http://"+b.Addr("registry")+"/subjects/typed-value/versions", "application/json",
		strings.NewReader(`{"schema":"\"int\""}`))
	c.must(err)
	c.must(resp.Body.Close())
	const s = `"StreamName":"typed"`
	a := c.want("PutRecords", s+`,"Records":[{"PartitionKey":"b","Data":"aGk="},{"PartitionKey":"a","Data":"AAAAAAEG"}]`,
		`"FailedRecordCount":1`, `"ErrorCode":"InvalidArgumentException"`)
	got := c.want("GetRecords", c.iterator(s, `"TRIM_HORIZON"`))
	if got.keys() != "a" || got.Records[0].SequenceNumber != a.Records[1].SequenceNumber {
		c.Errorf("put %+v, and read %+v", a, got)
	}
}

func withKafka(c *caller, addr string) {
	c.put(c.create("kafka", 2), "a")
	kafka, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics("kafka"))
	c.must(err)
	defer kafka.Close()
	ctx, cancel := context.WithTimeout(c.Context(), time.Minute)
	defer cancel()
	if got := kafka.PollFetches(ctx).Records(); len(got) != 1 || string(got[0].Key)+string(got[0].Value) != "ahi" {
		c.Errorf("Kafka read %v", got)
	}
}

// getsIdentity calls GetCallerIdentity with a signature for a service.
func (c *caller) getsIdentity(service string) bool {
	const body = "Action=GetCallerIdentity"
	req, err := http.NewRequest("POST", c.urls[0], strings.NewReader(body))
	c.must(err)
	hash := fmt.Sprintf("%x", sha256.Sum256([]byte(body)))
	c.must(v4.NewSigner().SignHTTP(c.Context(), c.keys, req, hash, service, "us-east-1", time.Now()))
	resp, err := c.web.Do(req)
	c.must(err)
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

func TestSecured(t *testing.T) {
	t.Parallel()
	c, dir, ctx := &caller{T: t}, t.TempDir(), t.Context()
	ca, _, err := secure.OpenAuthority(dir)
	c.must(err)
	dir = filepath.Join(dir, "1")
	c.must(ca.IssueBroker(dir, "1", nil, time.Hour))
	b := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withKinesis(cfg)
		cfg.TLSDir, cfg.SuperUsers = dir, []api.Principal{{Type: api.UserPrincipal, Name: "broker-1"}}
	}}).Broker(1)
	certified, err := client.LoadTLS(dir)
	c.must(err)
	native, err := client.New([]string{b.GRPCAddr()}, client.WithTLSDir(dir))
	c.must(err)
	defer native.Close()
	root, plain := newCaller(t, certified, "https://"+b.Addr("kinesis")), &tls.Config{RootCAs: certified.RootCAs}
	as := func(user, key string) *caller {
		c := newCaller(t, plain, root.urls...)
		c.keys = aws.Credentials{AccessKeyID: user, SecretAccessKey: key}
		return c
	}
	allow := func(admin *client.Admin, operation string) {
		c.must(admin.CreateACLs(ctx,
			client.ACL{Resource: "topic", Name: "a", Principal: "User:ada", Host: "*", Operation: operation}))
	}
	key, err := native.Admin().SetPasswordAndKey(ctx, "ada", "secret")
	c.must(err)
	s, ada := root.create("a", 1), as("ada", key)
	consumer, iterator := root.register(s, "app"), root.iterator(s, `"TRIM_HORIZON"`)
	as("", "").put(s, "k", "MissingAuthenticationToken")
	as("ada", "wrong").put(s, "k", "InvalidSignature")
	if !ada.getsIdentity("sts") || ada.getsIdentity("sqs") {
		t.Error("GetCallerIdentity must be accepted only with a signature for STS")
	}
	ada.want("ListStreams", "", `"StreamNames":[]`)
	ada.want("ListShards", s, "AccessDenied")
	allow(native.Admin(), "describe")
	ada.want("DescribeStreamSummary", s)
	allow(native.Admin(), "describe-configs")
	for op, members := range map[string]string{
		"PutRecords": s + `,"Records":[{"PartitionKey":"a","Data":""}]`, "GetRecords": iterator,
		"SubscribeToShard": consumer, "DeregisterStreamConsumer": consumer, "CreateStream": `"StreamName":"b"`,
		"DeleteStream":     s + `,"EnforceConsumerDeletion":true`,
		"UpdateShardCount": s + `,"TargetShardCount":2,"ScalingType":"UNIFORM_SCALING"`,
	} {
		ada.want(op, members, "AccessDenied")
	}
	allow(native.Admin(), "all")
	events := ada.open("SubscribeToShard", consumer)
	defer events.Close()
	ada.event(events, "initial-response")
	c.must(errors.Join(b.AlterQuotas(ctx, []api.QuotaChange{{
		Entity: api.QuotaEntity{User: api.QuotaName{Name: "ada"}}, Set: map[string]float64{api.ProduceRate: 100},
	}}, false)...))
	ada.want("PutRecord", s+`,"PartitionKey":"k","Data":"`+strings.Repeat("A", 80_000)+`"`)
	ada.put(s, "k", "ProvisionedThroughputExceeded")
	c.must(native.Admin().SetPassword(ctx, "ada", "changed"))
	_, err = io.Copy(io.Discard, events) // the subscription ends with the session
	c.must(err)

	_, err = native.Admin().CreateTenant(ctx, client.TenantSpec{Name: "acme", Admin: "boss", Password: "secret"})
	c.must(err)
	boss, err := client.New([]string{b.GRPCAddr()}, client.WithTLS(plain), client.WithUser("boss@acme", "secret"))
	c.must(err)
	defer boss.Close()
	key, err = boss.Admin().SetPasswordAndKey(ctx, "ada", "secret")
	c.must(err)
	allow(boss.Admin(), "all")
	tenant := as("ada@acme", key)
	tenant.want("ListStreams", "", `"StreamNames":[]`)
	tenant.put(tenant.create("a", 1), "t")
	tenant.want("GetRecords", iterator, "ResourceNotFound")
	tenant.register(s, "app")
	tenant.want("ListStreams", "", `"StreamNames":["a"]`)
	if got := tenant.want("GetRecords", tenant.iterator(s, `"TRIM_HORIZON"`)).keys(); got != "t" {
		t.Errorf("the tenant read %q", got)
	}
}
