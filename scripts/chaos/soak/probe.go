package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
)

// probePrefix begins the name of a probe's workload, which is also that of its topic and its group.
const probePrefix = "probe-"

// A probe is a workload that only sends and receives, so that all its waits are due to the fault.
type probe = func(context.Context, *workload) error

// probes have their client's default settings. The tuned ones have those that the manual gives for frozen hosts.
var probes = map[string]probe{
	"go":       goProbe,
	"cli":      cliProbe,
	"franz-go": franzProbe(),
	"franz-go-tuned": franzProbe(kgo.RequestTimeoutOverhead(2*time.Second), kgo.ProduceRequestTimeout(3*time.Second),
		kgo.FetchMaxWait(time.Second), kgo.DialTimeout(3*time.Second), kgo.MetadataMinAge(time.Second)),
	"java": javaProbe(),
	"java-tuned": javaProbe("request.timeout.ms=5000", "socket.connection.setup.timeout.ms=3000",
		"socket.connection.setup.timeout.max.ms=3000"),
	"librdkafka": librdkafkaProbe(),
	"librdkafka-tuned": librdkafkaProbe("socket.timeout.ms=5000", "socket.connection.setup.timeout.ms=3000",
		"topic.metadata.refresh.interval.ms=5000"),
	"amqp":       amqpProbe(amqpDefaults),
	"amqp-tuned": amqpProbe(amqp.Config{Heartbeat: 3 * time.Second}),
	"mqtt":       mqttProbe(pahoKeepAlive, pahoPingTimeout),
	"mqtt-tuned": mqttProbe(4*time.Second, 2*time.Second),
}

// amqpDefaults are those of amqp.Dial.
var amqpDefaults = amqp.Config{Heartbeat: 10 * time.Second}

const pahoKeepAlive, pahoPingTimeout = 30 * time.Second, 10 * time.Second

// defaultProbes need only Go.
var defaultProbes = []string{"amqp", "cli", "franz-go", "go", "mqtt"}

func (s *soak) startProbes(ctx context.Context, o options) error {
	for _, name := range o.probes {
		w := newWorkload(ctx, probePrefix+name, s.cluster, o.seed)
		s.workloads = append(s.workloads, w)
		if err := probes[name](w.ctx, w); err != nil {
			return fmt.Errorf("setup: %s: %w", w.name, err)
		}
	}
	return s.awaitReturn(ctx)
}

func cliProbe(ctx context.Context, w *workload) error {
	answers := w.counter("answers")
	w.loop(2*time.Second, func(int) error {
		_, err := w.runCLI(ctx, w.procs.Addrs(), "topic", "list")
		if err == nil {
			answers.Add(1)
		}
		return err
	})
	return nil
}

func (c *cluster) runCLI(ctx context.Context, brokers []string, args ...string) ([]byte, error) {
	args = append(args, "--brokers", strings.Join(brokers, ","), "--tls-dir", c.tlsDir("client", "admin"))
	out, err := exec.CommandContext(ctx, c.binary, args...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %s", err, exit.Stderr)
	}
	return out, err
}

func goProbe(ctx context.Context, w *workload) error {
	if err := w.createTopic(ctx, w.name, replicas, nil); err != nil {
		return err
	}
	c, err := w.dialGo(appUser, w.procs.Addrs()...)
	if err != nil {
		return err
	}
	w.cleanup(func() { _ = c.Close() })
	producer, err := c.NewProducer(client.WithPartitioner(client.Manual()))
	if err != nil {
		return err
	}
	w.cleanup(func() { _ = producer.Close(ctx) })
	l := w.ledger()
	w.send(sickPause, func(n int) error {
		body, acknowledged := l.next(fmt.Sprint(n%replicas), 0)
		err := producer.Produce(ctx, &client.Record{Topic: w.name, Partition: int32(n % replicas), Value: []byte(body)})
		if err == nil {
			acknowledged()
		}
		return err
	})
	r, commits := l.reader("received", inOrder, storedOnce), w.counter("commits")
	return w.deploy(func() (func(), error) { return startGoMember(w, c, r, commits) })
}

func startGoMember(w *workload, c *client.Client, r *reader, commits *counter) (stop func(), err error) {
	member, err := c.NewGroupConsumer(w.name, []string{w.name})
	if err != nil {
		return nil, err
	}
	step := func(running context.Context) error {
		records, err := member.Poll(running)
		if running.Err() == nil {
			w.note(err)
		}
		for _, rec := range records {
			r.received(string(rec.Value), fmt.Sprint(rec.Offset), time.Now())
		}
		err = member.Commit(w.ctx)
		if err == nil {
			commits.Add(1)
		}
		return err
	}
	return w.instance(sickPause, step, func() { w.note(member.Close(w.ctx)) }), nil
}
