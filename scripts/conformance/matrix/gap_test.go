package matrix

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/apache/pulsar-client-go/pulsar"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

const gapDescription = "A recovery leaves a [gap in the offsets](../operating/recovery.md#offsets-jump). A further " +
	"test has a topic that ends in that gap and then stays quiet. Every protocol must read it, starts relative to its " +
	"end must find its last messages, and lags, backlogs and counts must be exact, in the console and the metrics too. " +
	"The same holds after records are deleted up to an offset within the gap."

// standing is the name of readers of several kinds that read nothing, so that their backlog is the whole topic.
const standing = "standing"

var gapPartition = client.TopicPartition{Topic: crossingTopic}

// gapTopic is the model of the topic, which has one partition.
type gapTopic struct {
	t *testing.T
	endpoint
	written int
	// retained has the records that are not deleted.
	retained []*client.Record
}

// TestGap is gapDescription.
func TestGap(t *testing.T) {
	t.Parallel()
	st := newSite(t)
	st.metrics = true
	c := st.start(*brokerBinary)
	c.configure()
	g := &gapTopic{t: t, endpoint: endpoint{cluster: c, login: c.addUser(st.newLogin("app", "app"))}}
	g.create()
	g.write(20)
	c.place(1, 2, 3)
	c.destroyMajority()
	c.recoverSurvivor()

	g.checkFigures("quiet")
	g.checkReaders("quiet")
	g.deleteBefore(500)
	g.checkFigures("deleted to a lost offset")
	g.write(21)
	g.checkFigures("written after that")
	t.Run("Pulsar skips across the gap", func(t *testing.T) { must(t, g.with(t.Context(), g.pulsarSkip)) })
	g.deleteBefore(int64(record.RecoveryGap / 2))
	g.checkFigures("deleted to the middle")
	g.checkReaders("deleted to the middle")
}

// create makes the topic and all durable readers.
func (g *gapTopic) create() {
	g.cluster.await(func(ctx context.Context) error {
		_, err := g.cluster.admin.CreateTopic(ctx, client.TopicSpec{Name: crossingTopic, Partitions: 1,
			Settings: map[string]string{"iceberg.mode": "raw", "iceberg.commit.ms": "500"}})
		return unless("already exists", err)
	})
	awaitUser(g.endpoint)
	ctx, cancel := context.WithTimeout(g.t.Context(), *giveUpAfter)
	defer cancel()
	must(g.t, g.with(ctx, func(s *session) error {
		openReaders(g.t, s)
		c, err := s.grpc()
		must(g.t, err)
		must(g.t, c.Subscription(crossingTopic, standing).CreateAsQueue(ctx, client.SubscriptionQueueSpec{}))
		must(g.t, c.Admin().CommitOffsets(ctx, standing+"-group", map[client.TopicPartition]client.Commit{gapPartition: {}}))
		for _, name := range []string{standing, "skipping"} {
			must(g.t, s.pulsarAdmin(crossingTopic).call(ctx, "PUT /subscription/"+name, "", nil))
		}
		for _, id := range []string{standing, "for-mqtt"} {
			m, err := s.mqtt(id, false)
			must(g.t, err)
			must(g.t, m.subscribe(ctx, "$topic/"+crossingTopic))
		}
		return nil
	}))
}

// write stores each record as a batch of its own.
func (g *gapTopic) write(n int) {
	ctx, cancel := context.WithTimeout(g.t.Context(), *giveUpAfter)
	defer cancel()
	must(g.t, g.with(ctx, func(s *session) error {
		c, err := s.grpc()
		if err != nil {
			return err
		}
		p, err := c.NewProducer()
		for i := 0; i < n && err == nil; i++ {
			r := &client.Record{Topic: crossingTopic, Key: []byte("k"), Value: fmt.Append(nil, "message-", g.written)}
			err = p.Produce(ctx, r)
			g.written++
			g.retained = append(g.retained, r)
		}
		return errors.Join(err, p.Close(ctx))
	}))
}

func (g *gapTopic) deleteBefore(offset int64) {
	g.cluster.await(func(ctx context.Context) error {
		start, err := g.cluster.admin.DeleteRecords(ctx, gapPartition, offset)
		return cmp.Or(err, expect("log start", start, offset))
	})
	g.retained = slices.DeleteFunc(g.retained, func(r *client.Record) bool { return r.Offset < offset })
}

// checkReaders reads the retained records with each protocol. A failed read is not repeated.
func (g *gapTopic) checkReaders(stage string) {
	readers := map[string]func(*session) (readFunc, error){"Pulsar reader": pulsarReaderToEnd}
	for _, r := range sides {
		readers[strings.ReplaceAll(r.protocol, "/", "")] = r.reader
	}
	readers["MQTT"] = mqttSessionReader
	for name, open := range readers {
		g.t.Run(stage+"/read with "+name, func(t *testing.T) { must(t, g.read(t.Context(), open, g.retained)) })
	}
	g.t.Run(stage+"/read the last of a stream", func(t *testing.T) {
		must(t, g.read(t.Context(), streamReaderOfLast, g.retained[len(g.retained)-1:]))
	})
}

func (g *gapTopic) read(ctx context.Context, open func(*session) (readFunc, error), want []*client.Record) error {
	ctx, cancel := context.WithTimeout(ctx, *giveUpAfter)
	defer cancel()
	return g.with(ctx, func(s *session) error {
		read, err := open(s)
		if err != nil {
			return err
		}
		got, err := readAll(read, len(want))
		for _, r := range want {
			if _, found := got[string(r.Value)]; err == nil && !found {
				return fmt.Errorf("%s is not among %v", r.Value, got)
			}
		}
		return err
	})
}

// pulsarReaderToEnd returns all messages at once. The client finds the end by the ID of the last message.
func pulsarReaderToEnd(s *session) (readFunc, error) {
	c, err := s.pulsar(func(o *pulsar.ClientOptions) { o.OperationTimeout = attemptTimeout })
	if err != nil {
		return nil, err
	}
	r, err := c.CreateReader(pulsar.ReaderOptions{Topic: crossingTopic, StartMessageID: pulsar.EarliestMessageID()})
	return func() (list []message, _ error) {
		for r.HasNext() {
			m, err := r.Next(s.ctx)
			if err != nil {
				return nil, err
			}
			list = append(list, message{body: string(m.Payload())})
		}
		if len(list) == 0 {
			return nil, errors.New("the reader has no next message")
		}
		return list, nil
	}, err
}

func mqttSessionReader(s *session) (readFunc, error) {
	c, err := s.mqtt("for-mqtt", false)
	return func() ([]message, error) {
		m, err := c.receive(s.ctx)
		if err != nil {
			return nil, err
		}
		m.Ack()
		return []message{{body: string(m.Payload())}}, nil
	}, err
}

func streamReaderOfLast(s *session) (readFunc, error) {
	ch, err := s.amqp091("/")
	if err != nil {
		return nil, err
	}
	return consume091(s, ch, crossingTopic, amqp.Table{"x-stream-offset": "last"})
}
