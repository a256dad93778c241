package main

// The row jms is like the row unsettled, through STOMP.

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
)

// passingRound is how many messages are sent, and then received. The first of them stays unsettled.
const passingRound = passingMessages / oldMessages

func (t *trial) dialSTOMP(ctx context.Context, clientID string) (*stomp.Conn, error) {
	return t.dialSTOMPAt(ctx, 0, clientID)
}

func (t *trial) dialSTOMPAt(ctx context.Context, broker int, clientID string) (*stomp.Conn, error) {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", t.addrs("stomp")[broker])
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = socket.Close() })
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
