package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/pulsar"
)

const (
	pulsarTopics                          = 3000
	sharingConsumers, sharedMessages      = 100, 500_000
	pulsarKeys, pulsarWindow, pulsarBytes = 10_000, 1000, 300
	pulsarDelayed, pulsarDelayedPerSecond = 1_000_000, 5000
)

func pulsarName(topic string) string { return "persistent://public/default/" + topic }

// connectPulsar connects until ctx ends. The result has the error.
func connectPulsar(ctx context.Context, addr string) *pulsar.Conn {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return &pulsar.Conn{Err: err}
	}
	context.AfterFunc(ctx, func() { _ = socket.Close() })
	c := pulsar.New(socket, time.Hour)
	pulsar.Ask[pulsar.Connected](c, &pulsar.Connect{ClientVersion: "aged", ProtocolVersion: 19})
	return c
}

// dialPulsar connects to the leader of a topic.
func (t *trial) dialPulsar(ctx context.Context, topic string) *pulsar.Conn {
	addrs := t.addrs("pulsar")
	c := connectPulsar(ctx, addrs[rand.IntN(len(addrs))])
	defer c.Close()
	answer := pulsar.Ask[pulsar.LookupResponse](c, &pulsar.Lookup{Topic: pulsarName(topic)})
	leader, found := strings.CutPrefix(answer.URL, "pulsar://")
	if !found {
		return &pulsar.Conn{Err: errors.Join(c.Err, errors.New("the lookup has failed"))}
	}
	return connectPulsar(ctx, leader)
}

// producePulsar sends messages once. message returns a body, and adds to its metadata.
func (t *trial) producePulsar(
	ctx context.Context, topic string, count int, message func(i int, metadata *pulsar.Metadata) string,
) error {
	ctx, disconnect := context.WithCancel(ctx)
	defer disconnect()
	c := t.dialPulsar(ctx, topic)
	pulsar.Ask[pulsar.ProducerSuccess](c, &pulsar.Producer{Topic: pulsarName(topic)})
	for sent, answered := 0, 0; answered < count && c.Err == nil; {
		if sent == count || sent-answered == pulsarWindow {
			pulsar.Await[pulsar.SendReceipt](c)
			answered++
			continue
		}
		metadata := pulsar.Metadata{Producer: "aged", Sequence: int64(sent)}
		body := message(sent, &metadata)
		c.Publish(metadata, body)
		sent++
	}
	return c.Err
}

// keepPulsarConsumer acknowledges each message. Like Pulsar's clients, it grants permits for half a queue at a time.
func (t *trial) keepPulsarConsumer(ctx context.Context, y *tally, topic string, kind int, got func(body string) error) {
	y.keep(ctx, func(ctx context.Context) error {
		c := t.dialPulsar(ctx, topic)
		pulsar.Ask[pulsar.Success](c, &pulsar.Subscribe{Topic: pulsarName(topic), Subscription: fmt.Sprint("type-", kind),
			Type: int32(kind), Earliest: true})
		const half = 100
		c.Send(&pulsar.Flow{Permits: 2 * half})
		for count := 1; ; count++ {
			id := pulsar.Await[pulsar.Message](c).ID
			body := c.Payload()
			if c.Err != nil {
				return c.Err
			}
			if err := got(body); err != nil {
				y.violate(err)
			}
			c.Send(&pulsar.Ack{IDs: []pulsar.MessageID{id}})
			if count%half == 0 {
				c.Send(&pulsar.Flow{Permits: half})
			}
		}
	})
}

// manyPulsarTopics gives each topic a consumer, and sends it a message before a kill and another during it.
func (t *trial) manyPulsarTopics(ctx context.Context) error {
	topics := t.scaled(pulsarTopics)
	y, name := newTally(2*topics), func(i int) string { return fmt.Sprint("topic-", i%topics) }
	err := t.timed("Creation", func() error {
		return each(topics, 32, func(i int) error { return t.create(ctx, name(i), 1, nil) })
	})
	if err != nil {
		return err
	}
	for i := range topics {
		t.keepPulsarConsumer(ctx, y, name(i), pulsar.Exclusive, func(body string) error {
			number, err := numberOf(body)
			y.add(number, i)
			return err
		})
	}
	return t.inTwoRounds(ctx, y, name(0), func(number int) error {
		return t.producePulsar(ctx, name(number), 1,
			func(int, *pulsar.Metadata) string { return numbered(number, pulsarBytes) })
	})
}

// sharedPulsar lets a Shared and a Key_Shared subscription work off the same backlog.
func (t *trial) sharedPulsar(ctx context.Context) error {
	const topic = "shared"
	count := t.scaled(sharedMessages)
	y := newTally(2 * count)
	if err := t.create(ctx, topic, 1, nil); err != nil {
		return err
	}
	err := t.timed("Sending", func() error {
		return t.producePulsar(ctx, topic, count, func(i int, metadata *pulsar.Metadata) string {
			metadata.Key = []byte(strconv.Itoa(i % pulsarKeys))
			return numbered(i, pulsarBytes)
		})
	})
	if err != nil {
		return err
	}
	for range t.scaled(sharingConsumers) {
		t.keepPulsarConsumer(ctx, y, topic, pulsar.Shared, func(body string) error {
			number, err := numberOf(body)
			y.add(number, noKey)
			return err
		})
		t.keepPulsarConsumer(ctx, y, topic, pulsar.KeyShared, func(body string) error {
			number, err := numberOf(body)
			y.add(count+number, number%pulsarKeys)
			return err
		})
	}
	return t.deliverThroughKill(ctx, y, topic)
}

// delayedPulsar schedules messages for random times, at which about pulsarDelayedPerSecond come due. None may be early.
func (t *trial) delayedPulsar(ctx context.Context) error {
	const topic = "reminders"
	y := newTally(t.scaled(pulsarDelayed))
	if err := t.create(ctx, topic, 1, nil); err != nil {
		return err
	}
	spanMs := int64(len(y.arrived)) * 1000 / pulsarDelayedPerSecond
	dues, first := make([]int64, len(y.arrived)), time.Now().UnixMilli()+spanMs/4
	for i := range dues {
		dues[i] = first + rand.Int64N(spanMs)
	}
	t.keepPulsarConsumer(ctx, y, topic, pulsar.Shared, func(body string) error {
		number, err := numberOf(body)
		if err == nil && time.Now().UnixMilli() < dues[number] {
			return fmt.Errorf("message %d is early", number)
		}
		y.add(number, noKey)
		return err
	})
	err := t.timed("Sending", func() error {
		return t.producePulsar(ctx, topic, len(dues), func(i int, metadata *pulsar.Metadata) string {
			metadata.DeliverAt = dues[i]
			return numbered(i, pulsarBytes)
		})
	})
	if err != nil {
		return err
	}
	before, _, _ := y.progress()
	// The first due messages cause one scan of the whole log for its positions, which would dominate a small sample.
	sampled := (len(dues) - before) * 4 / 5
	sample, err := t.costOf(func() error { return y.await(ctx, before+sampled) })
	if err != nil {
		return err
	}
	t.noteAim("Bytes read for each byte of a body", sample.read/float64(sampled*pulsarBytes), 5)
	if err := t.deliverThroughKill(ctx, y, topic); err != nil {
		return err
	}
	t.note("Lateness of the last message, s", y.last.Sub(time.UnixMilli(first+spanMs)).Seconds())
	return nil
}
