package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/client"
)

const (
	// spare is the index of the server that can join a cluster.
	spare = servers
	// stopLimit is how long a graceful shutdown may take.
	stopLimit = time.Minute
)

// operated is a system on which the part "tail" does an operator's work.
type operated interface {
	byKafka
	// startOne starts server i, and stopOne shuts it down gracefully.
	startOne(ctx context.Context, i int) error
	stopOne(i int) error
	// ready returns nil if the system's own check, where it has one, lets a rolling restart go on after server i.
	ready(ctx context.Context, i int) error
	// removeSpare takes the spare server out of the cluster again.
	removeSpare(ctx context.Context) error

	listed(ctx context.Context, n int) error
	describe(ctx context.Context, topic string) (*kmsg.MetadataResponseTopic, error)
	moveToSpare(ctx context.Context, topic string) (replicas int, err error)
}

func (f *flotillaByKafka) startOne(ctx context.Context, i int) error { return f.cluster.Start(ctx, i) }

func (f *flotillaByKafka) stopOne(i int) error { return f.cluster.Stop(i, stopLimit) }

func (f *flotillaByKafka) ready(ctx context.Context, i int) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+f.cluster.MetricsAddr(i)+"/readyz", nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%w: %s", errNotYet, text)
	}
	return err
}

func (f *flotillaByKafka) removeSpare(ctx context.Context) error {
	c, err := client.New(f.cluster.Addrs()[:servers])
	if err != nil {
		return err
	}
	_, err = c.Admin().Decommission(ctx, spare+1)
	return errors.Join(err, c.Close(), f.stopOne(spare))
}

func (a *apache) startOne(_ context.Context, i int) error {
	return a.launch(i, a.setup.wrap(i, java(jarsIn(a.java), jvmOptions, "kafka.Kafka", a.config(i)))...)
}

func (a *apache) stopOne(i int) error {
	if a.cmds[i] == nil {
		return nil
	}
	defer a.kill(i)
	if err := a.cmds[i].Process.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-a.ended[i]:
		return nil
	case <-time.After(stopLimit):
		return fmt.Errorf("server %d did not stop within %s", i+1, stopLimit)
	}
}

// ready has nothing to check, because Kafka's operators go by the in-sync replicas.
func (a *apache) ready(context.Context, int) error { return nil }

func (a *apache) removeSpare(context.Context) error { return a.stopOne(spare) }

// moveToSpare begins to move a quarter of a topic's replicas to the spare server, and returns their number.
func (k *kafkaClient) moveToSpare(ctx context.Context, topic string) (replicas int, err error) {
	t, err := k.describe(ctx, topic)
	if err != nil {
		return 0, err
	}
	moves := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: topic}
	for _, p := range t.Partitions {
		switch place := p.Partition % (servers + 1); {
		case place == servers:
		case slices.Contains(p.Replicas, spare+1): // Flotilla has begun that move by itself
			replicas++
		default:
			replicas++
			p.Replicas[place] = spare + 1
			moves.Partitions = append(moves.Partitions,
				kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: p.Partition, Replicas: p.Replicas})
		}
	}
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Topics = append(req.Topics, moves)
	resp, err := req.RequestWith(ctx, k.one)
	if err != nil {
		return 0, err
	}
	err = kerr.ErrorForCode(resp.ErrorCode)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			refusal := kerr.ErrorForCode(p.ErrorCode)
			if refusal != nil && p.ErrorMessage != nil {
				refusal = fmt.Errorf("%w %s", refusal, *p.ErrorMessage)
			}
			err = errors.Join(err, refusal)
		}
	}
	return replicas, err
}

// awaitInSync waits until server i is ready and has so many replicas of a topic in sync, and no replica is moving.
func awaitInSync(ctx context.Context, sys operated, topic string, i, replicas int) error {
	return poll(ctx, func(ctx context.Context) error {
		if err := sys.ready(ctx, i); err != nil {
			return err
		}
		t, err := sys.describe(ctx, topic)
		if err != nil {
			return err
		}
		n := 0
		for _, p := range t.Partitions {
			if len(p.Replicas) == servers && len(p.ISR) == servers && slices.Contains(p.ISR, int32(i+1)) {
				n++
			}
		}
		if n < replicas {
			return fmt.Errorf("%w: server %d has %d of %d replicas in sync", errNotYet, i+1, n, replicas)
		}
		return nil
	})
}

// poll is until for the time of a measurement, which frequent requests would disturb.
func poll(ctx context.Context, f func(context.Context) error) error {
	return until(ctx, bootLimit, func(ctx context.Context) error {
		if err := sleep(ctx, 250*time.Millisecond); err != nil {
			return err
		}
		return f(ctx)
	})
}
