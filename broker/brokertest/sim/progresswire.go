package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/flotilla-log/flotilla/proto/record"
)

// The probers in this file are third-party clients on the brokers' listeners, because a listener decides how a client
// is sent to another broker.

const (
	amqpPort, mqttPort = 5672, 1883
	// mqttProbedTopic stores the MQTT topics under probed/, and has a partition for each broker.
	mqttProbedTopic = "probed-mqtt"
	// inboxSize is more than the messages that a prober sends between two receipts.
	inboxSize = 1024
)

var errDisconnected = errors.New("the connection was closed")

func (s site) startWireProbers(ps *probers, prefix string) error {
	kafka, err := s.kafkaProber(prefix + "Kafka producer and consumer")
	if err != nil {
		return err
	}
	ps.start(kafka)
	committer, err := s.kafkaCommitter(prefix + "Kafka committer")
	if err != nil {
		return err
	}
	ps.start(committer)
	s.startLeasedProbers(ps, prefix)
	return nil
}

func (s site) startLeasedProbers(ps *probers, prefix string) {
	ps.start(s.connectedProber(prefix+"AMQP client", amqpPort, s.openAMQP),
		s.connectedProber(prefix+"MQTT client", mqttPort, (&mqttSession{site: s}).open))
}

func (s site) kafkaClient(opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(opts, kgo.SeedBrokers(s.addrs(kafkaPort)...),
		// These are the defaults of the Java client. franz-go would pause for up to 5 s, whatever the brokers do.
		kgo.MetadataMinAge(100*milli),
		kgo.RetryBackoffFn(func(failures int) time.Duration { return min(50*milli<<min(failures, 5), second) }),
		kgo.Dialer(func(ctx context.Context, _, addr string) (net.Conn, error) {
			return s.r.c.Net.Dial(ctx, proberHost, addr)
		}))...)
}

// kafkaCommitter talks only to a coordinator, so no other request makes it refresh its metadata.
func (s site) kafkaCommitter(kind string) (*prober, error) {
	c, err := s.kafkaClient(kgo.MaxVersions(kversion.V3_9_0())) // later versions need the topic's ID
	if err != nil {
		return nil, err
	}
	round := func(ctx context.Context, n int) error {
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Group = s.coordinated("committer")
		req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: kafkaProbedTopic,
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: int64(n), LeaderEpoch: -1}}}}
		resp, err := req.RequestWith(ctx, c)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	}
	return &prober{kind: kind, home: s.brokers[0], round: round, close: c.Close}, nil
}

// kafkaProber writes to a partition on each broker, and reads the records as the member of a group. It does not commit,
// because franz-go holds a mutex meanwhile.
func (s site) kafkaProber(kind string) (*prober, error) {
	c, err := s.kafkaClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ConsumerGroup(s.coordinated("kafka")),
		kgo.ConsumeTopics(kafkaProbedTopic), kgo.DisableAutoCommit())
	if err != nil {
		return nil, err
	}
	next := map[int32]int64{}
	round := func(ctx context.Context, n int) error {
		// Otherwise several goroutines would wait for the ID at a mutex, which stops the virtual clock.
		if _, _, err := c.ProducerID(ctx); err != nil {
			return err
		}
		var sent []*kgo.Record
		for p := range s.brokers {
			sent = append(sent, &kgo.Record{Topic: kafkaProbedTopic, Partition: int32(p), Value: s.body(n)})
		}
		if err := c.ProduceSync(ctx, sent...).FirstErr(); err != nil {
			return err
		}
		for slices.ContainsFunc(sent, func(r *kgo.Record) bool { return r.Offset >= next[r.Partition] }) {
			fetches := c.PollFetches(ctx)
			fetches.EachRecord(func(r *kgo.Record) { next[r.Partition] = r.Offset + 1 })
			if err := fetches.Err(); err != nil {
				return err
			}
		}
		return nil
	}
	return &prober{kind: kind, home: s.brokers[0], round: round, close: c.Close}, nil
}

// roundTrip publishes a message through a partition on each broker, and waits until it has received all of them.
type roundTrip func(ctx context.Context, body []byte) error

// connectedProber stays with a broker until an error occurs, and then connects to the next one.
func (s site) connectedProber(kind string, port int, open func(context.Context, net.Conn) (roundTrip, error)) *prober {
	var trip roundTrip // nil without a connection
	disconnect, turn, serial := func() {}, 0, 0
	attempt := func(ctx context.Context, at *Node) error {
		if trip == nil {
			socket, err := s.r.c.Net.Dial(ctx, proberHost, at.addr(port))
			if err != nil {
				return err
			}
			disconnect = func() { _ = socket.Close() }
			context.AfterFunc(ctx, disconnect)
			trip, err = open(ctx, socket)
			if err != nil {
				return err
			}
		}
		serial++
		return trip(ctx, s.body(serial))
	}
	return &prober{kind: kind, home: s.brokers[0], leased: true, round: func(ctx context.Context, _ int) error {
		at := s.brokers[turn%len(s.brokers)]
		err := attempt(ctx, at)
		if err == nil {
			return nil
		}
		s.r.c.Log.Info("a prober reconnects", "kind", kind, "site", s.name, "from", at.ID, "error", err)
		disconnect()
		trip = nil
		turn++
		return fmt.Errorf("at broker %d: %w", at.ID, err)
	}}
}

func openChannel(socket net.Conn) (*amqp.Channel, error) {
	conn, err := amqp.Open(socket, amqp.Config{Vhost: "/", Locale: "en_US", Heartbeat: 60 * second,
		SASL: []amqp.Authentication{&amqp.PlainAuth{Username: "guest", Password: "guest"}}})
	if err != nil {
		return nil, err
	}
	return conn.Channel()
}

// openAMQP declares as many queues as there are brokers, and consumes from them.
func (s site) openAMQP(_ context.Context, socket net.Conn) (roundTrip, error) {
	ch, err := openChannel(socket)
	if err != nil {
		return nil, err
	}
	inboxes := map[string]<-chan amqp.Delivery{}
	for i := range s.brokers {
		queue := fmt.Sprint("amqp-", s.name, "-", i)
		if _, err := ch.QueueDeclare(queue, true, false, false, false, nil); err != nil {
			return nil, err
		}
		inboxes[queue], err = ch.Consume(queue, "", false, false, false, false, nil)
		if err != nil {
			return nil, err
		}
	}
	return func(ctx context.Context, body []byte) error {
		for queue, inbox := range inboxes {
			if err := amqpRoundTrip(ctx, ch, queue, inbox, body); err != nil {
				return fmt.Errorf("%s: %w", queue, err)
			}
		}
		return nil
	}, ch.Confirm(false)
}

func publishConfirmed(ctx context.Context, ch *amqp.Channel, queue string, body []byte) error {
	confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false,
		amqp.Publishing{Body: body, DeliveryMode: amqp.Persistent})
	if err != nil {
		return err
	}
	stored, err := confirm.WaitContext(ctx)
	if !stored {
		return errors.Join(errors.New("the message was not confirmed"), err)
	}
	return nil
}

func amqpRoundTrip(ctx context.Context, ch *amqp.Channel, queue string, inbox <-chan amqp.Delivery, body []byte) error {
	if err := publishConfirmed(ctx, ch, queue, body); err != nil {
		return err
	}
	for d := range inbox {
		err := d.Ack(false)
		if err != nil || bytes.Equal(d.Body, body) {
			return err
		}
	}
	return errDisconnected
}

// mqttSession is a persistent session that subscribes to the site's topics once.
type mqttSession struct {
	site
	subscribed bool
}

func (s *mqttSession) open(ctx context.Context, socket net.Conn) (roundTrip, error) {
	inbox := make(chan *paho.Publish, inboxSize)
	ctx, disconnected := context.WithCancel(ctx) // paho's calls would wait for the session to resume
	c := paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(socket), PacketTimeout: neverWithin,
		OnClientError: func(error) { disconnected() }, OnServerDisconnect: func(*paho.Disconnect) { disconnected() },
		OnPublishReceived: []func(paho.PublishReceived) (bool, error){func(r paho.PublishReceived) (bool, error) {
			inbox <- r.Packet
			return true, nil
		}}})
	_, err := c.Connect(ctx, &paho.Connect{ClientID: s.name, KeepAlive: 60,
		Properties: &paho.ConnectProperties{SessionExpiryInterval: new(uint32(3600))}})
	if err != nil {
		return nil, err
	}
	if !s.subscribed {
		filter := paho.SubscribeOptions{Topic: "probed/" + s.name + "/#", QoS: 1}
		_, err = c.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{filter}})
		s.subscribed = err == nil
	}
	topics := s.mqttTopics()
	return func(_ context.Context, body []byte) error {
		for _, topic := range topics {
			if err := mqttRoundTrip(ctx, c, inbox, &paho.Publish{Topic: topic, QoS: 1, Payload: body}); err != nil {
				return fmt.Errorf("%s: %w", topic, err)
			}
		}
		return nil
	}, err
}

func mqttRoundTrip(ctx context.Context, c *paho.Client, inbox <-chan *paho.Publish, sent *paho.Publish) error {
	if _, err := c.Publish(ctx, sent); err != nil {
		return err
	}
	for {
		select {
		case got := <-inbox:
			if got.Topic == sent.Topic && bytes.Equal(got.Payload, sent.Payload) {
				return nil
			}
		case <-ctx.Done():
			return errDisconnected
		}
	}
}

// mqttTopics has an MQTT topic for each partition of mqttProbedTopic.
func (s site) mqttTopics() []string {
	topics := make([]string, len(s.brokers))
	for i := 0; slices.Contains(topics, ""); i++ {
		topic := fmt.Sprint("probed/", s.name, "/", i)
		topics[record.PartitionForKey([]byte(topic), int32(len(topics)))] = topic
	}
	return topics
}
