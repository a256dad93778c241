package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

const floodTopic, floodPartitions = "flood", 12

// flood writes through one protocol as fast as the brokers allow.
type flood struct {
	connections, senders int // senders are for each connection
	// dial returns a function that writes one message and waits for its acknowledgement.
	dial func(w *workload, broker int) (send func(context.Context) error, err error)
}

var floods = map[string]flood{
	"kafka": {6, 64, floodKafka}, "amqp": {6, 64, floodAMQP}, "mqtt": {12, 16, floodMQTT}, "http": {3, 16, floodHTTP},
}

var floodValue = make([]byte, 200)

// floodKafka sends small batches in overlapping requests.
func floodKafka(w *workload, _ int) (func(context.Context) error, error) {
	k, err := w.dialKafka(appUser+"@"+w.name, kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return nil, err
	}
	w.cleanup(k.Close)
	return func(ctx context.Context) error {
		return k.ProduceSync(ctx, &kgo.Record{Topic: floodTopic, Key: []byte(rand.Text()), Value: floodValue}).FirstErr()
	}, nil
}

func floodAMQP(w *workload, broker int) (func(context.Context) error, error) {
	conn, err := w.dialAMQP(broker)
	if err != nil {
		return nil, err
	}
	ch, err := conn.Channel()
	if err != nil {
		return nil, err
	}
	queue, err := ch.QueueDeclare(fmt.Sprint("flood-", broker), true, false, false, false, nil)
	return func(context.Context) error {
		return publishConfirmed(ch, "", queue.Name, amqp.Publishing{Body: floodValue, DeliveryMode: amqp.Persistent})
	}, errors.Join(err, ch.Confirm(false))
}

func floodMQTT(w *workload, broker int) (func(context.Context) error, error) {
	id := rand.Text()
	device, err := w.dialMQTT(w.ctx, broker, id)
	return func(ctx context.Context) error { return awaitToken(ctx, device.Publish(id, 1, false, floodValue)) }, err
}

func floodHTTP(w *workload, broker int) (func(context.Context) error, error) {
	transport := &http.Transport{TLSClientConfig: w.serverTLS.Clone(), MaxIdleConnsPerHost: 100}
	w.cleanup(transport.CloseIdleConnections)
	web, login := &http.Client{Transport: transport}, http.Request{Header: http.Header{}}
	login.SetBasicAuth(appUser+"@"+w.name, w.password)
	return func(ctx context.Context) error {
		resp, err := openWeb(ctx, web, http.MethodPost, w.addrs["http"][broker]+"/v1/topics/"+floodTopic+"/records",
			fmt.Sprintf(`{"key":%q,"value":1}`, rand.Text()), login.Header)
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, resp.Body)
		return errors.Join(err, resp.Body.Close())
	}, nil
}
