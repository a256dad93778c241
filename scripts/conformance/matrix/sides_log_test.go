package matrix

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/apache/pulsar-client-go/pulsar"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"
	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
)

func kafkaWriter(s *session) (writeFunc, error) {
	k, err := s.kafka()
	return func(m message) error {
		r := &kgo.Record{Topic: crossingTopic, Key: []byte(m.fields[key]), Value: []byte(m.body)}
		for name, value := range m.headers(key) {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
		}
		return k.ProduceSync(s.ctx, r).FirstErr()
	}, err
}

func kafkaReader(s *session) (readFunc, error) {
	k, err := s.kafka(kgo.ConsumeTopics(crossingTopic))
	return func() (list []message, _ error) {
		fetches := k.PollFetches(s.ctx)
		fetches.EachRecord(func(r *kgo.Record) {
			headers := map[string]string{}
			for _, h := range r.Headers {
				headers[h.Key] = string(h.Value)
			}
			list = append(list, received(string(r.Value), headers, map[field]string{key: string(r.Key)}))
		})
		return list, fetches.Err()
	}, err
}

func grpcWriter(s *session) (writeFunc, error) {
	c, err := s.grpc()
	return func(m message) error {
		r := &client.Record{Key: []byte(m.fields[key]), Value: []byte(m.body)}
		for name, value := range m.headers(key) {
			r.Headers = append(r.Headers, client.Header{Key: name, Value: []byte(value)})
		}
		return c.Queue(crossingTopic).Send(s.ctx, r)
	}, err
}

func grpcReader(s *session) (readFunc, error) {
	c, err := s.grpc()
	return func() (list []message, _ error) {
		messages, err := c.Subscription(crossingTopic, "for-grpc").Receive(s.ctx, 100, patience)
		for _, m := range messages {
			headers := map[string]string{}
			for _, h := range m.Headers {
				headers[h.Key] = string(h.Value)
			}
			list = append(list, received(string(m.Value), headers, map[field]string{key: string(m.Key)}))
		}
		return list, err
	}, err
}

func httpWriter(s *session) (writeFunc, error) {
	api := s.rest("http", "/v1/topics/"+crossingTopic)
	return func(m message) error {
		body, err := json.Marshal(map[string]any{
			"key": m.fields[key], "value_base64": []byte(m.body), "headers": m.headers(key),
		})
		return errors.Join(err, api.call(s.ctx, "POST /records", string(body), nil))
	}, nil
}

func httpReader(s *session) (readFunc, error) {
	api := s.rest("http", "/v1/topics/"+crossingTopic)
	return func() (list []message, _ error) {
		var page struct {
			Records []struct {
				Key, Value string
				Binary     []byte `json:"value_base64"`
				Headers    []struct{ Name, Value string }
			}
		}
		err := api.call(s.ctx, "GET /records?max=100", "", &page)
		for _, r := range page.Records {
			headers := map[string]string{}
			for _, h := range r.Headers {
				headers[h.Name] = h.Value
			}
			list = append(list, received(r.Value+string(r.Binary), headers, map[field]string{key: r.Key}))
		}
		return list, err
	}, nil
}

func pulsarWriter(s *session) (writeFunc, error) {
	p, err := s.pulsarProducer(pulsar.ProducerOptions{Topic: crossingTopic})
	return func(m message) error {
		_, err := p.Send(s.ctx,
			&pulsar.ProducerMessage{Key: m.fields[key], Payload: []byte(m.body), Properties: m.headers(key)})
		return err
	}, err
}

func pulsarReader(s *session) (readFunc, error) {
	c, err := s.pulsar()
	if err != nil {
		return nil, err
	}
	consumer, err := c.Subscribe(pulsar.ConsumerOptions{Topic: crossingTopic, SubscriptionName: "for-pulsar"})
	return func() ([]message, error) {
		m, err := consumer.Receive(s.ctx)
		if err != nil {
			return nil, err
		}
		return []message{received(string(m.Payload()), m.Properties(), map[field]string{key: m.Key()})}, nil
	}, err
}

func pubsubWriter(s *session) (writeFunc, error) {
	c, err := s.pubsub(crossingTopic)
	return func(m message) error {
		_, err := c.topics.Publish(s.ctx, &pb.PublishRequest{Topic: c.topic,
			Messages: []*pb.PubsubMessage{{Data: []byte(m.body), OrderingKey: m.fields[key], Attributes: m.headers(key)}}})
		return err
	}, err
}

func pubsubReader(s *session) (readFunc, error) {
	c, err := s.pubsub(crossingTopic)
	if err != nil {
		return nil, err
	}
	sub := &pb.Subscription{Name: pubsubProject + "/subscriptions/for-pubsub", Topic: c.topic, AckDeadlineSeconds: 600}
	_, err = c.subscriptions.CreateSubscription(s.ctx, sub)
	err = unless("AlreadyExists", err)
	return func() (list []message, _ error) {
		out, err := c.subscriptions.Pull(s.ctx, &pb.PullRequest{Subscription: sub.Name, MaxMessages: 100})
		for _, r := range out.GetReceivedMessages() {
			m := r.Message
			list = append(list, received(string(m.Data), m.Attributes, map[field]string{key: m.OrderingKey}))
		}
		return list, err
	}, err
}

func kinesisWriter(s *session) (writeFunc, error) {
	k := s.kinesis()
	return func(m message) error {
		_, err := k.PutRecord(s.ctx,
			&kinesis.PutRecordInput{StreamName: new(crossingTopic), PartitionKey: new(m.fields[key]), Data: []byte(m.body)})
		return err
	}, nil
}

func kinesisReader(s *session) (readFunc, error) {
	k, stream := s.kinesis(), new(crossingTopic)
	shards, err := k.ListShards(s.ctx, &kinesis.ListShardsInput{StreamName: stream})
	if err != nil {
		return nil, err
	}
	var iterators []*string
	for _, shard := range shards.Shards {
		out, err := k.GetShardIterator(s.ctx, &kinesis.GetShardIteratorInput{StreamName: stream, ShardId: shard.ShardId,
			ShardIteratorType: types.ShardIteratorTypeTrimHorizon})
		if err != nil {
			return nil, err
		}
		iterators = append(iterators, out.ShardIterator)
	}
	return func() (list []message, _ error) {
		for i := range iterators {
			out, err := k.GetRecords(s.ctx, &kinesis.GetRecordsInput{ShardIterator: iterators[i]})
			if err != nil {
				return nil, err
			}
			iterators[i] = out.NextShardIterator
			for _, r := range out.Records {
				list = append(list, received(string(r.Data), nil, map[field]string{key: *r.PartitionKey}))
			}
		}
		return list, measure.Pause(s.ctx, retryPause)
	}, nil
}

// mqtt5 connects a client that passes its messages to a channel.
func (s *session) mqtt5(messages chan<- *paho.Publish) (*paho.Client, error) {
	socket, err := s.dial("mqtt")
	if err != nil {
		return nil, err
	}
	c := paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(socket),
		OnPublishReceived: []func(paho.PublishReceived) (bool, error){func(r paho.PublishReceived) (bool, error) {
			messages <- r.Packet
			return true, nil
		}}})
	_, err = c.Connect(s.ctx, &paho.Connect{ClientID: unique(), CleanStart: true, Username: s.user, UsernameFlag: true,
		Password: []byte(s.password), PasswordFlag: true})
	if err == nil {
		s.onClose(func() error { return c.Disconnect(&paho.Disconnect{}) })
	}
	return c, err
}

func mqttWriter(s *session) (writeFunc, error) {
	c, err := s.mqtt5(nil)
	return func(m message) error {
		p := &paho.PublishProperties{ContentType: m.fields[contentType], CorrelationData: []byte(m.fields[correlationID]),
			ResponseTopic: m.fields[replyTo], MessageExpiry: new(uint32(time.Until(m.expires()).Seconds()))}
		for name, value := range m.headers(key, contentType, correlationID, replyTo, expiry) {
			p.User.Add(name, value)
		}
		_, err := c.Publish(s.ctx, &paho.Publish{Topic: fmt.Sprint("$topic/", crossingTopic, "/", m.fields[key]), QoS: 1,
			Payload: []byte(m.body), Properties: p})
		return err
	}, err
}

func mqttReader(s *session) (readFunc, error) {
	messages := make(chan *paho.Publish, 1024)
	c, err := s.mqtt5(messages)
	if err != nil {
		return nil, err
	}
	_, err = c.Subscribe(s.ctx,
		&paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: "$topic/" + crossingTopic, QoS: 1}}})
	return func() ([]message, error) {
		m, err := next(s.ctx, messages)
		if err != nil {
			return nil, err
		}
		p, headers := m.Properties, map[string]string{}
		for _, u := range p.User {
			headers[u.Key] = u.Value
		}
		own := map[field]string{contentType: p.ContentType, correlationID: string(p.CorrelationData),
			replyTo: p.ResponseTopic, expiry: ""}
		if p.MessageExpiry != nil {
			own[expiry] = unixMs(time.Now().Add(time.Duration(*p.MessageExpiry) * time.Second))
		}
		return []message{received(string(m.Payload), headers, own)}, nil
	}, err
}
