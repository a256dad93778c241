package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/eclipse/paho.golang/paho"
	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/client"
)

const (
	// mqttEvents is the number of events, at the end of the file, that are written through MQTT.
	mqttEvents = 200
	amqpQueue  = "delays"
	sqsQueue   = "billing"
	sqsWorkers = 16
)

// listeners are those that the brokers need for this file.
var listeners = []string{"mqtt", "amqp", "sqs"}

// otherProtocols writes the last events through MQTT, and then reads all events through AMQP and through SQS.
func (st *stage) otherProtocols(ctx context.Context, all []event) error {
	if err := st.writeMQTT(ctx, all[len(st.events):]); err != nil {
		return fmt.Errorf("writing through MQTT: %w", err)
	}
	st.tell("An MQTT client published the last %d flights to $topic/%s/AIRPORT.", len(all)-len(st.events), topic)

	got, err := st.readAMQP(ctx, len(all))
	if err == nil {
		err = verifyDeliveries(all, got, true).err()
	}
	if err != nil {
		return fmt.Errorf("reading through AMQP: %w", err)
	}
	st.tell("A RabbitMQ client consumed all %d from the queue %q, each airport's in order.", len(got), amqpQueue)

	got, err = st.readSQS(ctx, len(all))
	if err == nil {
		err = verifyDeliveries(all, got, false).err()
	}
	if err != nil {
		return fmt.Errorf("reading through SQS: %w", err)
	}
	st.tell("%d SQS workers received and deleted all %d from the queue %q.", sqsWorkers, len(got), sqsQueue)
	st.detail("(Both queues are subscriptions to the topic: no record was copied.)")
	return nil
}

func (st *stage) writeMQTT(ctx context.Context, events []event) error {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", st.cluster.ListenerAddrs("mqtt")[0])
	if err != nil {
		return err
	}
	c := paho.NewClient(paho.ClientConfig{Conn: socket, PacketTimeout: stallTimeout})
	if _, err := c.Connect(ctx, &paho.Connect{ClientID: "demo", CleanStart: true}); err != nil {
		return errors.Join(err, socket.Close())
	}
	for i := 0; i < len(events) && err == nil; i++ {
		st.progress()
		e := events[i]
		_, err = c.Publish(ctx, &paho.Publish{Topic: "$topic/" + topic + "/" + e.key, QoS: 1, Payload: []byte(e.line)})
	}
	return errors.Join(err, c.Disconnect(&paho.Disconnect{}))
}

// readAMQP declares a queue on the topic, and consumes until it has n messages.
func (st *stage) readAMQP(ctx context.Context, n int) (got []event, err error) {
	conn, err := amqp.Dial("amqp://guest:guest@" + st.cluster.ListenerAddrs("amqp")[1] + "/")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	ch, err := conn.Channel()
	if err != nil {
		return nil, err
	}
	if _, err := ch.QueueDeclare(amqpQueue, true, false, false, false, amqp.Table{"x-source-topic": topic}); err != nil {
		return nil, err
	}
	if err := ch.Qos(500, 0, false); err != nil {
		return nil, err
	}
	deliveries, err := ch.ConsumeWithContext(ctx, amqpQueue, "", false, false, false, false, nil)
	for err == nil && len(got) < n {
		d, open := <-deliveries
		if !open {
			return nil, errors.Join(errors.New("the consumer was closed"), context.Cause(ctx))
		}
		got = append(got, event{key: fmt.Sprint(d.Headers["x-record-key"]), line: string(d.Body)})
		st.progress()
		err = d.Ack(false)
	}
	return got, err
}

// readSQS makes a subscription a queue, and runs workers until they have n different messages.
func (st *stage) readSQS(ctx context.Context, n int) ([]event, error) {
	if err := st.client.Subscription(topic, sqsQueue).CreateAsQueue(ctx, client.SubscriptionQueueSpec{}); err != nil {
		return nil, err
	}
	// A broker that stops waits for connections that have not sent a request yet.
	connections := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: sqsWorkers}}
	defer connections.CloseIdleConnections()
	// The SDK is configured in code, so it loads no credentials or endpoints from its environment.
	c := sqs.New(sqs.Options{Region: "us-east-1", BaseEndpoint: new("http://" + st.cluster.ListenerAddrs("sqs")[2]),
		HTTPClient: connections,
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: "demo", SecretAccessKey: "demo"}, nil
		})})
	queue, err := c.GetQueueUrl(ctx, &sqs.GetQueueUrlInput{QueueName: new(sqsQueue)})
	if err != nil {
		return nil, err
	}
	in := &inbox{ids: map[string]bool{}, progress: st.progress}
	workers, ctx := errgroup.WithContext(ctx)
	for range sqsWorkers {
		workers.Go(func() (err error) {
			for err == nil && in.count() < n {
				err = workSQS(ctx, c, queue.QueueUrl, in)
			}
			return err
		})
	}
	err = workers.Wait()
	return in.events, err
}

func workSQS(ctx context.Context, c *sqs.Client, url *string, in *inbox) error {
	out, err := c.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: url, MaxNumberOfMessages: 10, WaitTimeSeconds: 1,
		MessageSystemAttributeNames: []types.MessageSystemAttributeName{types.MessageSystemAttributeNameMessageGroupId}})
	if err != nil || len(out.Messages) == 0 {
		return err
	}
	done := &sqs.DeleteMessageBatchInput{QueueUrl: url}
	for i, m := range out.Messages {
		in.add(*m.MessageId, event{key: m.Attributes["MessageGroupId"], line: *m.Body})
		done.Entries = append(done.Entries,
			types.DeleteMessageBatchRequestEntry{Id: new(fmt.Sprint(i)), ReceiptHandle: m.ReceiptHandle})
	}
	deleted, err := c.DeleteMessageBatch(ctx, done)
	if err == nil && len(deleted.Failed) > 0 {
		return fmt.Errorf("deleting a message: %s", aws.ToString(deleted.Failed[0].Message))
	}
	return err
}

// inbox collects the messages of all workers. It leaves out those that are delivered again.
type inbox struct {
	progress func() // is called for each new message

	mu     sync.Mutex
	ids    map[string]bool
	events []event
}

func (in *inbox) add(id string, e event) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if !in.ids[id] {
		in.progress()
		in.ids[id] = true
		in.events = append(in.events, e)
	}
}

func (in *inbox) count() int {
	in.mu.Lock()
	defer in.mu.Unlock()
	return len(in.events)
}
