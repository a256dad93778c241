package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/pulsar"
)

// stalledReader is a client that asks for much and then stops reading.
type stalledReader struct {
	listener    string
	connections int
	// request is all that a connection sends. answer is a text that shows that the broker has begun to serve it.
	request, answer string
}

func repeatFor(count int, f func(i int) string) string {
	var text strings.Builder
	for i := range count {
		text.WriteString(f(i))
	}
	return text.String()
}

func (n *noisyTenant) stalledReaders() []stalledReader {
	login := map[string]string{}
	for _, l := range n.listeners() {
		login[l.name] = l.login
	}
	send := func(method, path, header, body string) string {
		return fmt.Sprintf("%s %s HTTP/1.1\r\nHost: 127.0.0.1\r\n%s\r\nContent-Length: %d\r\n\r\n%s",
			method, path, header, len(body), body)
	}
	const asJSON = "Content-Type: application/json"
	sqs := func(action, body string) string {
		return send("POST", "/", "Content-Type: application/x-amz-json-1.0\r\nX-Amz-Target: AmazonSQS."+action, body)
	}
	selector := strings.Repeat("a=1 OR ", 1100) + "a=1"
	const subscription = "/v1/projects/soak/subscriptions/stalled"
	return []stalledReader{
		{"kafka", 50, strings.Repeat(fetchOfNoise(), 20), noisyTopic},
		{"http", 100, send("GET", "/v1/topics/"+noisyTopic+"/events?offset=earliest", asJSON, ""), "data:"},
		{"stomp", 16, login["stomp"] + repeatFor(40, func(i int) string {
			return fmt.Sprintf("SUBSCRIBE\nid:%d\nreceipt:r\ndestination:/topic/alerts\nselector:%s\n\n\x00", i, selector)
		}), "RECEIPT"},
		{"amqp", 8, login["amqp"] + repeatFor(2000, func(i int) string {
			return "\x01" + bigEndian(uint32(i + 1))[2:] + sized("\x00\x14\x00\x0a\x00") + "\xce" // channel.open
		}), "\x00\x14\x00\x0b"},
		{"pulsar", 8, login["pulsar"] + repeatFor(200, func(i int) string {
			topic := fmt.Sprint("persistent://public/default/", noisyTopic, "-partition-", i%noisyPartitions)
			id := uint64(i)
			subscribe := &pulsar.Subscribe{Topic: topic, Subscription: fmt.Sprint("stalled-", i), Type: pulsar.Shared,
				ConsumerID: id, RequestID: id, Durable: new(false), Earliest: true}
			return string(pulsar.Frame(subscribe)) + string(pulsar.Frame(&pulsar.Flow{ConsumerID: id, Permits: 1000}))
		}), "\x08\x0d"}, // SUCCESS
		{"mqtt", 50, login["mqtt"] + "\x82\x06\x00\x01\x00\x01#\x01", "\x90\x03\x00\x01\x01"}, // SUBSCRIBE; SUBACK
		{"sqs", 200, sqs("CreateQueue", `{"QueueName":"idle"}`) +
			sqs("ReceiveMessage", `{"QueueUrl":"https://127.0.0.1/000000000000/idle","WaitTimeSeconds":20}`), "QueueUrl"},
		{"pubsub", 50, send("PUT", subscription, asJSON, `{"topic":"projects/soak/topics/`+noisyTopic+`"}`) +
			strings.Repeat(send("POST", subscription+":pull", asJSON, `{"maxMessages":1000}`), 10), "receivedMessages"},
		{"console", 30, strings.Repeat(send("GET", "/records?topic="+noisyTopic, "Accept: text/html", ""), 5), "200 OK"},
	}
}

// fetchOfNoise asks for all records of the noisy tenant.
func fetchOfNoise() string {
	topic := kmsg.FetchRequestTopic{Topic: noisyTopic}
	for p := range int32(noisyPartitions) {
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.Partition, partition.PartitionMaxBytes = p, 50<<20
		topic.Partitions = append(topic.Partitions, partition)
	}
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MaxBytes, req.Topics = 11, 50<<20, []kmsg.FetchRequestTopic{topic}
	req.SessionEpoch = 0 // asks for a fetch session
	return string(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
}

// pushReaders writes large records, and keeps readers of every kind stalled. Each round uses another broker.
func (n *noisyTenant) pushReaders() error {
	k, err := n.dialKafka(noisyUser, kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	n.cleanup(k.Close)
	value := bytes.Repeat([]byte("noise"), 80_000)
	n.push("large records", 500*time.Millisecond, func(ctx context.Context, i int) error {
		r := &kgo.Record{Topic: noisyTopic, Key: fmt.Append(nil, "noise/", i), Value: value}
		return k.ProduceSync(ctx, r).FirstErr()
	})
	for index, r := range n.stalledReaders() {
		served := n.counter("stalled " + r.listener + " readers")
		n.loop(time.Second, func(round int) error {
			err := n.stall(n.addrOf(r.listener, (index+round)%replicas), r, served)
			if err != nil && n.ctx.Err() == nil {
				n.clientErrors.add(fmt.Errorf("stalled %s readers: %w", r.listener, err))
			}
			return nil
		})
	}
	return nil
}

// stall opens the connections of a reader, counts those that get their answer, and closes all of them after a while.
func (n *noisyTenant) stall(addr string, r stalledReader, served *counter) error {
	ctx, closeAll := context.WithTimeout(n.ctx, 15*time.Second)
	defer closeAll()
	dialer := tls.Dialer{Config: n.tlsFor(r.request)}
	var readers errgroup.Group
	for range r.connections {
		conn, err := dialer.DialContext(ctx, "tcp", addr)
		if err != nil {
			break // the reader is at its share of the connections
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		readers.Go(func() error {
			if _, err := io.WriteString(conn, r.request); err != nil {
				return err
			}
			if err := readUntil(conn, r.answer); err != nil {
				return err
			}
			served.Add(1)
			return nil
		})
	}
	<-ctx.Done()
	return readers.Wait()
}

// readUntil gives up if the first 16 KiB lack the text.
func readUntil(conn io.Reader, text string) error {
	seen := make([]byte, 0, 16<<10)
	for !bytes.Contains(seen, []byte(text)) {
		n, err := conn.Read(seen[len(seen):cap(seen)])
		if err != nil || n == 0 {
			return fmt.Errorf("no %q, but %.300q", text, seen[max(len(seen)-300, 0):])
		}
		seen = seen[:len(seen)+n]
	}
	return nil
}
