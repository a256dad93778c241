package migrate_test

import (
	"context"
	"crypto/tls"
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

type addresses struct {
	grpc, kafka, sqs, pubsub, amqp string
	later                          func(protocol string) string // the address of one of laterProtocols
	tls                            *tls.Config                  // for logins; nil if the broker accepts none
}

// laterProtocols are the other listeners that kinds use.
var laterProtocols = []string{"kinesis", "mqtt", "pulsar", "pulsar-http", "stomp"}

// certified reports whether all clients connect with TLS, and log in with a certificate.
func (at addresses) certified() bool { return at.tls != nil && len(at.tls.Certificates) > 0 }

// session holds the clients of a broker that leads all partitions.
type session struct {
	*testing.T
	ctx    context.Context
	at     addresses
	client *client.Client
	admin  *client.Admin
	log    pb.LogClient
	kafka  *kgo.Client
}

func connect(t *testing.T, at addresses) *session {
	ctx, cancel := context.WithTimeout(t.Context(), brokertest.Patience)
	t.Cleanup(cancel)
	var opts []client.Option
	if at.certified() {
		opts = append(opts, client.WithTLS(at.tls))
	}
	s := &session{T: t, ctx: ctx, at: at, client: try(client.New([]string{at.grpc}, opts...)).must(t)}
	t.Cleanup(func() { _ = s.client.Close() })
	s.admin, s.log, s.kafka = s.client.Admin(), pb.NewLogClient(s.dial(at.grpc)), s.kafkaClient()
	return s
}

// connectTo connects to the running broker with the lowest ID.
func connectTo(t *testing.T, c *brokertest.Cluster) *session {
	b := c.Broker(c.Running()[0])
	return connect(t, addresses{b.GRPCAddr(), b.KafkaAddr(), b.SQSAddr(), b.PubSubAddr(), b.Addr("amqp"), b.Addr, nil})
}

func (s *session) dial(addr string) *grpc.ClientConn {
	transport := insecure.NewCredentials()
	if s.at.certified() {
		transport = credentials.NewTLS(s.at.tls)
	}
	conn := try(grpc.NewClient(addr, grpc.WithTransportCredentials(transport))).must(s)
	s.Cleanup(func() { _ = conn.Close() })
	return conn
}

func (s *session) kafkaClient(opts ...kgo.Opt) *kgo.Client {
	if s.at.certified() {
		opts = append(opts, kgo.DialTLSConfig(s.at.tls))
	}
	c := try(kgo.NewClient(append(opts, kgo.SeedBrokers(s.at.kafka))...)).must(s)
	s.Cleanup(c.Close)
	return c
}

func (s *session) eventually(what string, done func() bool) {
	s.Helper()
	for !done() {
		select {
		case <-s.ctx.Done():
			s.Fatalf("timed out waiting until %s", what)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

type settings = map[string]string

// createTopic creates a topic with one partition, small segments and no retention, unless more says otherwise.
func (s *session) createTopic(name string, more settings) {
	s.Helper()
	set := settings{"retention.ms": "-1", "segment.bytes": "65536"}
	for key, value := range more {
		set[key] = value
	}
	try(s.admin.CreateTopic(s.ctx, client.TopicSpec{Name: name, Partitions: 1, Settings: set})).must(s)
}

func (s *session) produce(topic string, codec pb.Compression, records ...*pb.Record) int64 {
	s.Helper()
	payload := &pb.ProduceRequest_Records{Records: &pb.Records{Records: records, Compression: codec}}
	return try(s.log.Produce(s.ctx, &pb.ProduceRequest{Topic: topic, Payload: payload})).must(s).GetBaseOffset()
}

func (s *session) produceValues(topic string, values ...string) {
	s.Helper()
	for _, v := range values {
		s.produce(topic, 0, &pb.Record{Value: []byte(v)})
	}
}

// read returns the records of partition 0 from an offset on.
func (s *session) read(topic string, offset int64, committed bool) (records []*pb.Record) {
	s.Helper()
	for {
		req := &pb.ReadRequest{Topic: topic, Offset: offset, Decode: true, ReadCommitted: committed}
		data := try(s.log.Read(s.ctx, req)).must(s).GetData()
		equal(s, "read error", data.GetErrorMessage(), "")
		if data.GetNextOffset() <= offset {
			return records
		}
		records, offset = append(records, data.GetRecords()...), data.GetNextOffset()
	}
}

func valuesOf(records []*pb.Record) (values []string) {
	for _, r := range records {
		values = append(values, string(r.GetValue()))
	}
	return values
}

func (s *session) setConfig(of kmsg.ConfigResourceType, name, key, value string) {
	s.Helper()
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: of, ResourceName: name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}},
	}}}
	ok(s, kerr.ErrorForCode(try(req.RequestWith(s.ctx, s.kafka)).must(s).Resources[0].ErrorCode))
}

func (s *session) config(of kmsg.ConfigResourceType, name, key string) string {
	s.Helper()
	req := kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: of, ResourceName: name, ConfigNames: []string{key}},
	}}
	configs := try(req.RequestWith(s.ctx, s.kafka)).must(s).Resources[0].Configs
	equal(s, "values of "+key, len(configs), 1)
	return *configs[0].Value
}

// result lets a test write try(f()).must(t) for a call that must succeed.
type result[T any] struct {
	value T
	err   error
}

func try[T any](value T, err error) result[T] { return result[T]{value, err} }

func (r result[T]) must(t testing.TB) T {
	t.Helper()
	ok(t, r.err)
	return r.value
}

func ok(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T any](t testing.TB, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s: got %+v, want %+v", what, got, want)
	}
}
