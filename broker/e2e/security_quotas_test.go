package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/proto/record"
)

// alterQuota sets a limit by Kafka's protocol, or removes it if the value is 0. The entity is written as "user=ada
// ip=*".
func alterQuota(c *brokertest.Cluster, version int16, entity, key string, value float64) int16 {
	c.T.Helper()
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.Version = version
	e := kmsg.NewAlterClientQuotasRequestEntry()
	for _, part := range strings.Fields(entity) {
		kind, name, _ := strings.Cut(part, "=")
		p := kmsg.NewAlterClientQuotasRequestEntryEntity()
		if p.Type = kind; name != "*" {
			p.Name = &name
		}
		e.Entity = append(e.Entity, p)
	}
	op := kmsg.NewAlterClientQuotasRequestEntryOp()
	op.Key, op.Value, op.Remove = key, value, value == 0
	e.Ops = append(e.Ops, op)
	req.Entries = append(req.Entries, e)
	return brokertest.AskKafka[*kmsg.AlterClientQuotasResponse](c, 1, req).Entries[0].ErrorCode
}

// quotas lists what a filter selects, as Kafka's clients see it.
func quotas(
	c *brokertest.Cluster, strict bool, components ...kmsg.DescribeClientQuotasRequestComponent,
) (out []string) {
	c.T.Helper()
	req := kmsg.NewPtrDescribeClientQuotasRequest()
	req.Version, req.Strict, req.Components = 1, strict, components
	resp := brokertest.AskKafka[*kmsg.DescribeClientQuotasResponse](c, 1, req)
	if resp.ErrorCode != 0 {
		return []string{fmt.Sprint("error ", resp.ErrorCode)}
	}
	for _, e := range resp.Entries {
		line := ""
		for _, p := range e.Entity {
			name := "*"
			if p.Name != nil {
				name = *p.Name
			}
			line += p.Type + "=" + name + " "
		}
		for _, v := range e.Values {
			line += fmt.Sprintf("%s=%v ", v.Key, v.Value)
		}
		out = append(out, strings.TrimSpace(line))
	}
	slices.Sort(out)
	return out
}

func component(kind string, match kmsg.QuotasMatchType, name *string) kmsg.DescribeClientQuotasRequestComponent {
	p := kmsg.NewDescribeClientQuotasRequestComponent()
	p.EntityType, p.MatchType, p.Match = kind, match, name
	return p
}

// Quotas are managed by Kafka's protocol and by the Go client, are the same for both, and outlast a restart.
func TestQuotasAreManaged(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	ada := "ada"
	for i, q := range []struct {
		entity, key string
		value       float64
		want        int16
	}{
		{"user=ada", client.ProduceRate, 1000, 0}, {"user=ada client-id=*", client.RequestTime, 12.5, 0},
		{"user=*", client.FetchRate, 5, 0},
		{"ip=10.0.0.1", client.ConnectionRate, 7, 0}, {"user=ada", client.MutationRate, 3, 0},
		{"user=ada", client.MutationRate, 0, 0},
		{"user=ada", "bytes", 1, kafkaInvalidRequest}, {"user=ada", client.FetchRate, -1, kafkaInvalidRequest},
		{"group=x", client.FetchRate, 1, kafkaInvalidRequest},
		{"ip=10.0.0.1 user=ada", client.ConnectionRate, 1, kafkaInvalidRequest},
		{"", client.ProduceRate, 1, kafkaInvalidRequest},
	} {
		if code := alterQuota(c, int16(i%2), q.entity, q.key, q.value); code != q.want {
			t.Errorf("%s %s=%v: error %d, want %d", q.entity, q.key, q.value, code, q.want)
		}
	}
	all := []string{"ip=10.0.0.1 connection_creation_rate=7", "user=* consumer_byte_rate=5",
		"user=ada client-id=* request_percentage=12.5", "user=ada producer_byte_rate=1000"}
	if got := quotas(c, false); !slices.Equal(got, all) {
		t.Errorf("all: %q", got)
	}
	if got := quotas(c, true, component("user", kmsg.QuotasMatchTypeExact, &ada)); !slices.Equal(got, all[3:]) {
		t.Errorf("ada's: %q", got)
	}
	if got := quotas(c, false, component("user", kmsg.QuotasMatchTypeAny, nil),
		component("client-id", kmsg.QuotasMatchTypeDefault, nil)); !slices.Equal(got, all[2:3]) {
		t.Errorf("users with default clients: %q", got)
	}
	if got := quotas(c, false, component("user", kmsg.QuotasMatchTypeExact, nil)); !slices.Equal(got,
		[]string{fmt.Sprint("error ", kafkaInvalidRequest)}) {
		t.Errorf("a filter without a name: %q", got)
	}
	c.Stop(1)
	c.Restart(1)
	admin := newClient(t, c).Admin()
	if err := admin.AlterQuota(t.Context(), client.Quota{User: client.EachOther}, client.FetchRate); err != nil {
		t.Fatal(err)
	}
	list, err := admin.ListQuotas(t.Context())
	if err != nil || len(list) != 3 || list[0].User != "ada" || list[0].Limits[client.ProduceRate] != 1000 {
		t.Errorf("%+v, %v", list, err)
	}
}

// produceOn sends a batch, and returns how long the client is told to wait.
func produceOn(t *testing.T, conn net.Conn, size int) time.Duration {
	t.Helper()
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 9, -1, 10_000
	topic, part := kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
	topic.Topic, part.Records = "orders", zeros(t, size)
	topic.Partitions = append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	resp, err := brokertest.TryKafkaOn(conn, req)
	if err != nil {
		t.Fatal(err)
	}
	r := resp.(*kmsg.ProduceResponse)
	if code := r.Topics[0].Partitions[0].ErrorCode; code != 0 {
		t.Fatalf("error %d", code)
	}
	return time.Duration(r.ThrottleMillis) * time.Millisecond
}

func zeros(t *testing.T, size int) []byte {
	t.Helper()
	b := record.NewBuilder(record.BuilderOptions{ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1})
	if err := b.Append(record.Record{Value: make([]byte, size), Timestamp: time.Now().UnixMilli()}); err != nil {
		t.Fatal(err)
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return batch
}

// A Kafka client that is told to wait and does not is not heard before the time is up, on whatever connection.
func TestKafkaClientsThatIgnoreQuotas(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("orders", 1, 1)
	if code := alterQuota(c, 1, "user=*", client.ProduceRate, 10_000); code != 0 {
		t.Fatal(code)
	}
	dial := func() net.Conn {
		conn, err := net.Dial("tcp", c.Broker(1).KafkaAddr())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	first, second := dial(), dial()
	began := time.Now()
	produceOn(t, first, 103_000) // 10 s' worth are free
	for i, conn := range []net.Conn{second, first} {
		produceOn(t, conn, 2000)
		if took, least := time.Since(began), 300*time.Millisecond+time.Duration(i)*200*time.Millisecond; took < least {
			t.Errorf("batch %d more was taken after %s, want %s at least", i+1, took, least)
		}
	}
	// Reading is not writing.
	if resp, err := brokertest.TryKafkaOn(second, kmsg.NewPtrMetadataRequest()); err != nil ||
		resp.(*kmsg.MetadataResponse).ThrottleMillis != 0 {
		t.Errorf("metadata: %+v, %v", resp, err)
	}
	for _, q := range []struct {
		rate        float64
		least, most time.Duration
	}{{10, 900 * time.Second, 1000 * time.Second}, {0, 0, 0}} {
		if code := alterQuota(c, 1, "user=*", client.ProduceRate, q.rate); code != 0 {
			t.Fatal(code)
		}
		if told := produceOn(t, dial(), 10_000); told < q.least || told > q.most {
			t.Errorf("with %v bytes a second: told to wait for %s", q.rate, told)
		}
	}
}

// The Go client waits as it is told, and so does nothing in vain: producing, reading and creating topics.
func TestGoClientObeysQuotas(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("orders", 1, 1)
	cl := newClient(t, c)
	set := func(limits map[string]float64) {
		t.Helper()
		if err := cl.Admin().AlterQuota(t.Context(), client.Quota{User: client.EachOther, Limits: limits}); err != nil {
			t.Fatal(err)
		}
	}
	set(map[string]float64{client.ProduceRate: 20_000, client.FetchRate: 20_000})
	p, err := cl.NewProducer(client.WithCompression(record.None)) // what counts is what is sent
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = p.Close(context.WithoutCancel(t.Context())) }()
	began := time.Now()
	for range 21 { // 210 kB, of which 200 are free
		if err := p.Produce(t.Context(), &client.Record{Topic: "orders", Value: make([]byte, 10_000)}); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.Produce(t.Context(), &client.Record{Topic: "orders", Value: []byte("last")}); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); took < 500*time.Millisecond {
		t.Errorf("more than the quota was written in %s", took)
	}
	began = time.Now()
	k, err := cl.NewConsumer(client.WithPartitionBytes(1)) // one batch after the other
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	if err := k.Assign(client.Assignment{Topic: "orders"}); err != nil {
		t.Fatal(err)
	}
	for n := 0; n < 22; {
		records, err := k.Poll(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		n += len(records)
	}
	if took := time.Since(began); took < 500*time.Millisecond {
		t.Errorf("more than the quota was read in %s", took)
	}
	set(map[string]float64{client.MutationRate: 2}) // 20 are free
	began = time.Now()
	for i, n := range []int32{21, 1} {
		if _, err := cl.Admin().CreateTopic(t.Context(),
			client.TopicSpec{Name: fmt.Sprint("t", i), Partitions: n}); err != nil {
			t.Fatal(err)
		}
	}
	if took := time.Since(began); took < 500*time.Millisecond {
		t.Errorf("more partitions than the quota allows were created in %s", took)
	}
}

// Other clients of the gRPC API are refused if they would have to wait for long, and told for how long.
func TestCallsBeyondTheQuota(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("orders", 1, 1)
	if code := alterQuota(c, 1, "user=*", client.ProduceRate, 10); code != 0 {
		t.Fatal(code)
	}
	log := pb.NewLogClient(c.Conn(1))
	produce := func() (string, error) {
		ctx, cancel := context.WithTimeout(t.Context(), brokertest.Patience)
		defer cancel()
		var trailer metadata.MD
		_, err := log.Produce(ctx, &pb.ProduceRequest{Topic: "orders",
			Payload: &pb.ProduceRequest_Batch{Batch: zeros(t, 10_000)}}, grpc.Trailer(&trailer))
		return strings.Join(trailer.Get("flotilla-throttle-ms"), ","), err
	}
	if ms, err := produce(); err != nil || len(ms) != 6 {
		t.Errorf("the first call is told to wait for %s ms, %v", ms, err)
	}
	ms, err := produce()
	if status.Code(err) != codes.ResourceExhausted || len(ms) != 6 {
		t.Errorf("the second call is told to wait for %s ms, %v", ms, err)
	}
	if d := brokertest.Detail(err); d == nil || !d.Retriable || errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%+v", d)
	}
}
