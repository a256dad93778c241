package main

import (
	"bufio"
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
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
		member, err := w.dialKafkaWithDefaults(appUser, append(opts, kgo.ConsumerGroup(w.name), kgo.ConsumeTopics(w.name))...)
		if err != nil {
			return err
		}
		w.cleanup(member.Close)
		r := w.produceWith(producer, w.name, sickPause).reader("received", inOrder, storedOnce)
		commits := w.counter("commits")
		w.loop(sickPause, func(int) error {
			for _, rec := range w.poll(ctx, member) {
				r.received(string(rec.Value), recordID(rec), time.Now())
			}
			err := member.CommitUncommittedOffsets(ctx)
			if err == nil {
				commits.Add(1)
			}
			return err
		})
		return nil
	}
}

var (
	//go:embed programs/Probe.java
	javaProgram []byte
	//go:embed programs/probe.py
	pythonProgram string
)

// installedClient returns a path in the directory that scripts/conformance/kafka/setup fills.
func installedClient(path string) string {
	cache, _ := os.UserCacheDir() // without one, the program fails to start
	return filepath.Join(cmp.Or(os.Getenv("CONFORMANCE_CACHE"), filepath.Join(cache, "flotilla", "conformance")), path)
}

func javaProbe(settings ...string) probe {
	return func(ctx context.Context, w *workload) error {
		source := filepath.Join(w.certDir, w.name+".java")
		if err := os.WriteFile(source, javaProgram, 0o600); err != nil {
			return err
		}
		login := fmt.Sprintf("org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;",
			appUser, w.password)
		return runProbeProgram(ctx, w,
			[]string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", installedClient("java/lib/*"), source},
			append(settings, "ssl.truststore.type=PEM", "ssl.truststore.location="+w.caFile(), "sasl.jaas.config="+login))
	}
}

func librdkafkaProbe(settings ...string) probe {
	return func(ctx context.Context, w *workload) error {
		return runProbeProgram(ctx, w, []string{installedClient("python/bin/python"), "-c", pythonProgram},
			append(settings, "ssl.ca.location="+w.caFile(), "sasl.username="+appUser, "sasl.password="+w.password))
	}
}

func (c *credentials) caFile() string { return filepath.Join(c.tlsDir("client", appUser), "ca.crt") }

// runProbeProgram starts a program with the topic and the client's settings as arguments. The program sends a record
// for each line "PARTITION BODY" of its input. It prints "acked BODY", "received BODY OFFSET" and "committed". Any
// other line counts as a client error.
func runProbeProgram(ctx context.Context, w *workload, argv, settings []string) error {
	if err := w.createTopic(ctx, w.name, replicas, nil); err != nil {
		return err
	}
	common := []string{w.name, "bootstrap.servers=" + strings.Join(w.procs.KafkaAddrs()[:replicas], ","),
		"security.protocol=SASL_SSL", "sasl.mechanism=SCRAM-SHA-256"}
	cmd := exec.CommandContext(ctx, argv[0], slices.Concat(argv[1:], common, settings)...)
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("%w; scripts/conformance/kafka/setup installs the clients", err)
	}
	l := w.ledger()
	p := &probeOutput{reader: l.reader("received", inOrder, storedOnce), commits: w.counter("commits")}
	w.send(sickPause, func(n int) error {
		body, acknowledged := l.next(fmt.Sprint(n%replicas), 0)
		p.pending.Store(body, acknowledged)
		_, err := fmt.Fprintln(in, n%replicas, body)
		return err
	})
	w.wg.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			w.note(p.handle(lines.Text()))
		}
		err := cmd.Wait()
		if ctx.Err() == nil {
			w.violation("the program has ended: %v; scripts/conformance/kafka/setup installs the clients", err)
		}
	})
	return nil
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
		acknowledged, ok := p.pending.LoadAndDelete(body)
		if !ok {
			return errors.New(line)
		}
		acknowledged.(func())()
	case "received":
		p.reader.received(body, offset, time.Now())
	case "committed":
		p.commits.Add(1)
	default:
		return errors.New(line)
	}
	return nil
}
