package e2e

import (
	"fmt"
	"net"
	"net/url"

	"github.com/eclipse/paho.golang/paho"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/awsjson"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// KEDA's scalers are one package with the clients of all its event sources, which is too large for a test. So this file
// sends the requests of its RabbitMQ scaler, and derives the metrics of its modes in the same way.

// scaled is what the scaler reads of a queue, or of all queues that match an expression.
type scaled struct{ messages, published, delivered float64 }

type kedaQueue struct {
	Messages int
	Stats    struct {
		Publish    struct{ Rate float64 } `json:"publish_details"`
		DeliverGet struct{ Rate float64 } `json:"deliver_get_details"`
	} `json:"message_stats"`
}

func (m *scaled) add(q kedaQueue) {
	m.messages += float64(q.Messages)
	m.published += q.Stats.Publish.Rate
	m.delivered += q.Stats.DeliverGet.Rate
}

func (s ratesSuite) scale(id api.BrokerID, queue string) (m scaled, _ error) {
	var q kedaQueue
	err := s.manage(id, "GET", "queues/%2F/"+url.QueryEscape(queue), &q)
	m.add(q)
	return m, err
}

// scaleByRegex has the operation sum. The scaler refuses a result with more than one page.
func (s ratesSuite) scaleByRegex(id api.BrokerID, expression string, pageSize int) (m scaled, _ error) {
	var page struct {
		Items []kedaQueue
		Pages int `json:"page_count"`
	}
	err := s.manage(id, "GET", fmt.Sprintf("queues/%%2F?page=1&use_regex=true&pagination=false&name=%s&page_size=%d",
		url.QueryEscape(expression), pageSize), &page)
	if page.Pages > 1 {
		return m, fmt.Errorf("the queues fill %d pages", page.Pages)
	}
	for _, q := range page.Items {
		m.add(q)
	}
	return m, err
}

// metrics returns the value of each mode. Both rates must be positive.
func (m scaled) metrics() map[string]float64 {
	return map[string]float64{"MessageRate": m.published, "DeliverGetRate": m.delivered,
		"PublishedToDeliveredRatio":    m.published / m.delivered,
		"ExpectedQueueConsumptionTime": (m.published - m.delivered + m.messages) / m.delivered}
}

// sqs makes a call about a queue.
func (s ratesSuite) sqs(action, queue string, request map[string]any, into any) {
	s.Helper()
	endpoint := "http://" + s.c.Broker(2).SQSAddr()
	request["QueueUrl"] = endpoint + "/000000000000/" + queue
	s.must(awsjson.SQS.At(endpoint).Call(s.Context(), action, request, into))
}

// work receives and deletes one message with SQS.
func (s ratesSuite) work(queue string) {
	s.Helper()
	var got struct {
		Messages []struct{ ReceiptHandle string }
	}
	for len(got.Messages) == 0 {
		s.sqs("ReceiveMessage", queue, map[string]any{"WaitTimeSeconds": 5, "VisibilityTimeout": 600}, &got)
	}
	s.sqs("DeleteMessage", queue, map[string]any{"ReceiptHandle": got.Messages[0].ReceiptHandle}, nil)
}

// feeder returns a function that sends a queue one message each with Kafka, SQS and MQTT.
func (s ratesSuite) feeder() func(queue string) {
	kafka, err := kgo.NewClient(kgo.SeedBrokers(s.c.Broker(1).KafkaAddr()), kgo.ProducerLinger(0))
	s.must(err)
	s.Cleanup(kafka.Close)
	conn, err := net.Dial("tcp", s.c.Broker(3).Addr("mqtt"))
	s.must(err)
	mqtt := paho.NewClient(paho.ClientConfig{Conn: conn})
	s.ok(mqtt.Connect(s.Context(), &paho.Connect{ClientID: "feeder", CleanStart: true}))
	s.Cleanup(func() { _ = mqtt.Disconnect(&paho.Disconnect{}) })
	return func(queue string) {
		s.must(kafka.ProduceSync(s.Context(), &kgo.Record{Topic: queue, Value: []byte("kafka")}).FirstErr())
		s.sqs("SendMessage", queue, map[string]any{"MessageBody": "sqs"}, nil)
		s.ok(mqtt.Publish(s.Context(), &paho.Publish{Topic: "$topic/" + queue + "/key", QoS: 1, Payload: []byte("mqtt")}))
	}
}

// testKEDA feeds two queues three times as fast as it drains them. No message passes through AMQP.
func testKEDA(s ratesSuite) {
	queues := []string{"jobs-a", "jobs-b"}
	for i, name := range queues {
		s.c.CreateTopic(name, int32(1+2*i), 3, "queue", "true")
		s.c.AwaitPreferred(name)
	}
	feed, rounds := s.feeder(), 1
	for _, name := range queues {
		feed(name)
		s.work(name)
		s.await("queues/%2F/"+name, "messages=2 messages_ready=2"+counts("publish=3 deliver_get=1 ack=1"))
		s.ok(s.channel(1, "/").QueueDeclarePassive(name, true, false, false, false, nil)) // lists it
	}
	s.c.Eventually("the scaler's metrics", func() error {
		rounds++
		for _, name := range queues {
			feed(name)
			s.work(name)
		}
		one, err := s.scale(1, "jobs-b")
		if err == nil {
			err = one.checkGrowing(rounds)
		}
		if err != nil {
			return err
		}
		both, err := s.scaleByRegex(2, "^jobs-.$", 100)
		if err != nil {
			return err
		}
		return both.checkGrowing(2 * rounds)
	})
	for _, name := range queues {
		s.await("queues/%2F/"+name, counts(fmt.Sprintf("publish=%d deliver_get=%d ack=%[2]d", 3*rounds, rounds)))
	}
	if _, err := s.scaleByRegex(3, "^jobs-.$", 1); err == nil {
		s.Error("two queues fit on a page of one")
	}
}

// checkGrowing checks the metrics after some rounds of three messages in and one out.
func (m scaled) checkGrowing(rounds int) error {
	if m.published <= 0 || m.delivered <= 0 || m.messages != float64(2*rounds) {
		return fmt.Errorf("after %d rounds: %+v", rounds, m)
	}
	metrics, most := m.metrics(), float64(rounds)/rate.Window.Seconds()+0.01
	ratio := metrics["PublishedToDeliveredRatio"]
	if metrics["MessageRate"] > 3*most || metrics["DeliverGetRate"] > most || ratio < 2.5 || ratio > 3.5 ||
		metrics["ExpectedQueueConsumptionTime"] < 2*rate.Window.Seconds() {
		return fmt.Errorf("after %d rounds: %v", rounds, metrics)
	}
	return nil
}

func testLeaderChange(s ratesSuite) {
	s.c.CreateTopic("moving", 1, 3, "queue", "true")
	s.c.AwaitPreferred("moving")
	s.ok(s.channel(1, "/").QueueDeclarePassive("moving", true, false, false, false, nil))
	s.c.Produce("moving", 0, make([]string, 5000)...)
	s.await("queues/%2F/moving", counts("publish=5000"))
	s.c.Stop(s.c.Leader("moving", 0))
	sent := 0
	s.c.Eventually("a rate at the new leader", func() error {
		s.c.Produce("moving", 0, "x")
		sent++
		m, err := s.scale(s.c.Running()[0], "moving")
		if m.published < 0 || m.published > float64(sent)/rate.Window.Seconds()+0.01 {
			s.Fatalf("%d messages have given a rate of %v", sent, m.published)
		}
		if err == nil && m.published == 0 {
			return fmt.Errorf("got %+v", m)
		}
		return err
	})
}
