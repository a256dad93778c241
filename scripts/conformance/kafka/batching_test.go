package conformance

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	native "github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const (
	floodProducers         = 4
	floodLeadIn, floodTime = 2 * time.Second, 4 * time.Second
)

var floodValue = make([]byte, 1024)

// flood sends records with random keys as fast as the client takes them, until ctx ends. The client logs at the level
// INFO, or at its only level.
type flood func(ctx context.Context, c *cluster, topic string, log io.Writer) error

// BenchmarkAdaptiveBatching measures the clients other than Java's with and without adaptive batching. Each iteration
// is one round of both, in alternating order.
func BenchmarkAdaptiveBatching(b *testing.B) {
	clusters := []*cluster{startConfig(b, nil, procs.Config{Metrics: true}),
		startConfig(b, nil, procs.Config{Metrics: true, Extra: []string{"--no-adaptive-batching"}})}
	python := cache("python", "bin", "python")
	for name, f := range map[string]flood{
		"franz-go": floodByFranz, "sarama": floodBySarama, "flotilla": floodByGoClient,
		"librdkafka":   floodByProgram(python, "clients/flood.py", "librdkafka"),
		"kafka-python": floodByProgram(python, "clients/flood.py", "kafka-python"),
		"kafkajs":      floodByProgram("node", "clients/flood.js"),
	} {
		for _, partitions := range []int32{100, 450} {
			b.Run(fmt.Sprint(name, "/", partitions), func(b *testing.B) { compareFloods(b, clusters, partitions, f) })
		}
	}
}

// compareFloods takes a cluster with adaptive batching, and one without.
func compareFloods(b *testing.B, clusters []*cluster, partitions int32, f flood) {
	names := []string{"on", "off"}
	sums := map[string]float64{}
	for round := 0; b.Loop(); round++ {
		for _, i := range []int{round % 2, 1 - round%2} {
			rates := measureFlood(b, clusters[i], partitions, f)
			b.Logf("%s: %.0f records/s", names[i], rates["records/s"])
			for unit, value := range rates {
				sums[names[i]+"-"+unit] += value
			}
		}
	}
	for unit, sum := range sums {
		b.ReportMetric(sum/float64(b.N), unit)
	}
}

func measureFlood(b *testing.B, c *cluster, partitions int32, f flood) map[string]float64 {
	topic := rand.Text()
	c.createTopic(b, topic, partitions)
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	var producers errgroup.Group
	var logged lineCounter
	for range floodProducers {
		producers.Go(func() error { return f(ctx, c, topic, &logged) })
	}
	countAfter := func(d time.Duration) (map[string]float64, time.Time) {
		<-time.After(d)
		paused, err := c.procs.Sum(ctx, "flotilla_batching_pause_seconds_total")
		if err != nil {
			b.Fatal(err)
		}
		counts := map[string]float64{"pause-s/s": paused, "log-lines/s": float64(logged.Load())}
		for _, end := range c.ends(b, topic) {
			counts["records/s"] += float64(end)
		}
		return counts, time.Now()
	}
	before, began := countAfter(floodLeadIn)
	rates, ended := countAfter(floodTime)
	stop()
	if err := producers.Wait(); err != nil {
		b.Fatal(err)
	}
	if _, err := c.adm.DeleteTopic(testContext(b), topic); err != nil {
		b.Fatal(err)
	}
	for unit := range rates {
		rates[unit] = (rates[unit] - before[unit]) / ended.Sub(began).Seconds()
	}
	return rates
}

type lineCounter struct{ atomic.Int64 }

func (c *lineCounter) Write(p []byte) (int, error) {
	c.Add(int64(bytes.Count(p, []byte("\n"))))
	return len(p), nil
}

func floodByFranz(ctx context.Context, c *cluster, topic string, log io.Writer) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.seeds()...), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.WithLogger(kgo.BasicLogger(log, kgo.LogLevelInfo, nil)))
	if err != nil {
		return err
	}
	defer cl.Close()
	for ctx.Err() == nil {
		cl.Produce(ctx, &kgo.Record{Topic: topic, Key: []byte(rand.Text()), Value: floodValue}, nil)
	}
	return nil
}

// saramaLog is set once, because sarama has one logger for the process.
var saramaLog = log.New(io.Discard, "", 0)

func init() { sarama.Logger = saramaLog }

func floodBySarama(ctx context.Context, c *cluster, topic string, log io.Writer) error {
	saramaLog.SetOutput(log)
	cfg := sarama.NewConfig()
	cfg.Producer.RequiredAcks, cfg.Producer.Return.Errors = sarama.WaitForAll, false
	cfg.Producer.Idempotent, cfg.Net.MaxOpenRequests = true, 1 // no other producer is asked to pause
	p, err := sarama.NewAsyncProducer(c.seeds(), cfg)
	if err != nil {
		return err
	}
	for ctx.Err() == nil {
		p.Input() <- &sarama.ProducerMessage{Topic: topic, Key: sarama.StringEncoder(rand.Text()),
			Value: sarama.ByteEncoder(floodValue)}
	}
	return p.Close()
}

func floodByGoClient(ctx context.Context, c *cluster, topic string, _ io.Writer) error {
	cl, err := native.New(c.procs.Addrs())
	if err != nil {
		return err
	}
	defer cl.Close()
	p, err := cl.NewProducer()
	if err != nil {
		return err
	}
	for ctx.Err() == nil {
		p.ProduceAsync(ctx, &native.Record{Topic: topic, Key: []byte(rand.Text()), Value: floodValue},
			func(*native.Record, error) {})
	}
	return p.Close(context.WithoutCancel(ctx))
}

func floodByProgram(name string, args ...string) flood {
	return func(ctx context.Context, c *cluster, topic string, log io.Writer) error {
		cmd := exec.CommandContext(ctx, name, args...)
		cmd.Args = append(cmd.Args, strings.Join(c.seeds(), ","), topic)
		cmd.Env = append(os.Environ(), "NODE_PATH="+cache("js", "node_modules"))
		cmd.Stdout, cmd.Stderr = log, log
		err := cmd.Run()
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
}
