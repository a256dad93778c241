package e2e

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/awsjson"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

func TestSubscriptionQueues(t *testing.T) {
	var topology mq.Topology
	c := brokertest.Start(t, brokertest.Options{AMQP: true, Tune: func(cfg *broker.Config) {
		cfg.AutoBalanceLeaders = false
		for _, option := range []string{"sqs-addr", "stomp-addr"} {
			if err := cfg.SetOption(option, "127.0.0.1:0"); err != nil {
				t.Fatal(err)
			}
		}
		if cfg.ID == 1 {
			cfg.Seams.Topology = func(t mq.Topology, _ mq.Directory) { topology = t }
		}
	}})
	for _, test := range []struct {
		name string
		run  func(subSuite)
	}{
		{"independent readers", testIndependentReaders},
		{"refusals", testRefusals},
		{"SQS", testSQS},
		{"dead letters", testDeadLetters},
		{"dead-letter loops", testDeadLetterLoops},
		{"interrupted deletion", testInterruptedDeletion},
		{"reused name", testReusedName},
		{"transactions", testTransactions},
		{"STOMP", testSTOMP},
		{"added partitions", testAddedPartitions},
		{"deletion", testDeletion},
		{"failures", testFailures},
	} {
		t.Run(test.name, func(t *testing.T) {
			c.T = t
			test.run(subSuite{t, c, topology})
		})
	}
	c.T = t
}

// subSuite has clients of broker 1.
type subSuite struct {
	*testing.T
	c        *brokertest.Cluster
	topology mq.Topology
}

func (s subSuite) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s subSuite) ok(_ any, err error) {
	s.Helper()
	s.must(err)
}

func (s subSuite) refused(err error, text string) {
	s.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		s.Fatalf("got %v, want an error with %q", err, text)
	}
}

func (s subSuite) same(got []string, want ...string) {
	s.Helper()
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		s.Fatalf("got %q, want %q", got, want)
	}
}

// topic creates a plain topic with three partitions, and returns the values of the two records in each.
func (s subSuite) topic(name string) (values []string) {
	s.c.CreateTopic(name, 3, 3)
	for p := range int32(3) {
		pair := []string{fmt.Sprint(p, "a"), fmt.Sprint(p, "b")}
		s.c.Produce(name, p, pair...)
		values = append(values, pair...)
	}
	return values
}

func (s subSuite) subscribe(topic, name string, latest bool, set map[string]string) error {
	_, err := pb.NewQueueManagementClient(s.c.Conn(2)).CreateSubscriptionQueue(s.Context(),
		&pb.CreateSubscriptionQueueRequest{Queue: &pb.QueueRef{Queue: topic, Subscription: name}, Latest: latest, Set: set})
	return err
}

func (s subSuite) awaitCounts(topic, name string, ready, locked int64) {
	s.Helper()
	s.c.Eventually("counts of "+name, func() error {
		n, err := s.c.Broker(1).CountMessages(s.Context(), api.QueueRef{Queue: topic, Subscription: name})
		if err == nil && (n.Ready != ready || n.Locked != locked || n.Dead != 0) {
			err = fmt.Errorf("%+v, want %d ready and %d locked", n, ready, locked)
		}
		return err
	})
}

// awaitGone waits until a subscription has neither settings nor a position.
func (s subSuite) awaitGone(topic, name string) {
	s.Helper()
	s.c.Eventually("the deletion of "+name, func() error {
		names, err := s.c.Broker(1).ListSubscribers(s.Context(), topic)
		_, missing := s.c.Broker(1).DescribeSubscription(s.Context(), name)
		if err == nil && (slices.Contains(names, name) || api.CodeOf(missing) != api.CodeUnknownGroup) {
			err = fmt.Errorf("the subscribers are %q; describing it: %v", names, missing)
		}
		return err
	})
}

func (s subSuite) channelIn(vhost string) *amqp.Channel {
	s.Helper()
	conn, err := amqp.DialConfig(s.c.AMQPURL(1), amqp.Config{Vhost: vhost})
	s.must(err)
	s.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	s.must(err)
	return ch
}

func (s subSuite) channel() *amqp.Channel { return s.channelIn("/") }

// declare declares a durable queue. source may be empty.
func (s subSuite) declare(name, source string, more amqp.Table) error {
	arguments := amqp.Table{}
	maps.Copy(arguments, more)
	if source != "" {
		arguments[mq.SourceArgument] = source
	}
	_, err := s.channel().QueueDeclare(name, true, false, false, false, arguments)
	return err
}

func (s subSuite) consume(ch *amqp.Channel, queue string) <-chan amqp.Delivery {
	s.Helper()
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	s.must(err)
	return deliveries
}

// next returns false if the consumer was cancelled.
func (s subSuite) next(from <-chan amqp.Delivery) (d amqp.Delivery, ok bool) {
	s.Helper()
	select {
	case d, ok = <-from:
	case <-time.After(brokertest.Patience):
		s.Fatal("nothing arrived")
	}
	return d, ok
}

func (s subSuite) take(from <-chan amqp.Delivery, n int) (bodies []string, last amqp.Delivery) {
	s.Helper()
	for range n {
		var ok bool
		if last, ok = s.next(from); !ok {
			s.Fatalf("the consumer was cancelled after %q", bodies)
		}
		bodies = append(bodies, string(last.Body))
	}
	return bodies, last
}

type subObject = map[string]any

type sqsReply struct {
	QueueUrls  []string
	Attributes map[string]string
	Messages   []struct{ Body, ReceiptHandle string }
}

func (s subSuite) trySQS(action, queue string, request subObject) (reply sqsReply, err error) {
	s.Helper()
	all := subObject{"QueueUrl": queue, "QueueName": queue}
	maps.Copy(all, request)
	err = awsjson.SQS.At("http://"+s.c.Broker(1).Addr("sqs")).Call(s.Context(), action, all, &reply)
	if _, refused := errors.AsType[*awsjson.Error](err); !refused {
		s.must(err)
	}
	return reply, err
}

func (s subSuite) sqs(action, queue string, request subObject) sqsReply {
	s.Helper()
	reply, err := s.trySQS(action, queue, request)
	s.must(err)
	return reply
}

func (s subSuite) sqsRefuses(action, queue string, request subObject, text string) {
	s.Helper()
	_, err := s.trySQS(action, queue, request)
	s.refused(err, text)
}

// drainSQS receives and deletes n messages.
func (s subSuite) drainSQS(queue string, n int) (bodies []string) {
	s.Helper()
	s.c.Eventually("messages of "+queue, func() error {
		for len(bodies) < n {
			reply, err := s.trySQS("ReceiveMessage", queue, subObject{"WaitTimeSeconds": 1, "VisibilityTimeout": 600})
			if len(reply.Messages) == 0 {
				return fmt.Errorf("got only %q: %v", bodies, err)
			}
			s.sqs("DeleteMessage", queue, subObject{"ReceiptHandle": reply.Messages[0].ReceiptHandle})
			bodies = append(bodies, reply.Messages[0].Body)
		}
		return nil
	})
	return bodies
}

// stomp subscribes on a new connection, and returns the bodies of the first n messages.
func (s subSuite) stomp(n int, headers ...string) (bodies []string) {
	s.Helper()
	conn, err := net.Dial("tcp", s.c.Broker(1).Addr("stomp"))
	s.must(err)
	defer conn.Close()
	s.must(conn.SetDeadline(time.Now().Add(brokertest.Patience)))
	c, err := stomp.Connect(conn, "", "", "")
	s.must(err)
	s.must(c.Send("SUBSCRIBE\nid:s\n" + strings.Join(headers, "\n") + "\n\n"))
	bodies, err = c.Bodies(n)
	s.must(err)
	return bodies
}
