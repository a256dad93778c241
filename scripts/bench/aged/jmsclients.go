package main

// These rows have the loads of jms.go, with the clients that JMS applications use. Jms.java is the application.

import (
	"context"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
)

// jmsClient is a client library, by its listener and the scheme of its URLs.
type jmsClient struct{ listener, scheme string }

var activeMQClient, qpidJMS = jmsClient{"openwire", "tcp://"}, jmsClient{"amqp", "amqp://"}

func (c jmsClient) command(t *trial, step string, numbers ...int) *exec.Cmd {
	url := "failover:(" + c.scheme + strings.Join(t.addrs(c.listener), ","+c.scheme) + ")"
	args := []string{"scripts/bench/aged/Jms.java", url, step}
	for _, n := range numbers {
		args = append(args, strconv.Itoa(n))
	}
	return java(nil, "bin/jms-jars", args...)
}

// prepare runs a step that prints figures, each as "NAME=VALUE".
func (c jmsClient) prepare(ctx context.Context, t *trial, step string, numbers ...int) error {
	return eachLine(ctx, c.command(t, step, numbers...), func(line string) error {
		name, text, _ := strings.Cut(line, "=")
		value, err := strconv.ParseFloat(text, 64)
		if err == nil {
			t.note(name, value)
		}
		return err
	})
}

// consume runs a step that prints "CONSUMER NUMBER" for each message.
func (c jmsClient) consume(
	ctx context.Context, t *trial, y *tally, step string, consumers int, got func(consumer, number int),
) (stop func()) {
	return y.follow(ctx, c.command(t, step, consumers), func(line string) error {
		var consumer, number int
		_, err := fmt.Sscan(line, &consumer, &number)
		if err == nil {
			got(consumer, number)
		}
		return err
	})
}

func (c jmsClient) selectors(t *trial, ctx context.Context) error {
	y, groups := newTally(t.scaled(selectedMessages)), t.scaled(messageGroups)
	if err := c.prepare(ctx, t, "send", len(y.arrived), jmsBytes, groups, selectorKinds); err != nil {
		return err
	}
	stop := c.consume(ctx, t, y, "select", selectorKinds, func(kind, number int) { y.addSelected(number, groups, kind) })
	defer stop()
	return t.deliverThroughKill(ctx, y, selectedQueue)
}

func (c jmsClient) durables(t *trial, ctx context.Context) error {
	subscribers := t.scaled(durableSubscribers)
	y := newTally(subscribers * publications)
	if err := c.prepare(ctx, t, "publish", publications, jmsBytes, subscribers); err != nil {
		return err
	}
	topics, err := t.admin.ListTopics(ctx, false)
	if err != nil {
		return err
	}
	stop := c.consume(ctx, t, y, "resume", subscribers, func(i, number int) { y.add(number*subscribers+i, i) })
	defer stop()
	return t.deliverThroughKill(ctx, y, topics[0].Topic)
}
