package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/client"
)

// These topics have a partition for each broker.
const probedTopic, transactedTopic, kafkaProbedTopic = "probed", "probed-transactions", "probed-kafka"

// metadataChange is the kind of the prober that alters a topic.
const metadataChange = "metadata change"

// proberHost is the machine of all probers. No fault cuts it off.
const proberHost = "10.0.2.1"

// site is what the probers that begin at one broker have in common.
type site struct {
	r *run
	// brokers are all brokers, in the order in which a client tries them.
	brokers []*Node
	// name makes the names of topics, groups and clients unique.
	name string
}

func (r *run) newSite(home int, name string) site {
	nodes := r.c.Members()
	return site{r: r, brokers: slices.Concat(nodes[home:], nodes[:home]), name: name}
}

func (s site) addrs(port int) (all []string) {
	for _, n := range s.brokers {
		all = append(all, n.addr(port))
	}
	return all
}

// coordinated is a group or transactional ID. These differ only in the site's last character, so each site has
// another coordinator.
func (s site) coordinated(prefix string) string { return prefix + "-" + s.name }

// createSpread creates a topic of which each broker leads a partition.
func (s site) createSpread(ctx context.Context, c *client.Client, topic string, settings map[string]string) error {
	spec := client.TopicSpec{Name: topic, Partitions: int32(len(s.brokers)), ReplicationFactor: 3, Settings: settings}
	_, err := c.Admin().CreateTopic(ctx, spec)
	if errors.Is(err, client.CodeTopicAlreadyExists) {
		return nil
	}
	return err
}

// records has a record for each partition of a topic of createSpread.
func (s site) records(topic string, n int) (all []*client.Record) {
	for p := range s.brokers {
		all = append(all, &client.Record{Topic: topic, Partition: int32(p), Value: s.body(n)})
	}
	return all
}

func (s site) body(n int) []byte { return fmt.Append(nil, s.name, " ", n) }

// grpcProber has a Go client with default settings of its own, so that it learns nothing from other probers.
func (s site) grpcProber(kind string, setUp func(*client.Client, *prober) error) (*prober, error) {
	c, err := client.New(s.addrs(7070), s.r.c.dialFrom(proberHost))
	if err != nil {
		return nil, err
	}
	p := &prober{kind: kind, home: s.brokers[0], close: func() { _ = c.Close() }}
	if err := setUp(c, p); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return p, nil
}

// produceAndFetch writes to a partition on each broker, and reads the records.
func (s site) produceAndFetch(c *client.Client, p *prober) error {
	producer, err := c.NewProducer(client.WithPartitioner(client.Manual()))
	if err != nil {
		return err
	}
	consumer, err := c.NewConsumer()
	if err != nil {
		return err
	}
	for i := range s.brokers {
		a := client.Assignment{Topic: probedTopic, Partition: int32(i), Start: client.Earliest()}
		err = errors.Join(err, consumer.Assign(a))
	}
	next := map[int32]int64{}
	p.round = func(ctx context.Context, n int) error {
		sent := s.records(probedTopic, n)
		if err := producer.Produce(ctx, sent...); err != nil {
			return err
		}
		for slices.ContainsFunc(sent, func(r *client.Record) bool { return r.Offset >= next[r.Partition] }) {
			records, err := consumer.Poll(ctx)
			if err != nil {
				return err
			}
			for _, r := range records {
				next[r.Partition] = r.Offset + 1
			}
		}
		return nil
	}
	return err
}

func (s site) commitOffsets(c *client.Client, p *prober) error {
	p.round = func(ctx context.Context, n int) error {
		return c.Admin().CommitOffsets(ctx, s.coordinated("go"),
			map[client.TopicPartition]client.Commit{{Topic: probedTopic}: {Offset: int64(n)}})
	}
	return nil
}

func (s site) transact(c *client.Client, p *prober) error {
	producer, err := c.NewProducer(client.WithPartitioner(client.Manual()),
		client.WithTransactionalID(s.coordinated("transaction")))
	p.round = func(ctx context.Context, n int) error {
		tx, err := producer.BeginTransaction(ctx)
		if err != nil {
			return err
		}
		err = producer.Produce(ctx, s.records(transactedTopic, n)...)
		if err == nil {
			err = tx.Commit(ctx)
		}
		if err != nil {
			return errors.Join(err, tx.Abort(ctx))
		}
		return nil
	}
	return err
}

// workOnQueue sends a message, receives it and accepts it. The lock is short because a message whose delivery was lost
// stays locked.
func (s site) workOnQueue(c *client.Client, p *prober) error {
	name := "jobs-" + s.name
	q := c.Queue(name)
	p.round = func(ctx context.Context, n int) error {
		if err := q.Send(ctx, &client.Record{Value: s.body(n)}); err != nil {
			return err
		}
		messages, err := q.Receive(ctx, 10, 2*second)
		for _, m := range messages {
			err = errors.Join(err, m.Accept(ctx))
		}
		return err
	}
	_, err := c.Admin().CreateTopic(s.r.work.ctx, client.TopicSpec{Name: name, Partitions: 1, ReplicationFactor: 3,
		Settings: map[string]string{"queue": "true"}})
	return err
}

func (s site) changeMetadata(c *client.Client, p *prober) error {
	p.round = func(ctx context.Context, n int) error {
		_, err := c.Admin().AlterTopic(ctx, "jobs-"+s.name, map[string]string{"queue.lock.ms": fmt.Sprint(30_000 + n)}, nil)
		return err
	}
	return nil
}

// useNewTopic creates a topic and writes to it.
func (s site) useNewTopic(c *client.Client, p *prober) error {
	topic := "new-" + s.name
	producer, err := c.NewProducer(client.WithPartitioner(client.Manual()))
	p.round = func(ctx context.Context, n int) error {
		if n == 0 {
			if err := s.createSpread(ctx, c, topic, nil); err != nil {
				return err
			}
		}
		return producer.Produce(ctx, s.records(topic, n)...)
	}
	return err
}

// startProbers starts a prober of each kind that works before, during and after a fault.
func (s site) startProbers(ps *probers) error {
	if s.r.plan.ClientIDs {
		ps.start(s.connectedProber("STOMP client", stompPort, s.openSTOMP))
	}
	if s.r.plan.FewProbers {
		s.startLeasedProbers(ps, "")
		return nil
	}
	for _, k := range []struct {
		kind  string
		setUp func(*client.Client, *prober) error
	}{
		{"Go producer and consumer", s.produceAndFetch}, {"Go committer", s.commitOffsets},
		{"Go transaction", s.transact}, {"Go queue worker", s.workOnQueue}, {metadataChange, s.changeMetadata},
	} {
		p, err := s.grpcProber(k.kind, k.setUp)
		if err != nil {
			return fmt.Errorf("%s: %w", k.kind, err)
		}
		ps.start(p)
	}
	return s.startWireProbers(ps, "")
}

// startNewProbers starts the probers that connect, subscribe and declare for the first time while a fault lasts.
func (s site) startNewProbers(ps *probers) error {
	p, err := s.grpcProber("new topic", s.useNewTopic)
	if err != nil {
		return err
	}
	ps.start(p)
	return s.startWireProbers(ps, "new ")
}
