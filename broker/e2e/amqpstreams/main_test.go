package amqpstreams

import (
	"fmt"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/scripts/leaks"
)

func TestMain(m *testing.M) { leaks.Main(m, leaks.OfBrokers()...) }

func TestStreams(t *testing.T) {
	var topology mq.Topology
	c := brokertest.Start(t, brokertest.Options{AMQP: true, Tune: func(cfg *broker.Config) {
		cfg.AutoBalanceLeaders = false
		if err := cfg.SetOption("stomp-addr", "127.0.0.1:0"); err != nil {
			t.Fatal(err)
		}
		if cfg.ID == 1 {
			cfg.Seams.Topology = func(t mq.Topology, _ mq.Directory) { topology = t }
		}
	}})
	for _, test := range []struct {
		name string
		run  func(suite)
	}{
		{"declaration", testDeclaration},
		{"plain topic", testPlainTopic},
		{"partitioned queue", testPartitionedQueue},
		{"offsets", testOffsets},
		{"refusals", testRefusals},
		{"credit", testCredit},
		{"backlog", testBacklog},
		{"Kafka transactions", testKafkaTransactions},
		{"partitions", testPartitions},
		{"AMQP 1.0", testAMQP10},
		{"STOMP", testSTOMP},
		{"dead letters for unwritable topics", testDeadLettersForUnwritableTopics},
		{"dead letters that streams reject", testDeadLettersThatStreamsReject},
		{"forged keys", testForgedKeys},
		{"redrive to a hidden topic", testRedriveToHiddenTopic},
		{"redrive", testRedrive},
		{"forged dead letters", testForgedDeadLetters},
		{"redrive for JMS", testRedriveForJMS},
		{"redrive for a subscription", testRedriveForSubscription},
		{"failover", testFailover}, // last, because it stops a broker
	} {
		t.Run(test.name, func(t *testing.T) {
			c.T = t
			test.run(suite{t, c, topology})
		})
	}
	c.T = t
}

type suite struct {
	*testing.T
	c        *brokertest.Cluster
	topology mq.Topology // of broker 1
}

func (s suite) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s suite) ok(_ any, err error) {
	s.Helper()
	s.must(err)
}

// refused checks the reply code and a part of the text of an error.
func (s suite) refused(err error, code int, text string) {
	s.Helper()
	if e, ok := err.(*amqp.Error); !ok || e.Code != code || !strings.Contains(e.Reason, text) {
		s.Fatalf("got %v, want %d with %q", err, code, text)
	}
}

// connection connects to broker 1. It retries, because both sides give up a handshake after 30 s, and opening the
// virtual host waits for the cluster. The client's default heartbeat would end a connection after 15 s of silence.
func (s suite) connection() (conn *amqp.Connection) {
	s.Helper()
	s.c.Eventually("a connection", func() (err error) {
		conn, err = amqp.DialConfig(s.c.AMQPURL(1), amqp.Config{Heartbeat: time.Minute, Locale: "en_US"})
		return err
	})
	s.Cleanup(func() { _ = conn.Close() })
	return conn
}

// channel opens a channel on a new connection.
func (s suite) channel() *amqp.Channel {
	s.Helper()
	ch, err := s.connection().Channel()
	s.must(err)
	return ch
}

// declare declares a durable queue with pairs of keys and values as its arguments.
func (s suite) declare(name string, arguments ...any) error {
	_, err := s.channel().QueueDeclare(name, true, false, false, false, table(arguments...))
	return err
}

func table(pairs ...any) amqp.Table {
	t := amqp.Table{}
	for i := 0; i < len(pairs); i += 2 {
		t[pairs[i].(string)] = pairs[i+1]
	}
	return t
}

func (s suite) topic(name string) *metadata.Topic {
	s.Helper()
	state, err := inspect.Of(s.c.Broker(1)).Route.UpToDate(s.Context())
	s.must(err)
	return state.Topic(name)
}

func (s suite) awaitSetting(topic, key, want string) {
	s.Helper()
	s.c.Eventually(key, func() error {
		if got := s.topic(topic).Settings[key]; got != want {
			return fmt.Errorf("%q, want %q", got, want)
		}
		return nil
	})
}
