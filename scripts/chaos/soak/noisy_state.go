package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"

	flotillav1 "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// pushState makes brokers keep as much as they will. It uses the second broker, whose request memory is free.
func (n *noisyTenant) pushState() error {
	for client := range 4 {
		if err := n.pushCoordinators(client); err != nil {
			return err
		}
	}
	return errors.Join(n.pushSchemas(), n.pushAMQP(), n.pushMQTT(), n.pushCalls())
}

func commitOffsets(ctx context.Context, k *kgo.Client, group, topic string, partitions int32, metadata string) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Topics = group, []kmsg.OffsetCommitRequestTopic{{Topic: topic}}
	for p := range partitions {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions,
			kmsg.OffsetCommitRequestTopicPartition{Partition: p, Metadata: &metadata})
	}
	resp, err := req.RequestWith(ctx, k)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func initTransactions(ctx context.Context, k *kgo.Client, id string) error {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &id, 10_000
	resp, err := req.RequestWith(ctx, k)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

func (n *noisyTenant) pushCoordinators(client int) error {
	k, err := n.kafkaWithoutRetries()
	if err != nil {
		return err
	}
	// unlessFirst skips names that the first broker coordinates: there, the tenant's own requests are in the way.
	unlessFirst := func(ctx context.Context, name string, f func() error) error {
		found, err := (&kmsg.FindCoordinatorRequest{CoordinatorKey: name}).RequestWith(ctx, k.SeedBrokers()[1])
		if err != nil || found.NodeID == 1 {
			return err
		}
		return f()
	}
	n.push(fmt.Sprint("groups of client ", client), time.Millisecond, func(ctx context.Context, i int) error {
		group := fmt.Sprint(client, "-", i)
		return unlessFirst(ctx, group, func() error {
			return commitOffsets(ctx, k, group, noisyTopic, noisyPartitions, strings.Repeat("m", 4096))
		})
	})
	n.push(fmt.Sprint("IDs of client ", client), 10*time.Millisecond, func(ctx context.Context, i int) error {
		id := fmt.Sprintf("%d-%0500d", client, i)
		return unlessFirst(ctx, id, func() error { return initTransactions(ctx, k, id) })
	})
	return nil
}

// pushSchemas registers short schemas that take 8 MB each when they are parsed.
func (n *noisyTenant) pushSchemas() error {
	transport := &http.Transport{TLSClientConfig: n.certificate.Clone()}
	n.cleanup(transport.CloseIdleConnections)
	c, err := sr.NewClient(sr.URLs("https://"+n.addrs["registry"][1]), sr.HTTPClient(&http.Client{Transport: transport}))
	if err != nil {
		return err
	}
	n.push("schemas", 300*time.Millisecond, func(ctx context.Context, i int) error {
		s := sr.Schema{Type: sr.TypeJSON, Schema: fmt.Sprintf(`{"pattern":"^\\pL{950}%d$"}`, i)}
		_, err := c.RegisterSchema(ctx, fmt.Sprint(i), s, -1, -1)
		return err
	})
	return nil
}

// dialAMQP connects to one broker as the user of the workload's own tenant.
func (w *workload) dialAMQP(broker int) (*amqp.Connection, error) {
	conn, err := amqp.DialConfig("amqps://"+w.addrs["amqp"][broker], amqp.Config{TLSClientConfig: w.serverTLS.Clone(),
		SASL: []amqp.Authentication{&amqp.PlainAuth{Username: appUser + "@" + w.name, Password: w.password}}})
	if err == nil {
		w.cleanup(func() { _ = conn.CloseDeadline(time.Now().Add(time.Second)) })
	}
	return conn, err
}

// withReplyQueue calls f with a new exclusive queue on a channel with confirms.
func withReplyQueue(conn *amqp.Connection, arguments amqp.Table, f func(*amqp.Channel, string) error) error {
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	defer func() { _ = ch.Close() }()
	if err := ch.Confirm(false); err != nil {
		return err
	}
	q, err := ch.QueueDeclare("", false, false, true, false, arguments)
	if err != nil {
		return err
	}
	return f(ch, q.Name)
}

func publishConfirmed(ch *amqp.Channel, exchange, key string, m amqp.Publishing) error {
	confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, m)
	if err != nil {
		return err
	}
	if accepted := confirm.Wait(); !accepted {
		return errors.New("the message was refused")
	}
	return nil
}

func (n *noisyTenant) pushAMQP() error {
	conn, err := n.dialAMQP(1)
	if err != nil {
		return err
	}
	var mu sync.Mutex // guards conn
	// withQueue connects again if the broker has disconnected the client.
	withQueue := func(arguments amqp.Table, f func(*amqp.Channel, string) error) error {
		mu.Lock()
		defer mu.Unlock()
		if conn.IsClosed() {
			next, err := n.dialAMQP(1)
			if err != nil {
				return err
			}
			conn = next
		}
		return withReplyQueue(conn, arguments, f)
	}
	n.push("full reply queues", 10*time.Millisecond, func(context.Context, int) error {
		return withQueue(amqp.Table{"padding": strings.Repeat("p", 30_000)},
			func(ch *amqp.Channel, queue string) error {
				return publishConfirmed(ch, "", queue, amqp.Publishing{Body: make([]byte, 200_000)})
			})
	})
	n.push("wildcard bindings", 500*time.Millisecond, func(_ context.Context, i int) error {
		return withQueue(nil, func(ch *amqp.Channel, queue string) error {
			key := fmt.Sprint(strings.Repeat("a.", i%40), strings.Repeat("#.*.", 40), i)
			if err := ch.QueueBind(queue, key, "amq.topic", false, nil); err != nil {
				return err
			}
			var copies []any
			for c := range min(4*i, 120) {
				copies = append(copies, fmt.Sprint(strings.Repeat("a.", 120), "c", c))
			}
			return publishConfirmed(ch, "amq.topic", "a", amqp.Publishing{Headers: amqp.Table{"CC": copies}})
		})
	})
	return nil
}

// dialMQTT connects to one broker as the user of the workload's own tenant.
func (w *workload) dialMQTT(ctx context.Context, broker int, id string) (mqtt.Client, error) {
	c := mqtt.NewClient(mqtt.NewClientOptions().AddBroker("tls://" + w.addrs["mqtt"][broker]).SetClientID(id).
		SetTLSConfig(w.serverTLS.Clone()).SetUsername(appUser + "@" + w.name).SetPassword(w.password).
		SetProtocolVersion(4).SetAutoReconnect(false))
	w.cleanup(func() { c.Disconnect(100) })
	return c, awaitToken(ctx, c.Connect())
}

func subscribeMQTT(ctx context.Context, c mqtt.Client, filters map[string]byte) error {
	token := c.SubscribeMultiple(filters, nil)
	if err := awaitToken(ctx, token); err != nil {
		return err
	}
	for _, granted := range token.(*mqtt.SubscribeToken).Result() {
		if granted > 2 {
			return errors.New("the subscription was refused")
		}
	}
	return nil
}

func (n *noisyTenant) pushMQTT() error {
	var sessions [16]mqtt.Client
	for i := range sessions {
		var err error
		if sessions[i], err = n.dialMQTT(n.ctx, 1, fmt.Sprint(i)); err != nil {
			return err
		}
	}
	n.push("sets of deep MQTT filters", 50*time.Millisecond, func(ctx context.Context, i int) error {
		session := sessions[i%len(sessions)]
		if !session.IsConnected() {
			if err := awaitToken(ctx, session.Connect()); err != nil {
				return err
			}
		}
		filters := map[string]byte{}
		for f := range 50 {
			filters[fmt.Sprint(i, "-", f, strings.Repeat("/", 1000))] = 0
		}
		return subscribeMQTT(ctx, session, filters)
	})
	return nil
}

// pushCalls opens more gRPC streams than the third broker serves at a time, and sends nothing on them.
func (n *noisyTenant) pushCalls() error {
	const connections, streamsPerRound, streamsMax = 5, 40, 4400
	var clients []flotillav1.LogClient
	for range connections {
		conn, err := n.dialGRPC(2)
		if err != nil {
			return err
		}
		clients = append(clients, flotillav1.NewLogClient(conn))
	}
	n.push("rounds of gRPC streams", 200*time.Millisecond, func(_ context.Context, i int) error {
		if i*streamsPerRound >= streamsMax {
			return errors.New("all streams are open")
		}
		for range streamsPerRound {
			if _, err := clients[i%connections].ProduceStream(n.ctx); err != nil {
				return err
			}
		}
		return nil
	})
	return nil
}
