package browsertest

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/apache/pulsar-client-go/pulsar"
	pulsarlog "github.com/apache/pulsar-client-go/pulsar/log"
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	kinesistypes "github.com/aws/aws-sdk-go-v2/service/kinesis/types"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	mqtt "github.com/eclipse/paho.mqtt.golang"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
	"github.com/flotilla-log/flotilla/client"
)

// trafficPause is the time between two messages of a client.
const trafficPause = 500 * time.Millisecond

// startTraffic starts clients of every protocol, which run until the test ends.
func (s *site) startTraffic() {
	s.whole.Cleanup(s.loops.Wait) // it runs after the clients are closed, which interrupts their calls
	for _, start := range []func(){s.kafkaTraffic, s.transactionTraffic, s.amqpTraffic, s.mqttTraffic, s.stompTraffic,
		s.sqsTraffic, s.pubsubTraffic, s.kinesisTraffic, s.pulsarTraffic, s.httpTraffic, s.markupTraffic} {
		start()
	}
}

// repeat runs a step until it has succeeded once, and then in the background. Later errors are only logged.
func (s *site) repeat(what string, step func(ctx context.Context, n int) error) {
	s.t.Helper()
	s.await(what, func(ctx context.Context) error { return step(ctx, 0) })
	s.loops.Go(func() {
		tick := time.NewTicker(trafficPause)
		defer tick.Stop()
		for n := 1; s.ctx.Err() == nil; n++ {
			if err := step(s.ctx, n); err != nil && s.ctx.Err() == nil {
				s.whole.Logf("%s: %v", what, err)
			}
			<-tick.C
		}
	})
}

func (s *site) createTopic(name string, partitions int32, settings map[string]string) {
	s.t.Helper()
	s.ok(s.admin.CreateTopic(s.ctx, client.TopicSpec{Name: name, Partitions: partitions, Settings: settings}))
}

func order(n int) []byte {
	return fmt.Appendf(nil, `{"id":%d,"region":%q}`, n, []string{"eu", "us"}[n%2])
}

// consumeInGroup commits what it has read.
func (s *site) consumeInGroup(group, topic string) {
	k := s.kafka(appUser, kgo.ClientID(group+"-1"), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.DisableAutoCommit())
	s.repeat("consuming in group "+group, func(ctx context.Context, _ int) error {
		if err := k.PollFetches(ctx).Err(); err != nil {
			return err
		}
		return k.CommitUncommittedOffsets(ctx)
	})
}

func (s *site) kafkaTraffic() {
	s.createTopic("orders", 1, nil)
	k := s.kafka(appUser, kgo.ClientID("checkout"))
	s.repeat("producing orders", func(ctx context.Context, n int) error {
		return k.ProduceSync(ctx, &kgo.Record{Topic: "orders", Key: fmt.Append(nil, "customer-", n%7), Value: order(n)}).
			FirstErr()
	})
	s.consumeInGroup("billing", "orders")
}

// transactionTraffic leaves a transaction open at offset 1 of payments, and a group waiting behind it.
func (s *site) transactionTraffic() {
	s.createTopic("payments", 1, nil)
	s.must(s.kafka(appUser).ProduceSync(s.ctx, &kgo.Record{Topic: "payments", Value: []byte("settled")}).FirstErr())
	k := s.kafka(appUser, kgo.TransactionalID("bookkeeper"), kgo.TransactionTimeout(15*time.Minute))
	s.must(k.BeginTransaction())
	s.must(k.ProduceSync(s.ctx, &kgo.Record{Topic: "payments", Value: []byte("pending")}).FirstErr())
	s.consumeInGroup("ledger", "payments")
}

// amqpChannel opens a connection, which is closed with the running test.
func (s *site) amqpChannel(name string) (*amqp.Connection, *amqp.Channel) {
	properties := amqp.NewConnectionProperties()
	properties.SetClientConnectionName(name)
	conn, err := amqp.DialConfig(fmt.Sprintf("amqps://%s:%s@%s/", appUser, s.password, s.addr("amqp")),
		amqp.Config{TLSClientConfig: s.trusted.Clone(), Properties: properties})
	s.must(err)
	s.t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	s.must(err)
	return conn, ch
}

func receive[T any](s *site, what string, from <-chan T) (v T) {
	s.t.Helper()
	select {
	case v = <-from:
	case <-time.After(patience):
		s.t.Fatalf("%s has not arrived", what)
	}
	return v
}

// amqpTraffic publishes to an exchange with two queues. The consumer of invoices rejects the first two messages and
// holds the third, so a backlog grows. The consumer of archive acknowledges all.
func (s *site) amqpTraffic() {
	_, ch := s.amqpChannel("invoicing")
	s.must(ch.ExchangeDeclare("events", "topic", true, false, false, false, nil))
	s.must(ch.ExchangeDeclare("failures", "fanout", true, false, false, false, nil))
	for _, q := range []struct {
		name, exchange, key string
		arguments           amqp.Table
	}{
		{"invoices", "events", "invoice.*", amqp.Table{"x-dead-letter-exchange": "failures"}},
		{"archive", "events", "#", nil}, {"invoices-failed", "failures", "", nil},
	} {
		s.ok(ch.QueueDeclare(q.name, true, false, false, false, q.arguments))
		s.must(ch.QueueBind(q.name, q.key, q.exchange, false, nil))
	}
	s.repeat("publishing invoices", func(ctx context.Context, n int) error {
		m := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: fmt.Append(nil, "invoice ", n)}
		if n == 0 { // a trace is certain only about the dead letter of a message with an ID
			m.MessageId = "first"
		}
		return ch.PublishWithContext(ctx, "events", "invoice.created", false, false, m)
	})
	_, worker := s.amqpChannel("printer")
	s.must(worker.Qos(1, 0, false))
	deliveries, err := worker.Consume("invoices", "slow-printer", false, false, false, false, nil)
	s.must(err)
	for range 2 {
		s.must(receive(s, "an invoice", deliveries).Reject(false))
	}
	receive(s, "the invoice to hold", deliveries)

	_, archivist := s.amqpChannel("archivist")
	archived, err := archivist.Consume("archive", "archivist", false, false, false, false, nil)
	s.must(err)
	s.loops.Go(func() {
		for d := range archived {
			_ = d.Ack(false) // it fails when the test ends
		}
	})
}

func finished(token mqtt.Token) error {
	if !token.WaitTimeout(patience) {
		return errors.New("the MQTT broker has not answered")
	}
	return token.Error()
}

// device connects with a persistent session, until the running test ends.
func (s *site) device(id string) mqtt.Client {
	c := mqtt.NewClient(mqtt.NewClientOptions().AddBroker("tls://"+s.addr("mqtt")).SetTLSConfig(s.trusted.Clone()).
		SetUsername(appUser).SetPassword(s.password).SetClientID(id).SetProtocolVersion(4).SetCleanSession(false).
		SetAutoReconnect(false).SetWill("sensors/gone", id, 1, false))
	s.await("connecting "+id, func(context.Context) error { return finished(c.Connect()) })
	s.t.Cleanup(func() { c.Disconnect(1000) })
	return c
}

// mqttTraffic has a publisher, a subscriber, a session that is offline, and retained messages.
func (s *site) mqttTraffic() {
	s.createTopic("sensors", 1, map[string]string{"mqtt.filters": "sensors/#"})
	ignore := func(mqtt.Client, mqtt.Message) {}
	s.must(finished(s.device("dashboard").Subscribe("sensors/#", 1, ignore)))
	offline := s.device("tablet")
	s.must(finished(offline.Subscribe("sensors/+/temperature", 1, ignore)))
	offline.Disconnect(1000)
	sensor := s.device("thermometer")
	for _, room := range []string{"hall", "cellar"} {
		s.must(finished(sensor.Publish("sensors/"+room+"/state", 1, true, `{"battery":"full"}`)))
	}
	s.repeat("publishing temperatures", func(_ context.Context, n int) error {
		return finished(sensor.Publish("sensors/hall/temperature", 1, false, fmt.Sprint(18+n%5)))
	})
}

func (s *site) stompTraffic() {
	socket, err := tls.Dial("tcp", s.addr("stomp"), s.trusted.Clone())
	s.must(err)
	s.t.Cleanup(func() { _ = socket.Close() })
	c, err := stomp.Connect(socket, appUser, s.password, "warehouse")
	s.must(err)
	s.repeat("sending parcels", func(_ context.Context, n int) error {
		return c.Request(fmt.Sprint("SEND\ndestination:parcels\n\nparcel ", n))
	})
}

func (s *site) httpClient() *http.Client {
	c := &http.Client{Transport: &http.Transport{TLSClientConfig: s.trusted.Clone()}}
	s.t.Cleanup(c.CloseIdleConnections)
	return c
}

func (s *site) awsLogin() aws.CredentialsProviderFunc {
	return func(context.Context) (aws.Credentials, error) {
		return aws.Credentials{AccessKeyID: appUser, SecretAccessKey: s.awsKey}, nil
	}
}

func (s *site) sqsTraffic() {
	c := sqs.New(sqs.Options{Region: "us-east-1", BaseEndpoint: new("https://" + s.addr("sqs")),
		HTTPClient: s.httpClient(), Credentials: s.awsLogin()})
	q, err := c.CreateQueue(s.ctx, &sqs.CreateQueueInput{QueueName: new("mails")})
	s.must(err)
	s.repeat("sending and receiving mails", func(ctx context.Context, n int) error {
		_, err := c.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: q.QueueUrl, MessageBody: new(fmt.Sprint("mail ", n))})
		if err != nil {
			return err
		}
		got, err := c.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: q.QueueUrl, WaitTimeSeconds: 1})
		if err != nil || len(got.Messages) == 0 {
			return err
		}
		_, err = c.DeleteMessage(ctx,
			&sqs.DeleteMessageInput{QueueUrl: q.QueueUrl, ReceiptHandle: got.Messages[0].ReceiptHandle})
		return err
	})
}

// pubsubTraffic adds two subscriptions to orders. One is read, and the filter of the other matches nothing.
func (s *site) pubsubTraffic() {
	conn, err := grpc.NewClient(s.addr("pubsub"), grpc.WithNoProxy(),
		grpc.WithTransportCredentials(credentials.NewTLS(s.appTLS)))
	s.must(err)
	s.t.Cleanup(func() { _ = conn.Close() })
	const topic, prefix = "projects/shop/topics/orders", "projects/shop/subscriptions/"
	c := pb.NewSubscriberClient(conn)
	s.ok(c.CreateSubscription(s.ctx, &pb.Subscription{Name: prefix + "shipping", Topic: topic}))
	s.ok(c.CreateSubscription(s.ctx, &pb.Subscription{Name: prefix + "express", Topic: topic,
		Filter: `attributes.speed = "express"`}))
	s.repeat("pulling orders", func(ctx context.Context, _ int) error {
		got, err := c.Pull(ctx, &pb.PullRequest{Subscription: prefix + "shipping", MaxMessages: 100})
		if len(got.GetReceivedMessages()) == 0 {
			return err
		}
		done := &pb.AcknowledgeRequest{Subscription: prefix + "shipping"}
		for _, m := range got.ReceivedMessages {
			done.AckIds = append(done.AckIds, m.AckId)
		}
		_, err = c.Acknowledge(ctx, done)
		return err
	})
}

// kinesisTraffic writes to a stream whose first shard was split.
func (s *site) kinesisTraffic() {
	c := kinesis.New(kinesis.Options{Region: "us-east-1", BaseEndpoint: new("https://" + s.addr("kinesis")),
		HTTPClient: s.httpClient(), Credentials: s.awsLogin()})
	name := new("clicks")
	s.ok(c.CreateStream(s.ctx, &kinesis.CreateStreamInput{StreamName: name, ShardCount: new(int32(1))}))
	s.repeat("putting clicks", func(ctx context.Context, n int) error {
		_, err := c.PutRecord(ctx,
			&kinesis.PutRecordInput{StreamName: name, PartitionKey: new(fmt.Sprint(n)), Data: order(n)})
		return err
	})
	s.ok(c.UpdateShardCount(s.ctx, &kinesis.UpdateShardCountInput{StreamName: name, TargetShardCount: new(int32(2)),
		ScalingType: kinesistypes.ScalingTypeUniformScaling}))
}

// pulsarTraffic publishes to a topic of its own, and reads that and orders.
func (s *site) pulsarTraffic() {
	login, err := pulsar.NewAuthenticationBasic(appUser, s.password)
	s.must(err)
	c, err := pulsar.NewClient(pulsar.ClientOptions{URL: "pulsar+ssl://" + s.addr("pulsar"), TLSConfig: s.trusted.Clone(),
		Authentication: login, Logger: pulsarlog.DefaultNopLogger()})
	s.must(err)
	s.t.Cleanup(c.Close)
	s.createTopic("prices", 1, nil)
	producer, err := c.CreateProducer(pulsar.ProducerOptions{Topic: "prices", Name: "ticker"})
	s.must(err)
	s.repeat("sending prices", func(ctx context.Context, n int) error {
		_, err := producer.Send(ctx, &pulsar.ProducerMessage{Payload: fmt.Append(nil, 100+n%9)})
		return err
	})
	for topic, name := range map[string]string{"prices": "quotes", "orders": "analytics"} {
		consumer, err := c.Subscribe(pulsar.ConsumerOptions{Topic: topic, SubscriptionName: name, Name: name + "-1",
			Type: pulsar.Shared, SubscriptionInitialPosition: pulsar.SubscriptionPositionEarliest})
		s.must(err)
		s.t.Cleanup(consumer.Close)
		s.loops.Go(func() {
			for s.ctx.Err() == nil {
				if m, err := consumer.Receive(s.ctx); err == nil {
					_ = consumer.Ack(m) // it fails when the test ends
				}
			}
		})
	}
}

func (s *site) httpTraffic() {
	c, url := s.httpClient(), "https://"+s.addr("http")+"/v1/topics/orders/records"
	s.repeat("posting orders", func(ctx context.Context, n int) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, url,
			strings.NewReader(fmt.Sprintf(`{"key":"web","value":%s}`, order(n))))
		if err != nil {
			return err
		}
		req.SetBasicAuth(appUser, s.password)
		resp, err := c.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		return expect(resp.StatusCode == http.StatusOK, string(body), err)
	})
}

// markupName would add an element to a page that took it for HTML.
const markupName = `<img src=x id=injected>"'&amp;`

// markupTraffic puts markupName wherever clients choose a name.
func (s *site) markupTraffic() {
	s.must(s.admin.SetPassword(s.ctx, markupName, s.password))
	s.must(s.admin.CreateACLs(s.ctx,
		client.ACL{Resource: "group", Name: markupName, Principal: "User:" + markupName, Host: "*", Operation: "read"}))
	s.consumeInGroup(markupName, "orders")
	device := s.device(markupName)
	s.must(finished(device.Subscribe("sensors/"+markupName, 1, func(mqtt.Client, mqtt.Message) {})))
	s.must(finished(device.Publish("sensors/"+markupName, 1, true, markupName)))
	_, ch := s.amqpChannel(markupName)
	s.must(ch.QueueBind("archive", markupName, "amq.direct", false, nil))
	s.ok(ch.Consume("archive", markupName, true, false, false, false, nil))
}
