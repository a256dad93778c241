package readers

import (
	"context"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/admin/queueadmin"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// scene is a queue with three partitions of four records each, and a reader of each kind that has acknowledged nothing.
// The readers are named after the topic and their kind.
type scene struct {
	suite
	topic string
}

func (s suite) newScene(topic string) scene {
	s.Helper()
	sc := scene{s, topic}
	s.c.CreateTopic(topic, 3, int32(len(s.c.Running())), "queue", "true", mqtt.FiltersSetting, topic+"/#")
	s.must(s.b.SeekQueue(s.Context(), sc.ref("named"), api.QueuePosition{Kind: api.PositionEarliest}))
	s.ok(s.b.ResetOffsets(s.Context(),
		api.ResetOffsetsRequest{Group: sc.name("group"), Topics: []string{topic}, Kind: api.ResetEarliest}))
	sc.createPubSub(sc.name("pubsub"))
	s.must(queueadmin.CreateSubscriptionQueue(s.Context(), s.b,
		queueadmin.SubscriptionQueue{QueueRef: sc.ref("as-queue")}))
	sc.createCursor(sc.name("pulsar"))
	s.ok(s.b.AlterTopic(s.Context(), api.AlterTopicRequest{Name: topic,
		Objects: []api.ObjectWrite{{Kind: streams.ConsumerKind, Name: sc.name("kinesis"), Value: []byte("{}")}}}))
	sc.connectMQTT(sc.name("mqtt"), topic+"/#").Close(mqtt.Disconnect{})
	sc.connectMQTT(sc.name("member"), sc.shared()).Close(mqtt.Disconnect{})
	sc.await(topic, sc.shared(), "mqtt-shared-subscription "+sc.shared()+" mqtt 0 0 0")
	s.produce(topic, 4)
	return sc
}

func (s scene) name(kind string) string { return s.topic + "-" + kind }
func (s scene) shared() string          { return "$share/team/" + s.topic + "/#" }

func (s scene) ref(kind string) api.QueueRef {
	return api.QueueRef{Queue: s.topic, Subscription: s.name(kind)}
}

func (s scene) partition(p int32) api.TopicPartition {
	return api.TopicPartition{Topic: s.topic, Partition: p}
}

func (s suite) state() *metadata.State {
	s.Helper()
	state, err := inspect.Of(s.b).Route.UpToDate(s.Context())
	s.must(err)
	return state
}

// createPubSub does what the Pub/Sub front end does.
func (s scene) createPubSub(name string) {
	s.Helper()
	s.must(s.b.AlterGroup(s.Context(), api.AlterGroupRequest{Group: name, New: true,
		Set: map[string]string{api.SubscriptionTopic: s.state().Topic(s.topic).SubscribedAs()}}))
	s.must(s.b.SeekQueue(s.Context(), api.QueueRef{Queue: s.topic, Subscription: name},
		api.QueuePosition{Kind: api.PositionLatest, Begin: true}))
}

func (s scene) createCursor(name string) {
	s.Helper()
	for p := range int32(3) {
		s.must(pulsar.Alter(s.Context(), s.b, pulsar.AlterRequest{Action: pulsar.Create,
			Ref: pulsar.Ref{TopicPartition: s.partition(p), Subscription: name}, To: pulsar.Position{Entry: pulsar.Earliest}}))
	}
}

// consumePulsar attaches a consumer to partition 0, which holds all of its records until the test ends.
func (s scene) consumePulsar(name string, durable bool) pulsar.Consumer {
	s.Helper()
	consumer, err := pulsar.Subscribe(s.Context(), s.c.Broker(s.c.Leader(s.topic, 0)), pulsar.SubscribeRequest{
		Ref: pulsar.Ref{TopicPartition: s.partition(0), Subscription: name}, Type: pulsar.Shared, Durable: durable,
		Start: pulsar.Position{Entry: pulsar.Earliest}})
	s.must(err)
	s.Cleanup(consumer.Close)
	consumer.Flow(100)
	for n := 0; n < 4; {
		d, err := consumer.Next(s.Context())
		s.must(err)
		for _, e := range d.Entries {
			n += len(e.Records)
		}
	}
	return consumer
}

// connectMQTT opens a persistent session, which the caller must close.
func (s suite) connectMQTT(clientID, filter string) mqtt.Session {
	s.Helper()
	session, err := mqtt.Connect(s.Context(), s.b,
		mqtt.ConnectRequest{ClientID: clientID, Expiry: 3600, ReceiveMaximum: 2, Wake: func() {}, Yield: func() {}})
	s.must(err)
	errs, err := session.Subscribe(s.Context(), []mqtt.Subscription{{Filter: filter, QoS: 1}})
	s.must(err)
	s.must(errs[0])
	return session
}

// join adds a member to a consumer group or a share group, and returns how it leaves.
func (s scene) join(group string, share bool) (leave func()) {
	s.Helper()
	beat := api.ConsumerHeartbeat{MemberRef: api.MemberRef{Group: group, MemberID: "member"}, Share: share,
		RebalanceTimeout: brokertest.Patience, Topics: []string{s.topic}, Owned: []api.TopicPartition{}}
	send := func() error {
		coordinator, err := s.b.FindCoordinator(s.Context(), group)
		if err == nil {
			_, err = s.c.Broker(coordinator.ID).ConsumerHeartbeat(s.Context(), beat)
		}
		return err
	}
	s.c.Eventually("a member joins "+group, send)
	return func() {
		beat.Generation = -1
		s.must(send())
	}
}

// receive takes exactly n messages, and keeps them locked.
func (s suite) receive(ref api.QueueRef, n int) (all []api.Delivery) {
	s.Helper()
	for len(all) < n {
		got, err := s.b.ReceiveMessages(s.Context(),
			api.ReceiveRequest{QueueRef: ref, Max: n - len(all), Wait: brokertest.Patience, Lock: api.MaxLock})
		if err != nil || len(got) == 0 {
			s.Fatalf("%v has %d of %d messages: %v", ref, len(all), n, err)
		}
		all = append(all, got...)
	}
	return all
}

func (s suite) accept(ref api.QueueRef, messages ...api.Delivery) {
	s.Helper()
	for _, m := range messages {
		errs, err := s.b.SettleMessages(s.Context(), ref, []api.Settlement{{Token: m.Token, Verb: api.SettleAccept}})
		s.must(err)
		s.must(errs[0])
	}
}

// channel opens an AMQP channel on a new connection.
func (s suite) channel() *amqp.Channel {
	s.Helper()
	conn, err := amqp.Dial(s.c.AMQPURL(1))
	s.must(err)
	s.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	s.must(err)
	return ch
}

func (s suite) consume(ch *amqp.Channel, queue string) <-chan amqp.Delivery {
	s.Helper()
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	s.must(err)
	return deliveries
}

// next waits for a value.
func next[T any](s suite, from <-chan T) (value T) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), brokertest.Patience)
	defer cancel()
	select {
	case value = <-from:
	case <-ctx.Done():
		s.Fatalf("no %T has arrived", value)
	}
	return value
}
