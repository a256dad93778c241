package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/scripts/internal/pulsarwire"
)

const (
	pulsarTopics                          = 3000
	sharingConsumers, sharedMessages      = 100, 500_000
	pulsarKeys, pulsarWindow, pulsarBytes = 10_000, 1000, 300
	exclusiveType, sharedType, keyedType  = 0, 1, 3
	keyField, dueField, earliestField     = 6, 19, 13
	pulsarDelayed, pulsarDelayedPerSecond = 1_000_000, 5000
)

func pulsarName(topic string) string { return "persistent://public/default/" + topic }

type bufferedConn struct {
	net.Conn
	in *bufio.Reader
}

func (c bufferedConn) Read(p []byte) (int, error) { return c.in.Read(p) }

// connectPulsar connects until ctx ends. The result has the error.
func connectPulsar(ctx context.Context, addr string) *pulsarwire.Conn {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return &pulsarwire.Conn{Err: err}
	}
	context.AfterFunc(ctx, func() { _ = socket.Close() })
	c := &pulsarwire.Conn{Socket: bufferedConn{socket, bufio.NewReader(socket)}, Timeout: time.Hour}
	c.Send(pulsarwire.Connect, pulsarwire.Fields{1: "aged", 4: 19}, "")
	c.Await(pulsarwire.Connected)
	return c
}

// dialPulsar connects to the leader of a topic.
func (t *trial) dialPulsar(ctx context.Context, topic string) *pulsarwire.Conn {
	addrs := t.addrs("pulsar")
	c := connectPulsar(ctx, addrs[rand.IntN(len(addrs))])
	defer c.Close()
	c.Send(pulsarwire.Lookup, pulsarwire.Fields{1: pulsarName(topic), 2: 0}, "")
	leader, found := strings.CutPrefix(c.Await(pulsarwire.LookupResponse).Text(1), "pulsar://")
	if !found {
		return &pulsarwire.Conn{Err: errors.Join(c.Err, errors.New("the lookup has failed"))}
	}
	return connectPulsar(ctx, leader)
}

// producePulsar sends messages once. message returns a body, and adds to its metadata.
func (t *trial) producePulsar(
	ctx context.Context, topic string, count int, message func(i int, metadata pulsarwire.Fields) string,
) error {
	ctx, disconnect := context.WithCancel(ctx)
	defer disconnect()
	c := t.dialPulsar(ctx, topic)
	c.Send(pulsarwire.Producer, pulsarwire.Fields{1: pulsarName(topic), 2: 0, 3: 0}, "")
	c.Await(pulsarwire.ProducerSuccess)
	for sent, answered := 0, 0; answered < count && c.Err == nil; {
		if sent == count || sent-answered == pulsarWindow {
			c.Await(pulsarwire.Receipt)
			answered++
			continue
		}
		metadata := pulsarwire.Fields{1: "aged", 2: sent, 3: int(time.Now().UnixMilli())}
		body := message(sent, metadata)
		c.Send(pulsarwire.Send, pulsarwire.Fields{1: 0, 2: sent}, pulsarwire.Sized(metadata.Encode())+body)
		sent++
	}
	return c.Err
}

// keepPulsarConsumer acknowledges each message. Like Pulsar's clients, it grants permits for half a queue at a time.
func (t *trial) keepPulsarConsumer(ctx context.Context, y *tally, topic string, kind int, got func(body string) error) {
	y.keep(ctx, func(ctx context.Context) error {
		c := t.dialPulsar(ctx, topic)
		c.Send(pulsarwire.Subscribe,
			pulsarwire.Fields{1: pulsarName(topic), 2: fmt.Sprint("type-", kind), 3: kind, 4: 0, 5: 0, earliestField: 1}, "")
		c.Await(pulsarwire.Success)
		const half = 100
		c.Send(pulsarwire.Flow, pulsarwire.Fields{1: 0, 2: 2 * half}, "")
		for count := 1; ; count++ {
			id := c.Await(pulsarwire.Message).Text(2)
			if c.Err != nil {
				return c.Err
			}
			if err := got(c.Payload()); err != nil {
				y.violate(err)
			}
			c.Send(pulsarwire.Ack, pulsarwire.Fields{1: 0, 2: 0, 3: id}, "")
			if count%half == 0 {
				c.Send(pulsarwire.Flow, pulsarwire.Fields{1: 0, 2: half}, "")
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
		t.keepPulsarConsumer(ctx, y, name(i), exclusiveType, func(body string) error {
			number, err := numberOf(body)
			y.add(number, i)
			return err
		})
	}
	return t.inTwoRounds(ctx, y, name(0), func(number int) error {
		return t.producePulsar(ctx, name(number), 1,
			func(int, pulsarwire.Fields) string { return numbered(number, pulsarBytes) })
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
		return t.producePulsar(ctx, topic, count, func(i int, metadata pulsarwire.Fields) string {
			metadata[keyField] = strconv.Itoa(i % pulsarKeys)
			return numbered(i, pulsarBytes)
		})
	})
	if err != nil {
		return err
	}
	for range t.scaled(sharingConsumers) {
		t.keepPulsarConsumer(ctx, y, topic, sharedType, func(body string) error {
			number, err := numberOf(body)
			y.add(number, noKey)
			return err
		})
		t.keepPulsarConsumer(ctx, y, topic, keyedType, func(body string) error {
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
	t.keepPulsarConsumer(ctx, y, topic, sharedType, func(body string) error {
		number, err := numberOf(body)
		if err == nil && time.Now().UnixMilli() < dues[number] {
			return fmt.Errorf("message %d is early", number)
		}
		y.add(number, noKey)
		return err
	})
	err := t.timed("Sending", func() error {
		return t.producePulsar(ctx, topic, len(dues), func(i int, metadata pulsarwire.Fields) string {
			metadata[dueField] = int(dues[i])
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
