package e2e

import (
	"fmt"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/rate"
)

func (s ratesSuite) get(ch *amqp.Channel, queue string, noAck bool) amqp.Delivery {
	s.Helper()
	d, found, err := ch.Get(queue, noAck)
	if err != nil || !found {
		s.Fatalf("nothing from %s: %v", queue, err)
	}
	return d
}

func (s ratesSuite) consume(ch *amqp.Channel, queue string, noAck bool, arguments amqp.Table) <-chan amqp.Delivery {
	s.Helper()
	deliveries, err := ch.Consume(queue, "tag", noAck, false, false, false, arguments)
	s.must(err)
	return deliveries
}

func testDeliveries(s ratesSuite) {
	for name, durable := range map[string]bool{"durable": true, "volatile": false} {
		path, ch := "queues/%2F/"+name, s.channel(2, "/")
		s.ok(s.channel(1, "/").QueueDeclare(name, durable, false, false, false, nil))
		s.await(path, "message_stats=<nil> message_bytes=0 messages_details.rate=0")
		s.publish(ch, "", name, false, 4)
		s.must(s.get(ch, name, false).Nack(false, true))
		held := s.get(ch, name, false)
		s.await(path, "message_bytes_ready>0 message_bytes_unacknowledged>0")
		if !durable {
			s.await(path, "message_bytes=20 message_bytes_ready=15 message_bytes_unacknowledged=5")
		}
		s.must(held.Ack(false))
		s.get(ch, name, true)
		deliveries := s.consume(ch, name, false, nil)
		s.must((<-deliveries).Ack(false))
		s.must((<-deliveries).Reject(false))
		s.must(ch.Cancel("tag", false))
		if _, found, err := ch.Get(name, false); found || err != nil {
			s.Fatalf("the queue is not empty: %v", err)
		}
		s.publish(ch, "", name, false, 3)
		s.ok(ch.QueuePurge(name, false)) // a purge is no delivery
		s.publish(ch, "", name, false, 1)
		<-s.consume(ch, name, true, nil)
		s.await(path, "messages=0"+counts("publish=8 get=2 get_no_ack=1 get_empty=1 deliver=2 deliver_no_ack=1 "+
			"deliver_get=6 redeliver=1 ack=2"))
		s.await(path+"?disable_stats=true", "message_stats=<nil> messages_details=<nil> consumer_details.0.active=true")
		s.await(path+"?lengths_age=60&lengths_incr=5&msg_rates_age=60&msg_rates_incr=5",
			"messages_details.samples.0.timestamp>0"+counts("ack_details.samples.0.sample=2"))

		s.ok(ch.QueueDelete(name, false, false, false))
		s.ok(ch.QueueDeclare(name, durable, false, false, false, nil))
		s.await(path, "messages=0 message_stats=<nil>")
	}
}

func testExchanges(s ratesSuite) {
	s.must(s.manage(1, "PUT", "vhosts/shop", nil))
	first, second := s.channel(1, "shop"), s.channel(2, "shop")
	s.must(first.ExchangeDeclare("orders", "direct", true, false, false, false, nil))
	for _, queue := range []string{"a", "b"} {
		s.ok(first.QueueDeclare(queue, false, false, false, false, nil))
		s.must(first.QueueBind(queue, "key", "orders", false, nil))
	}
	s.publish(first, "orders", "key", false, 2)
	s.publish(second, "orders", "key", false, 3)
	s.publish(second, "orders", "none", true, 1)
	s.publish(first, "", "none", false, 2)
	s.publish(second, "", "a", false, 1)
	s.get(first, "b", true)
	s.await("exchanges/shop/orders", counts("publish_in=6 publish_out=10"))
	s.await("exchanges/shop/amq.default", counts("publish_in=3 publish_out=1"))
	s.await("exchanges/shop/amq.topic", "message_stats=<nil>")
	s.await("vhosts/shop", "messages=10"+counts("publish=9 confirm=9 return_unroutable=1 drop_unroutable=2 deliver_get=1"))
	s.await("overview", "rates_mode=basic"+counts("return_unroutable=1 drop_unroutable=2"))

	s.c.Eventually("rates, and the order by rate", func() error {
		s.publish(first, "amq.fanout", "", false, 1)
		s.publish(first, "", "a", false, 1)
		s.publish(first, "orders", "none", false, 12)
		var list, queue any
		s.must(s.manage(3, "GET", "exchanges/shop?sort=message_stats.publish_in_details.rate&sort_reverse=true", &list))
		s.must(s.manage(3, "GET", "queues/shop/a", &queue))
		return check(map[string]any{"list": list, "queue": queue},
			"list.0.name=orders list.0.message_stats.publish_in_details.rate>0 queue.messages_details.rate>0")
	})

	s.must(first.ExchangeDelete("orders", false, false))
	s.must(first.ExchangeDeclare("orders", "direct", true, false, false, false, nil))
	s.await("exchanges/shop/orders", "message_stats=<nil>")
}

func testStream(s ratesSuite) {
	s.ok(s.channel(1, "/").QueueDeclare("events", true, false, false, false, amqp.Table{"x-queue-type": "stream"}))
	s.publish(s.channel(2, "/"), "", "events", false, 1)
	s.c.Produce("events", 0, "b", "c")
	for _, id := range s.c.Running() {
		ch := s.channel(id, "/")
		s.must(ch.Qos(10, 0, false))
		deliveries := s.consume(ch, "events", false, amqp.Table{"x-stream-offset": "first"})
		<-deliveries
		s.must((<-deliveries).Ack(true))
		<-deliveries
		s.must(ch.Cancel("tag", false))
	}
	s.await("queues/%2F/events", counts("publish=3 deliver=9 ack=6"))
}

// testSubscription reads the rates where the console does.
func testSubscription(s ratesSuite) {
	s.c.CreateTopic("wide", 2, 3, "queue", "true")
	s.c.AwaitPreferred("wide")
	b, ref := s.c.Broker(1), api.QueueRef{Queue: "wide", Subscription: "audit"}
	subscribe := func() { s.must(b.SeekQueue(s.Context(), ref, api.QueuePosition{Kind: api.PositionEarliest})) }
	want := func(totals string) {
		s.c.Eventually("the totals of the subscription", func() error {
			list, err := readers.Of(s.Context(), s.c.Broker(2), readers.ListRequest{Topic: "wide", Name: "audit"})
			if err != nil || len(list.Readers) != 1 {
				return fmt.Errorf("got %+v, %v", list, err)
			}
			r := list.Readers[0].Rates
			got := fmt.Sprint(r.Of(rate.Published).Total, r.Deliveries().Total, r.Of(rate.Acknowledged).Total)
			if got != totals {
				return fmt.Errorf("got %s, want %s", got, totals)
			}
			return nil
		})
	}
	subscribe()
	s.c.Produce("wide", 0, "a", "b")
	s.c.Produce("wide", 1, "c")
	for left := 3; left > 0; {
		got, err := b.ReceiveMessages(s.Context(), api.ReceiveRequest{QueueRef: ref, Max: 1, Wait: rate.Window})
		s.must(err)
		for _, d := range got {
			settlement := []api.Settlement{{Token: d.Token, Verb: api.SettleAccept}}
			s.ok(b.SettleMessages(s.Context(), ref, settlement))
			s.ok(b.SettleMessages(s.Context(), ref, settlement)) // a repetition does not count
			left--
		}
	}
	want("3 3 3")
	s.must(b.DropSubscription(s.Context(), ref))
	subscribe()
	want("3 0 0")
}

func testConnection(s ratesSuite) {
	s.must(s.manage(1, "PUT", "vhosts/alone", nil))
	ch := s.channel(2, "alone")
	s.publish(ch, "", "none", false, 1)
	s.await("vhosts/alone/connections", "0.recv_oct>0 0.send_oct>0")
}

func testChannel(s ratesSuite) {
	s.must(s.manage(1, "PUT", "vhosts/metered", nil))
	const path = "vhosts/metered/channels"
	ch := s.channel(2, "metered")
	s.ok(ch.QueueDeclare("q", false, false, false, false, nil))
	s.await(path, "0.number=1 0.message_stats=<nil>")
	s.publish(ch, "", "q", false, 3)
	s.publish(ch, "", "none", true, 1)
	s.publish(ch, "", "none", false, 2)
	s.must(s.get(ch, "q", false).Nack(false, true))
	s.get(ch, "q", true)
	deliveries := s.consume(ch, "q", false, nil)
	<-deliveries
	s.must((<-deliveries).Ack(true))
	want := counts("publish=6 confirm=6 return_unroutable=1 drop_unroutable=2 get=1 get_no_ack=1 deliver=2 " +
		"deliver_get=4 redeliver=1 ack=2")
	s.await(path, strings.ReplaceAll(want, " ", " 0."))
	s.await(path+"?disable_stats=true", "0.number=1 0.message_stats=<nil>")
	s.c.Eventually("the rate of the channel", func() error {
		s.publish(ch, "", "none", false, 1)
		var list any
		s.must(s.manage(3, "GET", path, &list))
		return check(list, "0.message_stats.publish_details.rate>0")
	})
}
