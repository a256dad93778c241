package tables

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/tables"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tables/tablestest"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/scripts/leaks"
)

func TestMain(m *testing.M) { leaks.Main(m, leaks.OfBrokers()...) }

// storeRoot is the URI of Seams.ObjectStore.
const storeRoot = "memory://store"

// warehouse is what outlasts a cluster, and what several clusters can share.
type warehouse struct {
	store *objectstore.Memory
	// catalog is nil for the built-in one.
	catalog *tablestest.RESTCatalog
}

func builtinCatalog(*testing.T) warehouse { return warehouse{store: objectstore.NewMemory(1)} }

func externalCatalog(t *testing.T) warehouse {
	store := objectstore.NewMemory(1)
	return warehouse{store, tablestest.NewRESTCatalog(t, store.Direct(), storeRoot)}
}

// withEachCatalog runs a test twice, in parallel.
func withEachCatalog(t *testing.T, test func(*testing.T, warehouse)) {
	t.Parallel()
	for name, open := range map[string]func(*testing.T) warehouse{"built-in": builtinCatalog,
		"external": externalCatalog} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, open(t))
		})
	}
}

// site is one cluster.
type site struct {
	*testing.T
	warehouse
	c      *brokertest.Cluster
	client *client.Client
	admin  *client.Admin
	// asked is the broker that describes and loads tables. 0: the first one that runs.
	asked api.BrokerID
	// columns has, for each payload with a schema, the columns of its row.
	columns map[string]string
}

func start(t *testing.T, w warehouse, brokers int, tune ...func(*broker.Config)) *site {
	t.Helper()
	s := &site{T: t, warehouse: w, columns: map[string]string{}}
	level, tlsDir := feature.Tables, ""
	s.c = brokertest.Start(t, brokertest.Options{Brokers: brokers, Tune: func(cfg *broker.Config) {
		cfg.AutoBalanceLeaders, cfg.OffsetsPartitions = false, 1
		cfg.Seams.ObjectStore, cfg.Seams.OwnerEvery = w.store, 200*time.Millisecond
		cfg.Seams.RetentionEvery, cfg.Compaction.Every = 50*time.Millisecond, 50*time.Millisecond
		cfg.Iceberg.Cores = 2 // so that a busy machine does not look like a spent budget
		if w.catalog != nil {
			cfg.Iceberg.Catalog = w.catalog.URL
		}
		for _, f := range tune {
			f(cfg)
		}
		tlsDir = cfg.TLSDir
		if newest := cfg.Seams.Levels.Newest; newest != 0 {
			level = newest
		}
	}})
	for _, id := range s.c.Running() {
		s.until("the feature level", func() bool { return s.c.Broker(id).Metadata(nil).Level >= level })
	}
	var opts []client.Option
	if tlsDir != "" {
		opts = append(opts, client.WithTLSDir(tlsDir))
	}
	s.connect(s.c.Running(), opts...)
	return s
}

// connect replaces the client with one that knows these brokers.
func (s *site) connect(ids []api.BrokerID, opts ...client.Option) {
	s.Helper()
	var addrs []string
	for _, id := range ids {
		addrs = append(addrs, s.c.Broker(id).GRPCAddr())
	}
	c, err := client.New(addrs, opts...)
	s.must(err)
	s.Cleanup(func() { _ = c.Close() })
	s.client, s.admin = c, c.Admin()
}

func (s *site) broker() *broker.Broker {
	if s.asked != 0 {
		return s.c.Broker(s.asked)
	}
	return s.c.Broker(s.c.Running()[0])
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) ok(_ any, err error) {
	s.Helper()
	s.must(err)
}

func errorOf(_ any, err error) error { return err }

// refused checks the code and a part of the text of an error.
func (s *site) refused(err error, code client.Code, text string) {
	s.Helper()
	if !errors.Is(err, code) || !strings.Contains(err.Error(), text) {
		s.Fatalf("got %v, want %v with %q", err, code, text)
	}
}

func (s *site) until(what string, done func() bool) {
	s.Helper()
	s.c.Eventually(what, func() error {
		if !done() {
			return errors.New("not yet")
		}
		return nil
	})
}

// tableSettings has more settings as keys and values in turn.
func tableSettings(mode settings.Mode, more ...string) []string {
	return append([]string{settings.ModeKey, string(mode), settings.CommitKey, "100"}, more...)
}

func settingsMap(pairs []string) map[string]string {
	set := map[string]string{}
	for i := 0; i < len(pairs); i += 2 {
		set[pairs[i]] = pairs[i+1]
	}
	return set
}

// createRaw creates a topic of one partition on all brokers, and waits for its table in the mode raw.
func (s *site) createRaw(topic string, more ...string) {
	s.Helper()
	s.c.CreateTopic(topic, 1, int32(len(s.c.Running())), tableSettings(settings.Raw, more...)...)
	s.awaitState(topic, tables.Running, "")
}

// createFilled is createRaw, and waits until the table has three rows.
func (s *site) createFilled(topic string, more ...string) tables.Table {
	s.Helper()
	s.createRaw(topic, more...)
	s.produce(topic, "a", "b", "c")
	return s.awaitEqual(topic, 3)
}

func (s *site) set(topic string, pairs ...string) {
	s.Helper()
	s.ok(s.admin.AlterTopic(s.Context(), topic, settingsMap(pairs), nil))
}

func readerOf(topic string) client.ReaderRef {
	return client.ReaderRef{Topic: topic, Kind: "iceberg-table", Name: topic}
}

func (s *site) pause(topic string) {
	s.Helper()
	s.must(s.admin.PauseReader(s.Context(), readerOf(topic)))
}

func (s *site) unpause(topic string) {
	s.Helper()
	s.must(s.admin.ResumeReader(s.Context(), readerOf(topic)))
}

func (s *site) producer(opts ...client.ProducerOption) *client.Producer {
	s.Helper()
	p, err := s.client.NewProducer(append(opts, client.WithPartitioner(client.Manual()), client.WithLinger(0),
		client.WithCompression(record.None))...)
	s.must(err)
	s.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
		defer cancel()
		_ = p.Close(ctx)
	})
	return p
}

// send writes each record as a batch of its own, with a new producer.
func (s *site) send(records ...*client.Record) {
	s.Helper()
	p := s.producer()
	for _, r := range records {
		s.must(p.Produce(s.Context(), r))
	}
	s.must(p.Close(s.Context()))
}

// produce writes to partition 0. The keys are "0" and "1" in turn.
func (s *site) produce(topic string, values ...string) {
	s.Helper()
	var records []*client.Record
	for i, v := range values {
		records = append(records, &client.Record{Topic: topic, Key: fmt.Append(nil, i%2), Value: []byte(v)})
	}
	s.send(records...)
}

// smallSegments holds three of largeValues in each segment.
const smallSegments = "65536"

func largeValues(n int) (values []string) {
	for i := range n {
		values = append(values, fmt.Sprintf("%-20000d", i))
	}
	return values
}

func (s *site) earliest(topic string, partition int32) (api.ListedOffset, error) {
	return s.c.Broker(s.c.Leader(topic, partition)).ListOffset(s.Context(),
		api.TopicPartition{Topic: topic, Partition: partition}, api.Position{Kind: api.PositionEarliest})
}

// awaitTable waits until a table's description is as wanted. A stop that is not wanted fails the test at once.
func (s *site) awaitTable(topic, what string, wanted func(tables.Table) bool) (t tables.Table) {
	s.Helper()
	s.c.Eventually(fmt.Sprintf("the table of %s %s", topic, what), func() (err error) {
		t, err = tables.DescribeTable(s.Context(), s.broker(), topic)
		if err != nil || wanted(t) {
			return err
		}
		if t.State == tables.Stopped {
			s.Fatalf("waiting until the table of %s %s: %+v", topic, what, t)
		}
		return fmt.Errorf("%+v", t)
	})
	return t
}

// awaitState waits for a state whose reason contains a text.
func (s *site) awaitState(topic string, state tables.State, text string) tables.Table {
	s.Helper()
	return s.awaitTable(topic, fmt.Sprintf("is %s with %q", state, text),
		func(t tables.Table) bool { return t.State == state && strings.Contains(t.Reason, text) })
}

func (s *site) awaitNoTable(topic string) {
	s.Helper()
	s.until(topic+" has no table", func() bool {
		return errors.Is(errorOf(s.admin.DescribeTable(s.Context(), topic)), client.CodeUnknownTopicOrPartition)
	})
}
