package readers

import (
	"fmt"
	"html"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/client"
)

func testFigures(parent suite) {
	began := time.Now()
	s := parent.newScene("orders")
	produced := time.Now()
	own := api.QueueRef{Queue: "orders"}
	s.accept(own, s.receive(own, 5)[:3]...)
	s.accept(s.ref("named"), s.receive(s.ref("named"), 12)...)
	s.accept(s.ref("pubsub"), s.receive(s.ref("pubsub"), 7)[:1]...)
	s.receive(s.ref("share"), 3)
	defer s.join("orders-share", true)()
	s.must(s.admin.CommitOffsets(s.Context(), "orders-group",
		map[client.TopicPartition]client.Commit{{Topic: "orders", Partition: 1}: {Offset: 3}}))
	defer s.join("orders-group", false)()
	s.consume(s.channel(), "orders-as-queue")
	s.consumePulsar("orders-pulsar", true)
	s.consumePulsar("tail", false)
	s.connectMQTT("elsewhere", "other/#").Close(mqtt.Disconnect{})
	s.connectMQTT("unmatched", "orders/never").Close(mqtt.Disconnect{})
	online := s.connectMQTT("online", mqtt.NamedPrefix+"orders")
	defer online.Close(mqtt.Disconnect{})
	s.produce("orders", 1)
	sent := 0
	s.c.Eventually("two MQTT deliveries", func() error {
		deliveries, err := online.Next(s.Context())
		sent += len(deliveries)
		if sent < 2 {
			return fmt.Errorf("%d: %v", sent, err)
		}
		return nil
	})

	asked := time.Now()
	list := s.await("orders", "",
		"consumer-group orders-group kafka 12 -1 1",
		"kinesis-consumer orders-kinesis kinesis -1 -1 -1",
		"mqtt-session online mqtt 3 2 1",
		"mqtt-session orders-mqtt mqtt 15 0 0",
		"mqtt-session unmatched mqtt 0 0 0",
		"mqtt-shared-subscription $share/team/orders/# mqtt 15 0 0",
		"pubsub-subscription orders-pubsub pubsub 14 6 -1",
		"pulsar-reader tail pulsar 5 5 1",
		"pulsar-subscription orders-pulsar pulsar 15 5 1",
		"queue orders any 12 2 -1",
		"share-group orders-share kafka 15 3 1",
		"subscription orders-as-queue any 15 15 1",
		"subscription orders-named any 3 0 -1")
	page := s.get(2, "/topic?name=orders")
	for _, r := range list.Readers {
		least, most := asked.Sub(produced)-time.Millisecond, time.Since(began)+time.Millisecond
		switch r.Name {
		case "orders-kinesis":
			least, most = -time.Millisecond, -time.Millisecond
		case "unmatched":
			least, most = 0, 0
		case "online", "orders-named": // they have only the last records
			least, most = 0, time.Since(produced)+time.Millisecond
		}
		if r.OldestAge < least || r.OldestAge > most {
			s.Errorf("the oldest message of %s is %v old, want from %v to %v", r.Name, r.OldestAge, least, most)
		}
		if !strings.Contains(page, html.EscapeString(r.Name)+"</") {
			s.Errorf("the console does not show %s", r.Name)
		}
	}
	s.await("orders", "nobody")
	_, err := s.admin.ListReaders(s.Context(), "nosuch", "")
	s.refused(err, client.CodeUnknownTopicOrPartition, "nosuch")
}
