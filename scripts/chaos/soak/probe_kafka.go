package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Each Kafka probe is an idempotent producer, and a group member that commits after each poll. Each broker leads one
// partition of the topic.

func franzProbe(opts ...kgo.Opt) probe {
	return func(ctx context.Context, w *workload) error {
		if err := w.createTopic(ctx, w.name, replicas, nil); err != nil {
			return err
		}
		producer, err := w.dialKafkaWithDefaults(appUser, opts...)
		if err != nil {
			return err
		}
		w.cleanup(producer.Close)
		r := w.produceWith(producer, w.name, sickPause).reader("received", inOrder, storedOnce)
		commits := w.counter("commits")
		return w.deploy(func() (func(), error) { return startFranzMember(w, r, commits, opts) })
	}
}

func startFranzMember(w *workload, r *reader, commits *counter, opts []kgo.Opt) (stop func(), err error) {
	member, err := w.dialKafkaWithDefaults(appUser, append(opts, kgo.ConsumerGroup(w.name), kgo.ConsumeTopics(w.name))...)
	if err != nil {
		return nil, err
	}
	step := func(running context.Context) error {
		for _, rec := range w.poll(running, member) {
			r.received(string(rec.Value), recordID(rec), time.Now())
		}
		err := member.CommitUncommittedOffsets(w.ctx)
		if err == nil {
			commits.Add(1)
		}
		return err
	}
	return w.instance(sickPause, step, member.Close), nil
}

var javaProbeCommand = javaCommand("Probe.java", "-XX:TieredStopAtLevel=1")

func javaProbe(settings ...string) probe {
	return programProbe{command: javaProbeCommand, settings: settings}.start
}

func librdkafkaProbe(settings ...string) probe {
	return programProbe{command: librdkafkaCommand, settings: settings}.start
}

// programProbe is a probe in another language. The program prints "ready", and then sends a record for each line
// "PARTITION BODY" of its input, in a transaction of its own if it has a transactional ID. For the body "oversized" it
// sends a record that the topic must refuse, and aborts the transaction. It prints "acked BODY" or "failed BODY ERROR",
// and its consumer prints "received BODY OFFSET" and "committed". It closes its clients when its input ends.
type programProbe struct {
	command       kafkaCommand
	settings      []string
	transactional bool
}

const (
	// probeRecordLimit is below the clients' own limits, so that it is the broker that refuses a record.
	probeRecordLimit = "700000"
	// oversizedEvery is the number of records of which one is oversized in the ordinary run.
	oversizedEvery = 10
	// transactionPause is the least time between two transactions.
	transactionPause = 3 * sickPause
)

func (p programProbe) start(ctx context.Context, w *workload) error {
	err := w.createTopic(ctx, w.name, replicas, map[string]string{"max.message.bytes": probeRecordLimit})
	if err != nil {
		return err
	}
	out := &probeOutput{reader: w.ledger().reader("received", inOrder, storedOnce), commits: w.counter("commits")}
	w.atEnd(out.answered)
	w.atEnd(func(context.Context) error { return out.reader.complete() }) // with the last acknowledgements
	return w.deploy(func() (func(), error) { return p.startInstance(w, out) })
}

func (p programProbe) startInstance(w *workload, out *probeOutput) (stop func(), err error) {
	argv, err := p.command(w)
	if err != nil {
		return nil, err
	}
	id, pause := rand.Text(), sickPause
	if p.transactional {
		argv = append(argv, "transactional.id="+id)
		pause = transactionPause
	}
	running, err := w.startProgram(append(argv, p.settings...), out.handle)
	if err != nil {
		return nil, err
	}
	n := 0
	send := func() error {
		if p.transactional && out.answered(w.ctx) != nil {
			return nil
		}
		n++
		if w.ordinary && n%oversizedEvery == 0 {
			return running.tell((n+1)%replicas, "oversized") // the next record goes to the same partition
		}
		body, acknowledged := out.reader.next(fmt.Sprint(id, "/", n%replicas), 0)
		out.pending.Store(body, acknowledged)
		return running.tell(n%replicas, body)
	}
	return w.instance(pause, func(context.Context) error { return w.sendOnce(send) }, running.stop), nil
}

type probeOutput struct {
	reader  *reader
	commits *counter
	pending sync.Map // the function that acknowledges a message, by body
}

func (p *probeOutput) handle(line string) error {
	event, rest, _ := strings.Cut(line, " ")
	body, offset, _ := strings.Cut(rest, " ")
	switch event {
	case "acked":
		acknowledged, ok := p.pending.Load(body)
		if !ok {
			return errors.New(line)
		}
		acknowledged.(func())()
		p.pending.Delete(body)
	case "failed":
		p.pending.Delete(body)
		return errors.New(line)
	case "received":
		p.reader.received(body, offset, time.Now())
	case "committed":
		p.commits.Add(1)
	default:
		return errors.New(line)
	}
	return nil
}

// answered returns nil if the producer has reported the result of each record.
func (p *probeOutput) answered(context.Context) error {
	for body := range p.pending.Range {
		return fmt.Errorf("message %s has no result", body)
	}
	return nil
}
