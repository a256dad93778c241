package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/client"
)

// Brokers 4 and 5 are lost while broker 1 is behind.
var behind, intact = []int32{4, 5, 1}, []int32{2, 3, 4}

// A scenario prepares its state, and returns what it does while broker 1 falls behind, and its check.
type lossScenario func(*lossSuite) (meanwhile, check func())

func TestGroupsThatHaveLostDifferentAmounts(t *testing.T) {
	s := newLossSuite(t)
	s.c.CreateTopic("offline", 1, 1)
	s.place("offline", 0, []int32{5})
	names := []string{"positions", "transactions", "MQTT outbox", "shards", "Pulsar transactions"}
	var meanwhile, checks []func()
	for _, prepare := range []lossScenario{lossPositions, transactions, mqttOutbox, shards, pulsarTransactions} {
		during, check := prepare(s)
		meanwhile, checks = append(meanwhile, during), append(checks, check)
	}
	s.c.Isolate(1)
	for _, f := range meanwhile {
		f()
	}
	s.c.Crash(4)
	s.c.Crash(5)
	s.c.Heal(1)
	s.c.Eventually("the recovery", func() (err error) {
		s.report, err = s.client.Admin().Recover(s.ctx, client.RecoverRequest{Lost: []int32{4, 5}, Execute: true})
		return err
	})
	t.Log("findings:\n" + strings.Join(s.report.Findings, "\n"))
	for i, check := range checks {
		t.Run(names[i], func(t *testing.T) {
			s.T, s.c.T = t, t
			check()
		})
	}
	s.T, s.c.T = t, t
}

type lossSuite struct {
	*testing.T
	ctx    context.Context
	c      *brokertest.Cluster
	client *client.Client
	report client.RecoveryReport
}

// newLossSuite has names of one letter coordinated by a partition that is behind if the letter is b, d, f or h, and by
// an intact one if it is a, c or e.
func newLossSuite(t *testing.T) *lossSuite {
	c := brokertest.Start(t, brokertest.Options{Brokers: 5, Tune: func(cfg *broker.Config) {
		cfg.AutoBalanceLeaders, cfg.OffsetsPartitions, cfg.OffsetsReplicationFactor = false, 2, 3
		if err := cfg.SetOption("mqtt-addr", "127.0.0.1:0"); err != nil {
			t.Error(err)
		}
	}})
	ctx, cancel := context.WithTimeout(t.Context(), 3*brokertest.Patience)
	t.Cleanup(cancel)
	s := &lossSuite{T: t, ctx: ctx, c: c}
	s.client = s.connect()
	c.Eventually("the coordinators", func() error {
		_, err := c.Broker(2).FindTransactionCoordinator(ctx, "a")
		return err
	})
	s.place(coordinators.Topic, 0, behind)
	s.place(coordinators.Topic, 1, intact)
	return s
}

func (s *lossSuite) connect() *client.Client {
	c, err := client.New([]string{s.c.Broker(2).GRPCAddr(), s.c.Broker(3).GRPCAddr()})
	s.must(err)
	s.Cleanup(func() { _ = c.Close() })
	return c
}

func (s *lossSuite) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// place returns when the partition has these voters, and the first leads.
func (s *lossSuite) place(topic string, partition int32, replicas []int32) {
	s.Helper()
	admin, tp := s.client.Admin(), client.TopicPartition{Topic: topic, Partition: partition}
	s.c.Eventually("the move of "+topic, func() error {
		errs, err := admin.Reassign(s.ctx, []client.PartitionTarget{{TopicPartition: tp, Replicas: replicas}})
		return errors.Join(append(errs, err)...)
	})
	s.c.Eventually("the replicas of "+topic, func() error {
		if _, err := admin.ElectLeaders(s.ctx); err != nil {
			return err
		}
		d, err := admin.DescribeTopic(s.ctx, topic)
		if err != nil {
			return err
		}
		p := d.Partitions[partition]
		if slices.Sort(p.Voters); p.Leader != replicas[0] || !slices.Equal(p.Voters, slices.Sorted(slices.Values(replicas))) {
			return fmt.Errorf("%+v", p)
		}
		return nil
	})
}

func (s *lossSuite) createTopic(name string, replicas []int32) {
	s.c.CreateTopic(name, 1, 3)
	s.place(name, 0, replicas)
}

func (s *lossSuite) awaitSurvivor(topic string) {
	s.c.WaitReplicated(topic, 0, []api.BrokerID{1, 4, 5}...)
}

func (s *lossSuite) producer(opts ...client.ProducerOption) *client.Producer {
	return s.producerOf(s.client, opts...)
}

func (s *lossSuite) producerOf(c *client.Client, opts ...client.ProducerOption) *client.Producer {
	p, err := c.NewProducer(opts...)
	s.must(err)
	s.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = p.Close(ctx)
	})
	return p
}

func (s *lossSuite) produce(p *client.Producer, topic string, values ...string) {
	s.Helper()
	for _, value := range values {
		s.must(p.Produce(s.ctx, &client.Record{Topic: topic, Value: []byte(value)}))
	}
}

// consumer reads committed records from the start.
func (s *lossSuite) consumer(topic string) *client.Consumer {
	k, err := s.client.NewConsumer(client.WithReadCommitted())
	s.must(err)
	s.Cleanup(func() { _ = k.Close() })
	s.must(k.AssignTopic(s.ctx, topic, client.Earliest()))
	return k
}

// wantNext reads up to the last of the values.
func (s *lossSuite) wantNext(poll func(context.Context) ([]*client.Record, error), want ...string) {
	s.Helper()
	ctx, cancel := s.c.Context()
	defer cancel()
	var got []string
	for !slices.Contains(got, want[len(want)-1]) {
		records, err := poll(ctx)
		if err != nil {
			s.Fatalf("got %q, want %q: %v", got, want, err)
		}
		for _, r := range records {
			got = append(got, string(r.Value))
		}
	}
	if !slices.Equal(got, want) {
		s.Fatalf("got %q, want %q", got, want)
	}
}

func (s *lossSuite) wantFinding(text string) {
	s.Helper()
	if !slices.ContainsFunc(s.report.Findings, func(line string) bool { return strings.Contains(line, text) }) {
		s.Errorf("no finding has %q", text)
	}
}
