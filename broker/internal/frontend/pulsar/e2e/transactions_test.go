package e2e

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	pulsarclient "github.com/flotilla-log/flotilla/broker/brokertest/testclient/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/base/txnid"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// accepted stands for a response without an error.
const accepted wire.Code = -1

func codeIn(code *wire.Code) wire.Code {
	if code == nil {
		return accepted
	}
	return *code
}

// txn is a transaction as a client holds it.
type txn struct{ most, least uint64 }

func (p *peer) begin(timeout time.Duration) txn {
	p.Helper()
	r := expect[wire.NewTxnResponse](p.send(&wire.NewTxn{TimeoutMs: uint64(timeout.Milliseconds())}))
	equal(p, r.Message, "")
	return txn{r.Most, r.Least}
}

func (p *peer) end(t txn, action int32) wire.Code {
	p.Helper()
	return codeIn(expect[wire.EndTxnResponse](p.send(&wire.EndTxn{Most: t.most, Least: t.least, Action: &action})).Code)
}

func (p *peer) addPartition(t txn) wire.Code {
	p.Helper()
	p.send(&wire.AddPartitionToTxn{Most: t.most, Least: t.least})
	return codeIn(expect[wire.AddPartitionToTxnResponse](p).Code)
}

func (t txn) message(sequence int64, value string) []byte {
	return pulsarclient.Entry(wire.Send{Sequence: sequence, TxnMost: &t.most, TxnLeast: &t.least},
		wire.Metadata{Sequence: sequence, Transaction: &t.least}, value)
}

// stores reads the receipts of messages that are no duplicates.
func (p *peer) stores(messages int) {
	p.Helper()
	for range messages {
		equal(p, expect[wire.SendReceipt](p).ID.Entry >= 0, true)
	}
}

func (p *peer) ackIn(t txn, cumulative bool, m *wire.Message, ackSet ...int64) wire.Code {
	p.Helper()
	id := wire.MessageID{Ledger: m.ID.Ledger, Entry: m.ID.Entry, AckSet: ackSet}
	return codeIn(expect[wire.AckResponse](p.send(&wire.Ack{IDs: []wire.MessageID{id}, Cumulative: cumulative,
		TxnMost: &t.most, TxnLeast: &t.least, RequestID: new(uint64)})).Code)
}

func (p *peer) get(values ...string) *wire.Message {
	p.Helper()
	m, _ := p.gets(values...)
	return m
}

func (p *peer) share(topic string) *peer {
	p.Helper()
	s := subscription(topic)
	s.Type = int32(pulsar.Shared)
	expect[wire.Success](p.send(s))
	return p.send(&wire.Flow{Permits: 1000})
}

func (p *peer) closeConsumer() { expect[wire.Success](p.send(&wire.CloseConsumer{})) }

// commits waits until a read_committed consumer of another protocol would get exactly these values.
func (c cluster) commits(topic string, want ...string) {
	c.Helper()
	c.brokers.Eventually("the committed records", func() error {
		res, err := c.any().FetchAnywhere(c.Context(), api.FetchAnywhereRequest{MaxBytes: 1 << 20,
			TopicPartition: api.TopicPartition{Topic: topic}, Isolation: record.ReadCommitted})
		if err != nil {
			return err
		}
		batches, err := record.Visible(res.Batches, res.Aborted)
		must(c, err)
		var got []string
		for _, b := range batches {
			records, err := record.Decode(b, 1<<20)
			must(c, err)
			for _, r := range records {
				got = append(got, string(r.Value))
			}
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

func TestTransactions(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	c.brokers.Eventually("the feature level", func() error {
		for _, id := range c.brokers.Running() {
			if level := c.brokers.Broker(id).Metadata(nil).Level; level < feature.PulsarTransactions {
				return fmt.Errorf("level %d", level)
			}
		}
		return nil
	})
	var wg sync.WaitGroup
	for name, test := range map[string]func(cluster){
		"coordinators": coordinators, "sends": transactionalSends, "interleaved": interleavedSends,
		"individual": individualAcks, "batch indexes": batchIndexAcks, "cumulative": cumulativeAcks,
		"overlap": overlappingAcks,
		"timeout": transactionTimeout, "seek": seekDropsPending, "rates": pendingAcksHaveARate,
	} {
		wg.Go(func() { t.Run(name, func(t *testing.T) { test(cluster{t, c.brokers}) }) })
	}
	wg.Wait()
	failoverInTransaction(c)
}

func coordinators(c cluster) {
	p := c.connect()
	equal(c, *expect[wire.PartitionsResponse](p.send(&wire.Partitions{Topic: pulsar.CoordinatorTopic})),
		wire.PartitionsResponse{Partitions: pulsar.Coordinators})
	equal(c, expect[wire.LookupResponse](p.send(&wire.Lookup{Topic: pulsar.CoordinatorTopic + "-partition-3"})).URL,
		"pulsar://"+c.any().Addr("pulsar"))
	for number, want := range map[uint64]wire.Code{3: accepted, pulsar.Coordinators: wire.CoordinatorNotFound} {
		equal(c, codeIn(expect[wire.CoordinatorConnected](p.send(&wire.CoordinatorConnect{Coordinator: number})).Code), want)
	}
	for _, ms := range []uint64{0, 1 << 63} {
		r := expect[wire.NewTxnResponse](p.send(&wire.NewTxn{TimeoutMs: ms, Coordinator: 3}))
		equal(c, codeIn(r.Code), wire.NotAllowed)
		equal(c, r.Most, 3)
	}
	// Java's client gives a response to the handler of the coordinator that its ID names.
	for _, number := range []uint64{1, 7, pulsar.Coordinators - 1} {
		r := expect[wire.NewTxnResponse](p.send(&wire.NewTxn{TimeoutMs: 60_000, Coordinator: number}))
		equal(c, r.Most, number)
		equal(c, p.end(txn{r.Most, r.Least}, wire.Commit), accepted)
	}
	unknown := &wire.NewTxn{TimeoutMs: 60_000, Coordinator: pulsar.Coordinators}
	equal(c, codeIn(expect[wire.NewTxnResponse](p.send(unknown)).Code), wire.NotAllowed)
	empty := p.begin(time.Minute)
	equal(c, p.end(empty, 7), wire.NotAllowed)
	equal(c, p.end(txn{empty.most, empty.least ^ 1<<50}, wire.Commit), wire.TransactionNotFound)
	equal(c, []wire.Code{p.addPartition(empty), p.end(empty, wire.Commit), p.end(empty, wire.Commit),
		p.end(empty, wire.Abort), p.addPartition(empty)},
		[]wire.Code{accepted, accepted, accepted, wire.InvalidTxnStatus, wire.InvalidTxnStatus})

	_, err := c.any().InitTransactions(c.Context(),
		api.InitTransactionsRequest{TransactionalID: txnid.Pulsar("", 0), Timeout: time.Minute})
	equal(c, api.CodeOf(err), api.CodeTransactionalIDNotAuthorized)
}

func transactionalSends(c cluster) {
	c.create("left")
	c.create("right")
	tc, left, right := c.connect(), c.at("left").produce("left"), c.at("right").produce("right")
	aborted, committed := tc.begin(time.Minute), tc.begin(time.Minute)
	left.write(aborted.message(0, "x"), committed.message(1, "a"), message(2, "b")).receipts(0, 1, 2)
	right.write(committed.message(0, "c"), aborted.message(1, "y")).receipts(0, 1)
	c.at("left").produce("left").write(committed.message(0, "d")).receipts(3)
	c.commits("left")
	equal(c, []wire.Code{tc.end(aborted, wire.Abort), tc.end(committed, wire.Commit)}, []wire.Code{accepted, accepted})
	c.commits("left", "a", "b", "d")
	c.commits("right", "c")
	c.at("right").subscribe("right").gets("c")

	for i, ended := range []txn{aborted, committed, {}} {
		equal(c, expect[wire.SendError](right.write(ended.message(int64(2+i), "late"))).Code, wire.NotAllowed)
	}
	right.write(message(5, "e")).stores(1)
	c.commits("right", "c", "e")
}

// One producer keeps its order across many transactions, which need more than the first slots.
func interleavedSends(c cluster) {
	c.create("interleaved")
	tc, p := c.connect(), c.at("interleaved").produce("interleaved")
	var open []txn
	for range 24 {
		open = append(open, tc.begin(time.Minute))
	}
	var want []string
	for i := range 2 * len(open) {
		p.write(open[i%len(open)].message(int64(i), fmt.Sprint(i)))
		if i%2 == wire.Commit {
			want = append(want, fmt.Sprint(i))
		}
	}
	p.stores(2 * len(open))
	for i, t := range open {
		equal(c, tc.end(t, int32(i%2)), accepted)
	}
	c.commits("interleaved", want...)
}

func individualAcks(c cluster) {
	c.create("single")
	p := c.at("single").produce("single").write(message(0, "a"), message(1, "b"), message(2, "c")).receipts(0, 1, 2)
	tc, k := c.connect(), c.at("single").share("single")
	a, b := k.get("a"), k.get("b")
	k.get("c")
	first, second := tc.begin(time.Minute), tc.begin(time.Minute)
	equal(c, []wire.Code{k.ackIn(first, false, a), k.ackIn(first, false, a), k.ackIn(second, false, a),
		k.ackIn(second, false, b), k.ackIn(second, true, b)},
		[]wire.Code{accepted, wire.TransactionConflict, wire.TransactionConflict, accepted, wire.NotAllowed})
	k.closeConsumer()
	k.share("single").get("c")
	equal(c, tc.end(second, wire.Abort), accepted)
	equal(c, k.get("b").Redeliveries, 1)
	equal(c, tc.end(first, wire.Commit), accepted)
	equal(c, []wire.Code{k.ackIn(tc.begin(time.Minute), false, a), k.ackIn(second, false, b)},
		[]wire.Code{wire.TransactionConflict, wire.InvalidTxnStatus})
	k.closeConsumer()
	p.write(message(3, "d")).receipts(3)
	k.share("single").get("b")
	k.get("c")
	k.get("d")
}

func batchIndexAcks(c cluster) {
	c.create("indexes")
	c.at("indexes").produce("indexes").write(batch(0, "a", "b", "c")).receipts(0)
	tc, k := c.connect(), c.at("indexes").share("indexes")
	m := k.get("a", "b", "c")
	first, second := tc.begin(time.Minute), tc.begin(time.Minute)
	equal(c, []wire.Code{k.ackIn(first, false, m, 0b110), k.ackIn(second, false, m, 0b100), k.ackIn(second, false, m),
		k.ackIn(second, false, m, 0b101)},
		[]wire.Code{accepted, wire.TransactionConflict, wire.TransactionConflict, accepted})
	equal(c, k.send(&wire.Redeliver{}).get("a", "b", "c").AckSet, []int64{0b100})
	equal(c, []wire.Code{tc.end(first, wire.Commit), tc.end(second, wire.Abort)}, []wire.Code{accepted, accepted})
	equal(c, k.get("a", "b", "c").AckSet, []int64{0b110})
	equal(c, k.ackIn(tc.begin(time.Minute), false, m, 0b110), wire.TransactionConflict)
}

func cumulativeAcks(c cluster) {
	c.create("prefix")
	c.at("prefix").produce("prefix").write(message(0, "a"), batch(1, "b", "c")).receipts(0, 1)
	tc, k := c.connect(), c.at("prefix").subscribe("prefix")
	a, bc := k.get("a"), k.get("b", "c")
	first, second := tc.begin(time.Minute), tc.begin(time.Minute)
	equal(c, []wire.Code{k.ackIn(first, true, a), k.ackIn(first, true, a), k.ackIn(second, true, bc),
		k.ackIn(second, false, a), tc.end(first, wire.Abort), k.ackIn(second, true, bc, 0b10), tc.end(second, wire.Commit)},
		[]wire.Code{accepted, wire.TransactionConflict, wire.TransactionConflict, accepted, accepted, accepted,
			accepted})
	equal(c, k.send(&wire.Redeliver{}).get("b", "c").AckSet, []int64{0b10})
	equal(c, k.ackIn(tc.begin(time.Minute), true, a), wire.TransactionConflict)
}

// Only two individual acknowledgements of a message conflict, also where a cumulative one covers them.
func overlappingAcks(c cluster) {
	c.create("overlap")
	c.at("overlap").produce("overlap").write(message(0, "a"), message(1, "b"), message(2, "c")).receipts(0, 1, 2)
	tc, k := c.connect(), c.at("overlap").subscribe("overlap")
	a, b, last := k.get("a"), k.get("b"), k.get("c")
	wide, narrow := tc.begin(time.Minute), tc.begin(time.Minute)
	equal(c, []wire.Code{k.ackIn(wide, false, a), k.ackIn(narrow, false, b), k.ackIn(wide, true, last),
		k.ackIn(wide, false, last)}, []wire.Code{accepted, accepted, accepted, accepted})
	equal(c, []wire.Code{k.ackIn(narrow, false, a), k.ackIn(wide, false, b), k.ackIn(narrow, false, last)},
		[]wire.Code{wire.TransactionConflict, wire.TransactionConflict, wire.TransactionConflict})
	equal(c, []wire.Code{tc.end(wide, wire.Abort), tc.end(narrow, wire.Commit)}, []wire.Code{accepted, accepted})
	k.send(&wire.Redeliver{}).get("a")
	k.get("c")
}

// The transaction may time out before or after its acknowledgement. Either way the message comes again.
func transactionTimeout(c cluster) {
	c.create("slow")
	c.at("slow").produce("slow").write(message(0, "a")).receipts(0)
	tc, k := c.connect(), c.at("slow").share("slow")
	m, t := k.get("a"), tc.begin(2*time.Second)
	if k.ackIn(t, false, m) != accepted {
		k.send(&wire.Redeliver{})
	}
	k.get("a")
	equal(c, []wire.Code{tc.end(t, wire.Commit), tc.end(t, wire.Abort)}, []wire.Code{wire.InvalidTxnStatus, accepted})
}

func seekDropsPending(c cluster) {
	c.create("sought")
	c.at("sought").produce("sought").write(message(0, "a")).receipts(0)
	tc, k := c.connect(), c.at("sought").subscribe("sought")
	m, t := k.get("a"), tc.begin(time.Minute)
	equal(c, k.ackIn(t, false, m), accepted)
	expect[wire.CloseConsumer](k.send(&wire.Seek{ID: &m.ID}))
	expect[wire.Success](k)
	equal(c, tc.end(t, wire.Commit), accepted)
	k.subscribe("sought").get("a")
}

// The lost broker leads the partition, and has begun the transactions.
func failoverInTransaction(c cluster) {
	_, err := c.any().CreateTopic(c.Context(), api.CreateTopicRequest{Name: "moved", Partitions: 1, ReplicationFactor: 3,
		Objects: []api.ObjectWrite{{Kind: "pulsar.topic", Value: []byte(`{"deduplicationEnabled":true}`)}}})
	must(c, err)
	c.brokers.Leader("moved", 0)
	create := &wire.Producer{Topic: full("moved"), Name: "p"}
	p, k := c.at("moved"), c.at("moved").share("moved")
	expect[wire.ProducerSuccess](p.send(create))
	committed, aborted := p.begin(5*time.Minute), p.begin(5*time.Minute)
	p.write(message(0, "a"), message(1, "b"), message(2, "c"), committed.message(3, "d")).receipts(0, 1, 2, 3)
	a, b := k.get("a"), k.get("b")
	k.get("c")
	equal(c, []wire.Code{k.ackIn(committed, false, a), k.ackIn(aborted, false, b)}, []wire.Code{accepted, accepted})

	c.brokers.Crash(c.brokers.Leader("moved", 0))
	p, k = c.at("moved"), c.at("moved").share("moved")
	equal(c, expect[wire.ProducerSuccess](p.send(create)).LastSequence, 3)
	p.write(committed.message(3, "d"), committed.message(4, "e")).receipts(-1, 4)
	k.get("c")
	equal(c, k.ackIn(aborted, false, a), wire.TransactionConflict)
	equal(c, p.end(aborted, wire.Abort), accepted)
	k.get("b")
	equal(c, p.end(committed, wire.Commit), accepted)
	k.get("d")
	k.get("e")
	k.closeConsumer()
	k.share("moved").get("b")
	c.commits("moved", "a", "b", "c", "d", "e")
}

// transactions shows that an ID is of no use to another user, in the same tenant or in another.
func (s site) transactions(sites []site) {
	tc, own := s.root(), s.root().produce("private")
	t := tc.begin(time.Minute)
	own.write(message(0, "a")).receipts(0)
	s.acl("all", "topic", "private", false)
	m := s.root().subscribe("private").get("a")

	writer, reader := s.user().produce("private"), s.user()
	s.acl("read", "group", "mine", false)
	expect[wire.Success](reader.send(&wire.Subscribe{Topic: full("private"), Subscription: "mine", Earliest: true}))
	equal(s, expect[wire.SendError](writer.write(t.message(0, "x"))).Code, wire.NotAllowed)
	equal(s, reader.ackIn(t, false, m), wire.TransactionNotFound)
	for _, other := range sites {
		stranger := writer
		if other.login != s.login {
			other.T = s.T
			stranger = other.root()
		}
		equal(s, stranger.end(t, wire.Abort), wire.TransactionNotFound)
	}
	own.write(t.message(1, "b")).receipts(1)
	equal(s, tc.end(t, wire.Commit), accepted)

	mine := writer.begin(time.Minute) // needs no ACL on a transactional ID
	writer.write(mine.message(1, "c")).stores(1)
	equal(s, reader.ackIn(mine, false, m), accepted)
	equal(s, writer.end(mine, wire.Commit), accepted)
}

func TestTransactionsNeedTheirFeatureLevel(t *testing.T) {
	t.Parallel()
	c := cluster{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		must(t, cfg.SetOption("pulsar-addr", "127.0.0.1:0"))
		cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: feature.PulsarTransactions - 1}
	}})}
	p := c.connect()
	for _, refusal := range []string{
		expect[wire.PartitionsResponse](p.send(&wire.Partitions{Topic: pulsar.CoordinatorTopic})).Message,
		expect[wire.NewTxnResponse](p.send(&wire.NewTxn{TimeoutMs: 1000})).Message,
	} {
		equal(t, strings.Contains(refusal, "upgrade all brokers"), true)
	}
}

// This test is not parallel, because its load could cost the clusters of other tests their leaders.
func TestOpenTransactionsAreBounded(t *testing.T) {
	b := brokertest.Start(t, brokertest.Options{Brokers: 1}).Broker(1)
	var open sync.Map // slot -> nil
	var wg sync.WaitGroup
	for worker := range uint64(64) {
		wg.Go(func() {
			for {
				id, err := pulsar.Begin(t.Context(), b, worker%pulsar.Coordinators, 15*time.Minute)
				if err != nil {
					if !strings.Contains(err.Error(), "too many open transactions") {
						t.Error(err)
					}
					return
				}
				if _, taken := open.LoadOrStore(id.Slot(), nil); taken {
					t.Errorf("slot %d has two open transactions", id.Slot())
					return
				}
			}
		})
	}
	wg.Wait()
	count := 0
	for range open.Range {
		count++
	}
	if count < txnid.PulsarSlots*3/4 {
		t.Errorf("only %d transactions could begin", count)
	}
}
