package amqpmirror

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/scripts/leaks"
)

func TestMain(m *testing.M) { leaks.Main(m, leaks.OfBrokers()...) }

const linkName = "dr"

// site is a cluster of one broker.
type site struct {
	*testing.T
	c         *brokertest.Cluster
	b         *broker.Broker
	topology  mq.Topology
	directory mq.Directory
	// holdFinal fails the requests of the final round, so that the source stays demoted.
	holdFinal atomic.Bool
}

type holdingConn struct {
	net.Conn
	hold *atomic.Bool
}

func (c holdingConn) Write(p []byte) (int, error) {
	if c.hold.Load() && bytes.Contains(p, []byte(`"Final":true`)) {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(p)
}

func start(t *testing.T, tune ...func(*broker.Config)) *site {
	s := &site{T: t}
	s.c = brokertest.Start(t, brokertest.Options{Brokers: 1, AMQP: true, Tune: func(cfg *broker.Config) {
		cfg.OffsetsPartitions = 1
		s.must(cfg.SetOption("stomp-addr", "127.0.0.1:0"))
		cfg.Seams.Topology = func(t mq.Topology, d mq.Directory) { s.topology, s.directory = t, d }
		cfg.Seams.MirrorDial = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return holdingConn{conn, &s.holdFinal}, nil
		}
		for _, f := range tune {
			f(cfg)
		}
	}})
	s.b = s.c.Broker(1)
	s.until("the feature level", func() bool { return s.b.Metadata(nil).Level >= feature.MirroredState })
	return s
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) ok(_ any, err error) {
	s.Helper()
	s.must(err)
}

func errorOf(_ any, err error) error { return err }

func (s *site) refused(err error, texts ...string) {
	s.Helper()
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			s.Fatalf("got %v, want an error with %q", err, text)
		}
	}
}

func (s *site) until(what string, done func() bool) {
	s.Helper()
	s.c.Eventually(what, func() error {
		if done() {
			return nil
		}
		all, _ := s.b.MirrorStatus(s.Context(), mirror.Ref{})
		return fmt.Errorf("mirrors: %+v", all)
	})
}

func (s *site) follow(source *site, name, topics string) {
	s.Helper()
	s.ok(s.b.CreateMirror(s.Context(), mirror.CreateRequest{Name: name, Topics: topics, Groups: ".*",
		Source: mirror.Source{Brokers: []string{source.b.KafkaAddr()}}}))
}

func (s *site) status() mirror.Status {
	all, _ := s.b.MirrorStatus(s.Context(), mirror.Ref{Name: linkName})
	return append(all, mirror.Status{})[0]
}

// awaitRounds waits until a whole round has run, and the records are copied.
func (s *site) awaitRounds() {
	s.Helper()
	for range 2 {
		since := time.Now()
		s.until("a round", func() bool {
			status := s.status()
			return status.LastSync.After(since) && status.LagRecords == 0
		})
	}
}

func (s *site) awaitWarning(text string) {
	s.Helper()
	s.until("a warning with "+text, func() bool { return strings.Contains(fmt.Sprint(s.status().Warnings), text) })
}

func (s *site) switchOver() error {
	return errorOf(s.b.PromoteMirror(s.Context(), mirror.PromoteRequest{Name: linkName, Switchover: true}))
}

func (s *site) hasTopic(name string) bool {
	return inspect.Of(s.b).Route.Metadata.Latest().Topic(name) != nil
}

// definitions lists the durable definitions, one in each line.
func (s *site) definitions() (lines []string) {
	s.Helper()
	d, err := s.topology.DescribeTopology(s.Context(), mq.Scope{})
	s.must(err)
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	for _, v := range d.VHosts {
		add("vhost %v", v)
	}
	for _, p := range d.Policies {
		add("policy %v", p)
	}
	for _, p := range d.Parameters {
		if !p.IdentifiesCluster() {
			add("parameter %v", p)
		}
	}
	for _, x := range d.Exchanges {
		add("exchange %v", x)
	}
	for _, q := range d.Queues {
		if q.Durable {
			add("queue %v on %s, origin %d, policy %q", q.QueueDefinition, q.Topic, q.Origin, q.Policy)
		}
	}
	for _, b := range d.Bindings {
		add("binding %v", b)
	}
	return lines
}

func (s *site) has(text string) bool {
	return strings.Contains(strings.Join(s.definitions(), "\n"), text)
}

func (s *site) awaitDefinitions(want []string) {
	s.Helper()
	s.c.Eventually("the definitions", func() error {
		if got := s.definitions(); !slices.Equal(got, want) {
			return errors.New(strings.Join(slices.Concat(got, []string{"want"}, want, s.status().Warnings), "\n"))
		}
		return nil
	})
}

func (s *site) policy(name, pattern string, definition mq.Table) {
	s.Helper()
	s.ok(s.topology.AlterPolicy(s.Context(), mq.AlterPolicy{Delete: definition == nil,
		Policy: mq.Policy{Name: mq.Name{VHost: "/", Name: name}, Pattern: pattern, Definition: definition}}))
}

func (s *site) parameter(component mq.Component, vhost, name, value string) {
	s.Helper()
	s.ok(s.topology.AlterParameter(s.Context(), mq.AlterParameter{
		Parameter: mq.Parameter{Component: component, Name: mq.Name{VHost: vhost, Name: name}, Value: value}}))
}

func (s *site) channelIn(vhost string) *amqp.Channel {
	s.Helper()
	conn, err := amqp.DialConfig(s.c.AMQPURL(1), amqp.Config{Vhost: vhost})
	s.must(err)
	s.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	s.must(err)
	return ch
}

func (s *site) channel() *amqp.Channel { return s.channelIn("/") }

func (s *site) exchange(name, kind string) {
	s.Helper()
	s.must(s.channel().ExchangeDeclare(name, kind, true, false, false, false, nil))
}

// queue declares a durable queue, and binds it to an exchange with each key.
func (s *site) queue(name string, arguments amqp.Table, exchange string, keys ...string) {
	s.Helper()
	ch := s.channel()
	s.ok(ch.QueueDeclare(name, true, false, false, false, arguments))
	for _, key := range keys {
		s.must(ch.QueueBind(name, key, exchange, false, nil))
	}
}

func (s *site) publish(exchange, key, body string, confirmed bool) {
	s.Helper()
	ch := s.channel()
	s.must(ch.Confirm(false))
	confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false,
		amqp.Publishing{Body: []byte(body), DeliveryMode: amqp.Persistent})
	s.must(err)
	if got := confirm.Wait(); got != confirmed {
		s.Fatalf("message %q was confirmed: %t", body, got)
	}
}

// expect gets and acknowledges the next messages of a queue.
func (s *site) expect(queue string, bodies ...string) {
	s.Helper()
	ch := s.channel()
	for _, body := range bodies {
		var d amqp.Delivery
		s.until("message "+body, func() (found bool) {
			var err error
			d, found, err = ch.Get(queue, false)
			s.must(err)
			return found
		})
		if string(d.Body) != body {
			s.Fatalf("queue %s has %q, want %q", queue, d.Body, body)
		}
		s.must(d.Ack(false))
	}
	s.must(ch.Close())
}

// session opens a STOMP connection with the client ID "app".
func (s *site) session() *stomp.Conn {
	s.Helper()
	socket, err := net.Dial("tcp", s.b.Addr("stomp"))
	s.must(err)
	s.Cleanup(func() { _ = socket.Close() })
	s.must(socket.SetDeadline(time.Now().Add(brokertest.Patience)))
	c, err := stomp.Connect(socket, "", "", "app")
	s.must(err)
	return c
}

// stomp sends a frame on a new connection, and waits for the receipt and for n messages. It returns the bodies of all
// messages that arrive before the end of the connection.
func (s *site) stomp(command, rest string, n int) []string {
	s.Helper()
	c := s.session()
	defer c.Close()
	s.must(c.Request(command + "\n" + rest))
	bodies, err := c.Bodies(n)
	s.must(err)
	s.must(c.Request("DISCONNECT\n\n"))
	surplus, err := c.Bodies(c.Kept())
	s.must(err)
	return append(bodies, surplus...)
}

// subscribe resumes a durable JMS subscription with a selector, and expects messages.
func (s *site) subscribe(want ...string) {
	s.Helper()
	got := s.stomp("SUBSCRIBE",
		"id:s\ndestination:/topic/prices\nactivemq.subscriptionName:red\nselector:colour = 'red'\n\n", len(want))
	if !slices.Equal(got, want) {
		s.Fatalf("the subscription has %q, want %q", got, want)
	}
}

func (s *site) send(colour, body string, delay time.Duration) {
	s.Helper()
	headers := "destination:/topic/prices\npersistent:true\ncolour:" + colour
	if delay > 0 {
		headers += fmt.Sprint("\nAMQ_SCHEDULED_DELAY:", delay.Milliseconds())
	}
	s.stomp("SEND", headers+"\n\n"+body, 0)
}
