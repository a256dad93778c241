package main

// These rows are like the row unsettled, through other protocols.

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/scripts/internal/pulsarwire"
	"github.com/flotilla-log/flotilla/scripts/internal/stomp"
)

// passingRound is how many messages are sent, and then received. The first of them stays unsettled.
const passingRound = passingMessages / oldMessages

func (t *trial) dialListener(ctx context.Context, listener string) (net.Conn, error) {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", t.addrs(listener)[0])
	if err == nil {
		context.AfterFunc(ctx, func() { _ = socket.Close() })
	}
	return socket, err
}

func (t *trial) dialSTOMP(ctx context.Context, clientID string) (*stomp.Conn, error) {
	socket, err := t.dialListener(ctx, "stomp")
	if err != nil {
		return nil, err
	}
	return stomp.Connect(socket, "guest", "guest", clientID)
}

func passingBody() string {
	var body strings.Builder
	for body.Len() < passingBytes {
		body.WriteString(rand.Text())
	}
	return body.String()[:passingBytes]
}

// inRounds repeats a round until all messages have passed.
func (t *trial) inRounds(round func() error) func() error {
	return func() (err error) {
		for passed := 0; passed < t.scaled(passingMessages) && err == nil; passed += passingRound {
			err = round()
		}
		return err
	}
}

func (t *trial) unsettledJMS(ctx context.Context) error {
	const queue = "unsettled"
	publisher, err := t.dialSTOMP(ctx, "publisher")
	if err != nil {
		return err
	}
	consumer, err := t.dialSTOMP(ctx, "consumer")
	if err != nil {
		return err
	}
	const subscribe = "SUBSCRIBE\nid:s\nack:client-individual\nprefetch-count:0\ndestination:/queue/%s\n\n"
	if err := consumer.Request(fmt.Sprintf(subscribe, queue)); err != nil {
		return err
	}
	send := fmt.Sprintf("SEND\ndestination:/queue/%s\npersistent:true\n\n%s", queue, passingBody())
	return t.notePassing(ctx, queue, t.inRounds(func() error {
		if err := publisher.Request(slices.Repeat([]string{send}, passingRound)...); err != nil {
			return err
		}
		var acks []string
		for range passingRound {
			m, err := consumer.Receive()
			if err != nil {
				return err
			}
			acks = append(acks, "ACK\nid:"+m.Header("ack")+"\n\n")
		}
		return consumer.Request(acks[1:]...)
	}))
}

func (t *trial) dialPulsar(ctx context.Context) *pulsarwire.Conn {
	c := &pulsarwire.Conn{Timeout: time.Minute}
	c.Socket, c.Err = t.dialListener(ctx, "pulsar")
	c.Send(pulsarwire.Connect, pulsarwire.Fields{1: "aged", 4: 20}, "")
	c.Await(pulsarwire.Connected)
	return c
}

func (t *trial) unsettledPulsar(ctx context.Context) error {
	const topic, shared = "unsettled", 1
	if err := t.create(ctx, topic, 1, nil); err != nil {
		return err
	}
	name, body := "persistent://public/default/"+topic, passingBody()
	producer, consumer := t.dialPulsar(ctx), t.dialPulsar(ctx)
	producer.Send(pulsarwire.Producer, pulsarwire.Fields{1: name, 2: 0, 3: 0, 4: "aged"}, "")
	producer.Await(pulsarwire.ProducerSuccess)
	consumer.Send(pulsarwire.Subscribe, pulsarwire.Fields{1: name, 2: "aged", 3: shared, 4: 0, 5: 0}, "")
	consumer.Await(pulsarwire.Success)
	sent := 0
	return t.notePassing(ctx, topic, t.inRounds(func() error {
		for range passingRound {
			metadata := pulsarwire.Fields{1: "aged", 2: sent, 3: int(time.Now().UnixMilli())}
			producer.Send(pulsarwire.Send, pulsarwire.Fields{1: 0, 2: sent}, pulsarwire.Sized(metadata.Encode())+body)
			sent++
		}
		for range passingRound {
			producer.Await(pulsarwire.Receipt)
		}
		if producer.Err != nil {
			return producer.Err
		}
		consumer.Send(pulsarwire.Flow, pulsarwire.Fields{1: 0, 2: passingRound}, "")
		for i := range passingRound {
			id := consumer.Await(pulsarwire.Message).Text(2)
			if !staysUnsettled(i) {
				consumer.Send(pulsarwire.Ack, pulsarwire.Fields{1: 0, 2: 0, 3: id}, "")
			}
		}
		return consumer.Err
	}))
}
