package matrix

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
)

// lostRounds is more than the messages that a backlog sends before its first check after the recovery. So a consumer
// would skip all of those if the lost offsets were used again.
const lostRounds = 5

// TestRecoveryUnderLoad freezes broker 1 while all protocols send and receive, and then destroys the other two.
func TestRecoveryUnderLoad(t *testing.T) {
	t.Parallel()
	tr := &trial{site: newSite(t), operation: "Recover", states: selectedStates(), failures: map[string]error{}}
	// The registry's backlog has version numbers for positions, and those of lost versions are used again.
	tr.states = slices.DeleteFunc(tr.states, func(st *state) bool {
		return st.backlog == nil || st.id == "registry-versions"
	})
	survivor := tr.begin(*brokerBinary)
	c, other := survivor.cluster, survivor
	other.broker = 1
	c.place(1, 2, 3) // A leader has all that it has acknowledged.
	l := tr.startLoad(other)
	l.awaitRounds(2)
	held := l.sent()
	c.place(2, 3, 1) // Clients take long to give up on a frozen leader.
	running := newRunningKafka(t, other)
	running.roundTrips(2)

	must(t, c.Signal(0, syscall.SIGSTOP))
	l.awaitRounds(lostRounds + 1) // One may have begun earlier.
	running.bootstrapAt(c.KafkaAddrs()[1])
	running.roundTrips(lostRounds)
	c.destroyMajority()
	l.stop()
	must(t, c.Signal(0, syscall.SIGCONT))
	report := c.recoverSurvivor()

	sent := l.sent()
	tr.each("reading the survivor's log", func(ctx context.Context, st *state) error {
		return survivor.eventually(ctx, func(s *session) error {
			return checkSurvivor(s, st, report, sent[st], len(held[st]))
		})
	})
	tr.refill(survivor)
	tr.verify(survivor)
	running.bootstrapAt(c.KafkaAddrs()[0])
	running.roundTrips(2)
	tr.report()
}

// load has each backlog send and receive without pause.
type load struct {
	tr     *trial
	cancel context.CancelFunc
	wg     sync.WaitGroup
	rounds map[*state]*atomic.Int64

	mu           sync.Mutex
	acknowledged map[*state][]string // the bodies, in the order of their sends
}

func (tr *trial) startLoad(e endpoint) *load {
	ctx, cancel := context.WithCancel(tr.t.Context())
	l := &load{tr: tr, cancel: cancel, rounds: map[*state]*atomic.Int64{}, acknowledged: map[*state][]string{}}
	tr.t.Cleanup(l.stop)
	for _, st := range tr.states {
		rounds := new(atomic.Int64)
		l.rounds[st] = rounds
		l.wg.Go(func() {
			for {
				err := l.runSession(ctx, e, st, rounds)
				st.backlog.consumerLost()
				if !retriable(err) {
					tr.t.Errorf("%s: %v", st, err)
					return
				}
				if measure.Pause(ctx, retryPause) != nil {
					return
				}
				noteRetry(retries.step(ctx, tr.t.Name(), "load", st.String()), err)
			}
		})
	}
	return l
}

// runSession makes round trips until one fails or hangs, as it may while a broker is frozen.
func (l *load) runSession(ctx context.Context, e endpoint, st *state, rounds *atomic.Int64) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watchdog := time.AfterFunc(attemptTimeout, cancel)
	defer watchdog.Stop()
	err := e.with(ctx, func(s *session) error {
		f, err := st.backlog.open(s)
		send := f.send
		f.send = func(ctx context.Context, body string) error {
			err := send(ctx, body)
			if err == nil {
				l.note(st, body)
			}
			return err
		}
		for err == nil {
			_, err = st.backlog.roundTrip(ctx, f)
			if err == nil {
				rounds.Add(1)
				watchdog.Reset(attemptTimeout)
				err = measure.Pause(ctx, retryPause)
			}
		}
		return err
	})
	return interrupted(ctx, err)
}

func (l *load) note(st *state, body string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.acknowledged[st] = append(l.acknowledged[st], body)
}

func (l *load) sent() map[*state][]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.acknowledged)
}

// awaitRounds returns when each backlog has made n more round trips.
func (l *load) awaitRounds(n int64) {
	for _, rounds := range l.rounds {
		rounds.Store(0)
	}
	l.tr.each("round trips", func(ctx context.Context, st *state) error {
		return eventually(ctx, func(context.Context) error {
			return polled(expect("number of round trips", min(l.rounds[st].Load(), n), n))
		})
	})
}

// stop leaves no message pending, because the disaster may have taken it.
func (l *load) stop() {
	l.cancel()
	l.wg.Wait()
	for _, st := range l.tr.states {
		for body, status := range st.backlog.messages {
			if status == pending {
				st.backlog.messages[body] = uncertain
			}
		}
	}
}

// checkSurvivor reads all that the survivor held of a backlog. It must have the acknowledged messages once each, in the
// order of their sends. It must have the first so many of them, and lack a later one.
func checkSurvivor(s *session, st *state, report client.RecoveryReport, sent []string, held int) error {
	partitions := slices.DeleteFunc(slices.Clone(report.Partitions),
		func(p client.RecoveredPartition) bool { return !st.owns(p.Topic) })
	found := map[string]bool{}
	for _, p := range partitions {
		values, err := readUpTo(s, p)
		if err != nil {
			return err
		}
		last := -1
		for _, value := range values {
			i := slices.Index(sent, value)
			if i >= 0 && (found[value] || i < last) {
				return permanent{fmt.Errorf("%s is repeated or out of order in %q", value, values)}
			}
			found[value], last = true, max(last, i)
		}
	}
	isFound := func(body string) bool { return found[body] }
	switch lost := slices.IndexFunc(sent, func(body string) bool { return !found[body] }); {
	case lost < held:
		return permanent{fmt.Errorf("the first lost message is number %d (-1: none), and %d were held", lost, held)}
	case len(partitions) == 1 && slices.ContainsFunc(sent[lost:], isFound):
		return permanent{fmt.Errorf("%s is missing, although a later message has survived", sent[lost])}
	}
	return nil
}

// readUpTo returns the values of a partition up to the survivor's last offset, which may be that of a marker.
func readUpTo(s *session, p client.RecoveredPartition) (values []string, _ error) {
	c, err := s.grpc()
	if err != nil {
		return nil, err
	}
	k, err := c.NewConsumer()
	if err != nil {
		return nil, err
	}
	s.onClose(k.Close)
	if err := k.Assign(client.Assignment{Topic: p.Topic, Partition: p.Partition}); err != nil {
		return nil, err
	}
	for next := int64(0); next <= p.LastOffset && s.ctx.Err() == nil; next, _ = k.Position(p.TopicPartition) {
		ctx, cancel := context.WithTimeout(s.ctx, retryPause)
		records, err := k.Poll(ctx)
		cancel()
		if err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return nil, err
		}
		for _, r := range records {
			values = append(values, string(r.Value))
		}
	}
	return values, s.ctx.Err()
}

// runningKafka has clients that outlive the disaster: an idempotent producer, a transactional one, and a member of a
// group.
type runningKafka struct {
	t                              *testing.T
	idempotent, transactional, all *kgo.Client
	received                       map[string]bool
}

func newRunningKafka(t *testing.T, e endpoint) *runningKafka {
	const topic = "running"
	must(t, e.eventually(e.cluster.context(), func(s *session) error { return createKafkaTopic(s, topic, nil) }))
	s := &session{endpoint: e, ctx: t.Context()} // The end of the context closes the clients.
	open := func(opts ...kgo.Opt) *kgo.Client {
		k, err := s.kafka(append(opts, kgo.DefaultProduceTopic(topic), kgo.RequestTimeoutOverhead(dialTimeout),
			kgo.RetryTimeout(dialTimeout))...)
		must(t, err)
		return k
	}
	return &runningKafka{t: t, received: map[string]bool{},
		idempotent:    open(kgo.AllowIdempotentProduceCancellation()),
		transactional: open(kgo.TransactionalID(topic)),
		all: open(kgo.ConsumeTopics(topic), kgo.ConsumerGroup(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
			kgo.SessionTimeout(6*time.Second), kgo.HeartbeatInterval(time.Second))}
}

// bootstrapAt has the clients learn the current brokers. A frozen one leaves the metadata, so they cannot find it again
// without its address, which an application has in its list of all brokers.
func (k *runningKafka) bootstrapAt(addr string) {
	for _, c := range []*kgo.Client{k.idempotent, k.transactional, k.all} {
		must(k.t, c.UpdateSeedBrokers(addr))
		c.ForceMetadataRefresh()
	}
}

func (k *runningKafka) roundTrips(n int) {
	k.t.Helper()
	ctx, cancel := context.WithTimeout(retries.step(k.t.Context(), k.t.Name(), "Kafka transaction"), patience)
	defer cancel()
	for range n {
		plain, committed := unique(), ""
		must(k.t, k.idempotent.ProduceSync(ctx, kgo.StringRecord(plain)).FirstErr())
		must(k.t, eventually(ctx, func(context.Context) error {
			committed = unique()
			err := k.transact(ctx, committed)
			if err != nil && !says(err, "fatal, unrecoverable error") { // After other errors, it begins a new one.
				return transient{err}
			}
			return err
		}))
		for !k.received[committed] {
			for _, value := range kafkaValues(k.all.PollFetches(ctx)) { // One error reports the lost records.
				k.received[value] = true
			}
			must(k.t, ctx.Err())
		}
		must(k.t, expect("delivery of "+plain, k.received[plain], true))
	}
}

func (k *runningKafka) transact(ctx context.Context, value string) error {
	if err := k.transactional.BeginTransaction(); err != nil { // The last one may have failed to end.
		return errors.Join(err, k.transactional.EndTransaction(ctx, kgo.TryAbort))
	}
	err := k.transactional.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr()
	return errors.Join(err, k.transactional.EndTransaction(ctx, kgo.TransactionEndTry(err == nil)))
}
