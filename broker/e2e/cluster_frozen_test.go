package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pubsub "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/hashicorp/raft"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/awsjson"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/mqttclient"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/internal/keys"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/partition/transport"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/proto/record"
)

// leaderRequest is a kind of request that a broker forwards to the leader of partition 0 of a topic.
type leaderRequest struct {
	name, topic string
	stores      bool // each request stores one record in the topic
	// connect returns a function that makes the nth request through a broker, once and without a retry.
	connect func(via api.BrokerID) func(n int) error
}

// TestFrozenLeader: a request through another broker succeeds at its first try, and takes effect once.
func TestFrozenLeader(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{AMQP: true, Tune: func(cfg *broker.Config) {
		withSQS(cfg)
		withPubSub(cfg)
		cfg.OffsetsPartitions, cfg.AutoBalanceLeaders = 1, false
		if err := errors.Join(cfg.SetOption("http-addr", "127.0.0.1:0"),
			cfg.SetOption("mqtt-addr", "127.0.0.1:0")); err != nil {
			t.Fatal(err)
		}
	}})
	ctx, cancel := c.Context()
	defer cancel()
	requests := slices.Concat(queueSends(ctx, t, c), amqpRequests(t, c), serviceRequests(ctx, c))
	for _, r := range requests { // the first request creates the internal topics
		if err := r.connect(1)(0); err != nil {
			t.Fatalf("%s: %v", r.name, err)
		}
		c.WaitReplicated(r.topic, 0, 1, 2, 3)
	}
	for left := slices.Clone(requests); len(left) > 0; {
		left = requestWhileFrozen(ctx, t, c, left)
	}
	for _, r := range requests {
		if !r.stores {
			continue
		}
		if stored := c.ReadAll(r.topic, 0); len(stored) != 2 {
			t.Errorf("%s: 2 requests stored %d records", r.name, len(stored))
		}
	}
}

// requestWhileFrozen freezes the leader for the first request, and makes all requests that have this leader. It returns
// the others.
func requestWhileFrozen(
	ctx context.Context, t *testing.T, c *brokertest.Cluster, requests []leaderRequest,
) (left []leaderRequest) {
	frozen := c.Leader(requests[0].topic, 0)
	via := others(c, frozen)[0]
	if _, err := c.Broker(via).InitProducer(ctx); err != nil { // the frozen broker may lead the metadata, too
		t.Fatal(err)
	}
	ready := map[string]func(int) error{}
	for _, r := range requests {
		if c.Leader(r.topic, 0) == frozen {
			ready[r.name] = r.connect(via)
		} else {
			left = append(left, r)
		}
	}
	c.Freeze(frozen)
	var wg sync.WaitGroup
	for name, request := range ready {
		wg.Go(func() {
			if err := request(1); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
	wg.Wait()
	c.Heal(frozen)
	for _, r := range left {
		c.WaitReplicated(r.topic, 0, 1, 2, 3)
	}
	return left
}

func queueSends(ctx context.Context, t *testing.T, c *brokertest.Cluster) []leaderRequest {
	for _, name := range []string{"by-grpc", "by-http", "by-sqs", "by-pubsub"} {
		c.CreateTopic(name, 1, 3, "queue", "true")
	}
	post := func(url, body string) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
		if err != nil {
			return err
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("status %d: %s", resp.StatusCode, text)
		}
		return err
	}
	return []leaderRequest{
		{"gRPC send", "by-grpc", true, func(via api.BrokerID) func(int) error {
			client := pb.NewQueuesClient(c.Conn(via))
			return func(int) error {
				resp, err := client.Send(ctx, &pb.SendMessagesRequest{Queue: "by-grpc", Messages: []*pb.Record{{}}})
				if err == nil && resp.Messages[0].Error != nil {
					err = errors.New(resp.Messages[0].Error.String())
				}
				return err
			}
		}},
		{"HTTP send", "by-http", true, func(via api.BrokerID) func(int) error {
			url := "http://" + c.Broker(via).Addr("http") + "/v1/queues/by-http/messages"
			return func(int) error { return post(url, `{"value": "m"}`) }
		}},
		{"SQS send", "by-sqs", true, func(via api.BrokerID) func(int) error {
			sqs := awsjson.Client{Service: awsjson.SQS, URL: "http://" + c.Broker(via).SQSAddr(), HTTP: http.DefaultClient}
			return func(int) error {
				return sqs.Call(ctx, "SendMessage", `{"QueueUrl": "by-sqs", "MessageBody": "m"}`, nil)
			}
		}},
		{"Pub/Sub publish", "by-pubsub", true, func(via api.BrokerID) func(int) error {
			client := newPubSubClient(t, c, via)
			return func(int) error {
				_, err := client.Publish(ctx, &pubsub.PublishRequest{Topic: "projects/p/topics/by-pubsub",
					Messages: []*pubsub.PubsubMessage{{Data: []byte("m")}}})
				return err
			}
		}},
	}
}

func amqpRequests(t *testing.T, c *brokertest.Cluster) []leaderRequest {
	message := amqp.Publishing{Body: []byte("m")}
	for _, name := range []string{"confirmed", "committed", "purged"} {
		if _, err := dialConfirming(t, c, 1).QueueDeclare(name, true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
	}
	return []leaderRequest{
		{"AMQP publish", "confirmed", true, func(via api.BrokerID) func(int) error {
			p := dialConfirming(t, c, via)
			return func(int) error {
				confirm, err := p.PublishWithDeferredConfirm("", "confirmed", false, false, message)
				if err == nil && !confirm.Wait() {
					err = errors.New("nack")
				}
				return err
			}
		}},
		{"AMQP commit", "committed", true, func(via api.BrokerID) func(int) error {
			p := dialConfirming(t, c, via)
			ch, err := p.conn.Channel()
			p.ok(err)
			p.ok(ch.Tx())
			return func(int) error {
				return errors.Join(ch.Publish("", "committed", false, false, message), ch.TxCommit())
			}
		}},
		{"AMQP purge", "purged", false, func(via api.BrokerID) func(int) error {
			p := dialConfirming(t, c, via)
			return func(int) error {
				_, err := p.QueuePurge("purged", false)
				return err
			}
		}},
		{"AMQP declare", mq.RegistryTopic, false, func(via api.BrokerID) func(int) error {
			p := dialConfirming(t, c, via)
			return func(n int) error {
				return p.ExchangeDeclare(fmt.Sprint("exchange", n), "direct", true, false, false, false, nil)
			}
		}},
	}
}

func serviceRequests(ctx context.Context, c *brokertest.Cluster) []leaderRequest {
	c.CreateTopic("keyed", 1, 3, metadata.KeyIndex, "true")
	through := func(request func(b *broker.Broker, n int) error) func(api.BrokerID) func(int) error {
		return func(via api.BrokerID) func(int) error {
			b := c.Broker(via)
			return func(n int) error { return request(b, n) }
		}
	}
	return []leaderRequest{
		{"conditional append", "keyed", true, through(func(b *broker.Broker, n int) error {
			r := record.Record{Value: []byte("m"), Timestamp: time.Now().UnixMilli()} // or retention deletes it
			_, err := keys.Append(ctx, b, keys.AppendRequest{Ref: keys.Ref{Topic: "keyed", Key: []byte("k")},
				Last: new(record.Offset(n - 1)), Records: []record.Record{r}})
			return err
		})},
		{"offset commit", coordinators.Topic, false, through(func(b *broker.Broker, n int) error {
			return anywhere.Commit(ctx, b, "g", []api.OffsetCommit{
				{TopicPartition: api.TopicPartition{Topic: "keyed"}, Offset: record.Offset(n)}})
		})},
		{"schema registration", schemas.Topic, false, func(via api.BrokerID) func(int) error {
			client := pb.NewSchemasClient(c.Conn(via))
			return func(n int) error {
				_, err := client.RegisterSchema(ctx, &pb.RegisterSchemaRequest{Subject: fmt.Sprint("subject", n),
					Schema: &pb.Schema{Type: "AVRO", Text: `"string"`}})
				return err
			}
		}},
		{"MQTT connect", mqtt.StateTopic, false, through(func(b *broker.Broker, n int) error {
			return connectMQTT(ctx, b.Addr("mqtt"), byte('0'+n))
		})},
	}
}

// connectMQTT begins a persistent MQTT 3.1.1 session, with a client ID of one character.
func connectMQTT(ctx context.Context, addr string, id byte) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = mqttclient.Connect(conn, mqttclient.Login{ClientID: string(rune(id))})
	return err
}

// TestLeaderCallRule uses requests that never time out, so only the change of leader can end an attempt.
func TestLeaderCallRule(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{
		Tune: func(cfg *broker.Config) { cfg.AutoBalanceLeaders = false }})
	c.CreateTopic("t", 1, 3)
	c.WaitReplicated("t", 0, 1, 2, 3)
	ctx, cancel := c.Context()
	defer cancel()
	old := c.Leader("t", 0)
	router, tp := inside(c.Broker(others(c, old)[0])).Route, api.TopicPartition{Topic: "t"}

	for first, want := range map[error]int{transport.ErrUnreachable: 2, transport.ErrConnLost: 1} {
		attempts := 0
		_, err := route.CallLeader(ctx, router, route.LeaderCall{Partition: tp},
			func(context.Context, raft.ServerAddress) (bool, error) {
				attempts++
				if attempts == 1 {
					return false, first
				}
				return true, nil
			})
		if attempts != want || (err == nil) != (want == 2) {
			t.Errorf("a request that is not idempotent had %d attempts after %q: %v", attempts, first, err)
		}
	}

	_, err := route.AskLeader(ctx, router, tp, func(attempt context.Context, to raft.ServerAddress) (bool, error) {
		if to != metadata.ServerAddress(old) {
			return true, nil
		}
		c.Freeze(old)
		<-attempt.Done()
		return false, attempt.Err()
	})
	c.Heal(old)
	if err != nil {
		t.Errorf("an idempotent request did not reach the new leader: %v", err)
	}
}
