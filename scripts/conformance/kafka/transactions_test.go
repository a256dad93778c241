package conformance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
)

// copier starts a member of a group that copies a topic into another. Each read becomes one transaction, with the
// copied records and the group's new offsets.
type copier func(t *testing.T, c *cluster, group, transactionalID, from, to string) member

// TestTransactions: two copiers of each client copy a topic, and the broker that coordinates the transactions of one is
// killed. A reader of committed records finds each record once, in order.
func TestTransactions(t *testing.T) {
	const from, n = "copied", 20_000
	c := startCluster(t)
	c.createTopic(t, from, 3)
	send(t, c, franz{}, from, "lz4", 0, n)
	names, copiers := []string{"franz-go"}, []copier{copyWithFranz}
	for _, i := range []installed{confluent(), java()} {
		if why := i.reason(); why != "" {
			note("no transactions with %s: %s", i.name, why)
			continue
		}
		names, copiers = append(names, i.name), append(copiers, i.client.(*program).copy)
	}
	for i, name := range names {
		ok := t.Run(name, func(t *testing.T) {
			to := "copy-of-" + name
			c.createTopic(t, to, 3)
			copies := []member{copiers[i](t, c, name, name+"-1", from, to), copiers[i](t, c, name, name+"-2", from, to)}
			reader := c.client(t, kgo.ConsumeTopics(to), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
				kgo.FetchIsolationLevel(kgo.ReadCommitted()))
			got := readUntil(t, reader, func(rs []*kgo.Record) bool { return len(rs) >= n/10 })
			victim := c.transactionCoordinator(t, name+"-1")
			c.kill(victim)
			t.Cleanup(func() {
				if !c.procs.Running(int(victim) - 1) {
					_ = c.procs.Start(testContext(t), int(victim)-1)
				}
			})
			got = append(got, readUntil(t, reader, func(rs []*kgo.Record) bool { return len(got)+len(rs) >= n })...)
			err := c.procs.Start(testContext(t), int(victim)-1)
			for _, m := range copies {
				err = errors.Join(err, m.stop())
			}
			if err != nil {
				t.Error(err)
			}
			stored := readingsOf(append(got, c.rest(t, reader, 3, to)...))
			if err := errors.Join(exactly(stored, 0, n), ordered(stored)); err != nil {
				t.Error(err)
			}
		})
		note("copying in transactions with %s while a broker is killed: %s", name,
			map[bool]string{true: "ok", false: "FAILED"}[ok])
	}
}

// TestTransactionsHandedOn: the clients that TestTransactions leaves out take turns with franz-go at copying a topic,
// in one group and under one transactional ID. So the old protocol and the new one follow each other, and each copier
// goes on from offsets that another client committed in a transaction.
func TestTransactionsHandedOn(t *testing.T) {
	const from, to, turn = "copied", "copy", 600
	t.Setenv("NODE_PATH", cache("js", "node_modules"))
	c := startCluster(t)
	c.createTopic(t, from, 1)
	c.createTopic(t, to, 1)
	names, copiers := []string{"franz-go", "sarama"}, []copier{copyWithFranz, copyWithSarama}
	for _, i := range []installed{kafkaJS(), kafkaPython()} {
		if why := i.reason(); why != "" {
			note("no transactions with %s: %s", i.name, why)
			continue
		}
		names, copiers = append(names, i.name), append(copiers, i.client.(*program).copy)
	}
	names, copiers = append(names, "franz-go"), append(copiers, copyWithFranz)
	reader := c.client(t, kgo.ConsumeTopics(to), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	var got []*kgo.Record
	for i, name := range names {
		t.Log("the turn of", name)
		send(t, c, franz{}, from, "none", i*turn, (i+1)*turn)
		m := copiers[i](t, c, "copiers", "copier", from, to)
		got = append(got, readUntil(t, reader, func(rs []*kgo.Record) bool { return len(rs) >= turn })...)
		// Old clients do not wait for offsets whose marker is still on its way.
		eventually(t, "the offset is committed", func() error {
			offsets, err := c.adm.FetchOffsets(testContext(t), "copiers")
			if o, _ := offsets.Lookup(from, 0); err == nil && o.At != int64((i+1)*turn) {
				err = fmt.Errorf("it is %d", o.At)
			}
			return err
		})
		if err := m.stop(); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	stored := readingsOf(append(got, c.rest(t, reader, 1, to)...))
	if err := errors.Join(exactly(stored, 0, len(names)*turn), ordered(stored)); err != nil {
		t.Error(err)
	}
	note("one transactional ID, used in turn by %s: %s", strings.Join(names, ", "),
		map[bool]string{true: "FAILED", false: "ok"}[t.Failed()])
}

// rest writes a last record to each partition of some topics, and returns what reader finds before these.
func (c *cluster) rest(t *testing.T, reader *kgo.Client, partitions int32, topics ...string) []*kgo.Record {
	t.Helper()
	var ends []*kgo.Record
	for _, topic := range topics {
		for p := range partitions {
			ends = append(ends, &kgo.Record{Topic: topic, Partition: p, Value: []byte("end")})
		}
	}
	if err := c.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(testContext(t),
		ends...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	isEnd := func(r *kgo.Record) bool { return string(r.Value) == "end" }
	rs := readUntil(t, reader, func(rs []*kgo.Record) bool {
		return len(slices.DeleteFunc(slices.Clone(rs), isEnd)) == len(rs)-len(ends)
	})
	return slices.DeleteFunc(rs, isEnd)
}

// readUntil reads until enough returns true for the records.
func readUntil(t *testing.T, cl *kgo.Client, enough func([]*kgo.Record) bool) (rs []*kgo.Record) {
	t.Helper()
	for ctx := testContext(t); !enough(rs); {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("only %d records came in time", len(rs))
		}
		rs = append(rs, fetches.Records()...)
	}
	return rs
}

// transactionCoordinator is the broker that coordinates a transactional ID.
func (c *cluster) transactionCoordinator(t testing.TB, id string) (broker int32) {
	t.Helper()
	eventually(t, id+" has a coordinator", func() error {
		found := c.adm.FindTxnCoordinators(testContext(t), id)
		broker = found[id].NodeID
		return found.Error()
	})
	return broker
}

func (p *program) copy(t *testing.T, c *cluster, group, transactionalID, from, to string) member {
	t.Helper()
	return start(t, func(string) {}, p.argv, "copy", strings.Join(c.seeds(), ","), group, transactionalID, from, to)
}

// franzCopier is a copier of franz-go's.
type franzCopier struct {
	cancel context.CancelFunc
	done   chan error
}

func (f *franzCopier) stop() error {
	f.cancel()
	return <-f.done
}

func copyWithFranz(t *testing.T, c *cluster, group, transactionalID, from, to string) member {
	t.Helper()
	session, err := kgo.NewGroupTransactSession(
		kgo.SeedBrokers(c.seeds()...), kgo.TransactionalID(transactionalID), kgo.ConsumerGroup(group),
		kgo.ConsumeTopics(from),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
	)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	f := &franzCopier{cancel, make(chan error, 1)}
	go func() {
		defer session.Close()
		f.done <- copyInSession(ctx, session, to)
	}()
	t.Cleanup(cancel)
	return f
}

func copyInSession(ctx context.Context, session *kgo.GroupTransactSession, to string) error {
	for ctx.Err() == nil {
		fetches := session.PollRecords(ctx, 200)
		if fetches.Empty() {
			continue
		}
		if err := session.Begin(); err != nil {
			return err
		}
		first := kgo.AbortingFirstErrPromise(session.Client())
		fetches.EachRecord(func(r *kgo.Record) {
			session.Produce(ctx, &kgo.Record{Topic: to, Key: r.Key, Value: r.Value}, first.Promise())
		})
		if _, err := session.End(context.WithoutCancel(ctx), kgo.TransactionEndTry(first.Err() == nil)); err != nil &&
			ctx.Err() == nil {
			return err
		}
	}
	return nil
}

// saramaCopier copies one partition. It copies what it reads twice: in a transaction that it aborts, and in one that it
// commits.
type saramaCopier struct {
	saramaMember
	producer  sarama.SyncProducer
	group, to string
	err       error
}

func (s *saramaCopier) ConsumeClaim(_ sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for first := range claim.Messages() {
		read := []*sarama.ConsumerMessage{first}
		for range len(claim.Messages()) {
			read = append(read, <-claim.Messages())
		}
		if s.err = errors.Join(s.copy(read, s.producer.AbortTxn), s.copy(read, s.producer.CommitTxn)); s.err != nil {
			break
		}
	}
	return s.err
}

func (s *saramaCopier) copy(read []*sarama.ConsumerMessage, end func() error) error {
	var copies []*sarama.ProducerMessage
	for _, m := range read {
		copies = append(copies,
			&sarama.ProducerMessage{Topic: s.to, Key: sarama.ByteEncoder(m.Key), Value: sarama.ByteEncoder(m.Value)})
	}
	return errors.Join(s.producer.BeginTxn(), s.producer.SendMessages(copies),
		s.producer.AddMessageToTxn(read[len(read)-1], s.group, nil), end())
}

func copyWithSarama(t *testing.T, c *cluster, group, transactionalID, from, to string) member {
	t.Helper()
	cfg := saramaConfig(c)
	cfg.Producer.Transaction.ID = transactionalID
	cfg.Consumer.IsolationLevel, cfg.Consumer.Offsets.AutoCommit.Enable = sarama.ReadCommitted, false
	p, err := sarama.NewSyncProducer(c.seeds(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	g, err := sarama.NewConsumerGroup(c.seeds(), group, cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		s := &saramaCopier{producer: p, group: group, to: to}
		err := g.Consume(ctx, []string{from}, s)
		done <- errors.Join(err, s.err, g.Close(), p.Close())
	}()
	return stopper(func() error { cancel(); return <-done })
}
