package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/awsjson"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/mqttclient"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/openwire"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/pulsar"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// sendTimeout is shorter than the 30 s after which the broker gives up on a request, and those of common clients.
const sendTimeout = 25 * time.Second

// sendTrial has a client of each protocol for broker 1. None of them repeats a send.
type sendTrial struct {
	*testing.T
	c *brokertest.Cluster
	// resumptions wait for what a blocked client gets once there is space.
	resumptions []func() error
}

func (s *sendTrial) ok(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *sendTrial) sendContext() context.Context {
	ctx, cancel := context.WithTimeout(s.Context(), sendTimeout)
	s.Cleanup(cancel)
	return ctx
}

func grpcSender(s *sendTrial, name string) func() error {
	s.c.CreateTopic(name, 1, 1)
	return func() error {
		_, err := pb.NewLogClient(s.c.Conn(1)).Produce(s.sendContext(), &pb.ProduceRequest{Topic: name,
			Payload: &pb.ProduceRequest_Batch{Batch: recordtest.Batch(1, 10)}})
		if err != nil {
			return fmt.Errorf("%s: %w", brokertest.Detail(err).GetCode(), err)
		}
		return nil
	}
}

func kafkaSender(s *sendTrial, name string) func() error {
	s.c.CreateTopic(name, 1, 1)
	k, err := kgo.NewClient(kgo.SeedBrokers(s.c.Broker(1).KafkaAddr()))
	s.ok(err)
	s.Cleanup(k.Close)
	topic, err := s.c.Broker(1).DescribeTopic(s.Context(), name)
	s.ok(err)
	return func() error {
		req := kmsg.NewPtrProduceRequest()
		req.Acks, req.TimeoutMillis = -1, 30_000
		req.Topics = []kmsg.ProduceRequestTopic{{Topic: name, TopicID: topic.ID,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Records: recordtest.Batch(1, 10)}}}}
		resp, err := req.RequestWith(s.sendContext(), k.SeedBrokers()[0])
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	}
}

// post sends a request by HTTP.
func (s *sendTrial) post(protocol, path, body string) error {
	req, err := http.NewRequestWithContext(s.sendContext(), "POST", "http://"+s.c.Broker(1).Addr(protocol)+path,
		strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode >= 300 || strings.Contains(string(text), `"error"`) {
		return fmt.Errorf("%d %s", resp.StatusCode, text)
	}
	return err
}

func httpSender(s *sendTrial, name string) func() error {
	s.c.CreateTopic(name, 1, 1)
	return func() error { return s.post("http", "/v1/topics/"+name+"/records", `{"value": "x"}`) }
}

func httpQueueSender(s *sendTrial, name string) func() error {
	s.c.CreateTopic(name, 1, 1, "queue", "true")
	return func() error { return s.post("http", "/v1/queues/"+name+"/messages", `{"value": "x"}`) }
}

func (s *sendTrial) aws(service awsjson.Service, action, body string) error {
	return service.At("http://"+s.c.Broker(1).Addr(string(service))).Call(s.sendContext(), action, body, nil)
}

func sqsSender(s *sendTrial, name string) func() error {
	s.c.CreateTopic(name, 1, 1, "queue", "true")
	return func() error {
		return s.aws(awsjson.SQS, "SendMessage", `{"QueueUrl": "`+name+`", "MessageBody": "x"}`)
	}
}

func kinesisSender(s *sendTrial, name string) func() error {
	call := func(action, fields string) error {
		return s.aws(awsjson.Kinesis, action, `{"StreamName": "`+name+`", `+fields+`}`)
	}
	s.ok(call("CreateStream", `"ShardCount": 1`))
	s.c.Leader(name, 0)
	return func() error { return call("PutRecord", `"PartitionKey": "k", "Data": "eA=="`) }
}

func pubsubSender(s *sendTrial, name string) func() error {
	s.c.CreateTopic(name, 1, 1)
	return func() error {
		return s.post("pubsub", "/v1/projects/p/topics/"+name+":publish", `{"messages": [{"data": "eA=="}]}`)
	}
}

func amqpSender(s *sendTrial, name string) func() error {
	p := dialConfirming(s.T, s.c, 1)
	return s.blockable(p.conn, name, func() error {
		confirm, err := p.PublishWithDeferredConfirm("", name, false, false, amqp091.Publishing{})
		if err == nil && !confirm.Wait() {
			return errors.New("basic.nack")
		}
		return err
	})
}

func amqpTxSender(s *sendTrial, name string) func() error {
	conn := dialConfirming(s.T, s.c, 1).conn
	ch, err := conn.Channel()
	s.ok(err)
	s.ok(ch.Tx())
	return s.blockable(conn, name, func() error {
		return errors.Join(ch.Publish("", name, false, false, amqp091.Publishing{}), ch.TxCommit())
	})
}

// blockable returns a send that ends with the outcome of publish, or with connection.blocked.
func (s *sendTrial) blockable(conn *amqp091.Connection, queue string, publish func() error) func() error {
	s.c.CreateTopic(queue, 1, 1, "queue", "true")
	notices, outcome := conn.NotifyBlocked(make(chan amqp091.Blocking, 10)), make(chan error, 1)
	s.resumptions = append(s.resumptions, func() error {
		select {
		case err := <-outcome:
			if len(notices) != 1 || (<-notices).Active {
				return fmt.Errorf("%s: one connection.unblocked must precede the outcome %v", queue, err)
			}
			return err
		case <-time.After(sendTimeout):
			return fmt.Errorf("%s: the message has no outcome", queue)
		}
	})
	return func() error {
		go func() { outcome <- publish() }()
		select {
		case err := <-outcome:
			return err
		case notice := <-notices:
			return fmt.Errorf("connection.blocked: %s", notice.Reason)
		case <-time.After(sendTimeout):
			return context.DeadlineExceeded
		}
	}
}

func amqp10Sender(s *sendTrial, name string) func() error {
	conn, err := amqp10.Dial(s.Context(), "amqp://"+s.c.Broker(1).Addr("amqp"), nil)
	s.ok(err)
	s.Cleanup(func() { _ = conn.Close() })
	session, err := conn.NewSession(s.Context(), nil)
	s.ok(err)
	sender, err := session.NewSender(s.Context(), name, nil)
	s.ok(err)
	return func() error { return sender.Send(s.sendContext(), amqp10.NewMessage([]byte("x")), nil) }
}

// senderSocket gives each write, and the answer to it, the time sendTimeout.
type senderSocket struct{ net.Conn }

func (s *sendTrial) dial(protocol string) senderSocket {
	conn, err := net.Dial("tcp", s.c.Broker(1).Addr(protocol))
	s.ok(err)
	s.Cleanup(func() { _ = conn.Close() })
	return senderSocket{conn}
}

func (c senderSocket) Write(b []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(sendTimeout))
	return c.Conn.Write(b)
}

func openWireSender(s *sendTrial, name string) func() error {
	c, err := openwire.Connect(s.dial("openwire"), "", "", name)
	s.ok(err)
	id := codec.MessageID{Producer: codec.ID{Type: codec.ProducerID, Connection: "ID:1", Session: 1, Value: 1}}
	return func() error {
		id.Sequence++
		m := &codec.Message{Kind: codec.BytesMessage, Producer: id.Producer, ID: id, Persistent: true,
			Destination: jms.Destination{Kind: jms.Queue, Name: name}, Content: []byte("x")}
		return c.Call(codec.Append(nil, codec.MaxVersion, m))
	}
}

type stompSocket struct{ *stomp.Conn }

func stompConnection(s *sendTrial) stompSocket {
	c, err := stomp.Connect(s.dial("stomp"), "", "", "")
	s.ok(err)
	return stompSocket{c}
}

func (c stompSocket) send(queue string, receipt bool) error {
	frame := "SEND\ndestination:/queue/" + queue + "\n\nx"
	if !receipt {
		return c.Send(frame)
	}
	return c.Request(frame)
}

func stompSender(s *sendTrial, name string) func() error {
	c := stompConnection(s)
	return func() error { return c.send(name, true) }
}

func mqttSender(s *sendTrial, name string) func() error {
	c, err := mqttclient.Connect(s.dial("mqtt"), packet.Login{Version: packet.V5, ClientID: name})
	s.ok(err)
	return func() error { return c.Publish(name, "x", false) }
}

// pulsarSender reconnects its producer after a refusal, as clients do.
func pulsarSender(s *sendTrial, name string) func() error {
	s.c.CreateTopic(name, 1, 1)
	c := pulsar.New(s.dial("pulsar").Conn, sendTimeout)
	next := func() any {
		for {
			answer := c.Next()
			if c.Err != nil {
				return c.Err
			}
			if _, closed := answer.(*wire.CloseProducer); !closed {
				return answer
			}
		}
	}
	producer := &wire.Producer{Topic: "persistent://public/default/" + name}
	pulsar.Ask[wire.Connected](c, &wire.Connect{ClientVersion: "Pulsar-CPP-v3.7.0", ProtocolVersion: 21})
	pulsar.Ask[wire.ProducerSuccess](c, producer)
	s.ok(c.Err)
	var m wire.Metadata
	return func() error {
		m.Sequence++
		c.Publish(m, "x")
		answer := next()
		if _, stored := answer.(*wire.SendReceipt); stored {
			return nil
		}
		refusal, _ := answer.(*wire.SendError)
		if refusal == nil || refusal.Code != wire.PersistenceError || refusal.Sequence != m.Sequence {
			return fmt.Errorf("the send got %+v", answer)
		}
		producer.Epoch++
		c.Send(producer)
		answer = next()
		if e, _ := answer.(*wire.Error); e == nil || e.Code != wire.PersistenceError {
			return fmt.Errorf("the reconnection got %+v", answer)
		}
		return fmt.Errorf("PersistenceError for the send and the reconnection: %s", refusal.Message)
	}
}
