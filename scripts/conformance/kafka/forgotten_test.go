package conformance

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

// These tests have a partition lose track of running idempotent producers. All producers share that partition.

const (
	forgetfulTopic = "forgetful"
	// writerRecords is how many record numbers each writer has for itself.
	writerRecords = 50_000
	// stretch is how many records a writer sends before and after the event.
	stretch = 50
)

// writer is a running producer. Its records have the numbers from first to next-1.
type writer struct {
	producer
	name        string
	busy        bool // it keeps sending during the event
	first, next int
	err         error
}

func (w *writer) write(n int) {
	for ; n > 0 && w.err == nil; n-- {
		w.err = w.send(w.next)
		w.next++
	}
}

// own returns the writer's records from a number on.
func (w *writer) own(all []reading, from int) []reading {
	return slices.DeleteFunc(slices.Clone(all), func(r reading) bool {
		i, err := number(r.value)
		return err != nil || i < from || i >= w.first+writerRecords
	})
}

// startWriters starts an idle producer of each client, and a busy one if asked. It leaves out the clients whose titles
// begin with one of except.
func startWriters(t *testing.T, c *cluster, busy bool, except ...string) (writers []*writer) {
	t.Setenv("NODE_PATH", cache("js", "node_modules"))
	clients := []client{franz{}, saramaClient{}}
	for _, i := range []installed{java(), confluent(), kafkaPython(), aiokafka(), kafkaJS()} {
		if why := i.reason(); why != "" {
			note("%s not run with %s: %s", t.Name(), i.name, why)
			continue
		}
		clients = append(clients, i.client)
	}
	add := func(cl client, name string, busy bool) {
		first := len(writers) * writerRecords
		writers = append(writers, &writer{producer: cl.produce(t, c, forgetfulTopic, "none"), name: name, busy: busy,
			first: first, next: first})
	}
	for _, cl := range clients {
		title := cl.title(t)
		if slices.ContainsFunc(except, func(name string) bool { return strings.HasPrefix(title, name) }) {
			note("%s not run with %s: it gives up by itself", t.Name(), title)
			continue
		}
		add(cl, title+", idle", false)
		if busy {
			add(cl, title+", busy", true)
		}
	}
	return writers
}

// keepBusy has the busy writers send until stop is called.
func keepBusy(t *testing.T, writers []*writer) (stop func()) {
	var wg sync.WaitGroup
	ended := make(chan struct{})
	for _, w := range writers {
		if !w.busy {
			continue
		}
		wg.Go(func() {
			pace := time.NewTicker(50 * time.Millisecond)
			defer pace.Stop()
			for {
				select {
				case <-pace.C:
					w.write(1)
				case <-ended:
					return
				}
			}
		})
	}
	stop = sync.OnceFunc(func() {
		close(ended)
		wg.Wait()
	})
	t.Cleanup(stop)
	return stop
}

// stored returns the records of the partition. Its offsets may have a gap.
func stored(t *testing.T, c *cluster) []reading {
	end := c.ends(t, forgetfulTopic)[0]
	if end == 0 {
		return nil
	}
	cl := c.client(t, kgo.ConsumeTopics(forgetfulTopic))
	defer cl.Close()
	return readingsOf(readUntil(t, cl, func(rs []*kgo.Record) bool {
		return len(rs) > 0 && rs[len(rs)-1].Offset >= end-1
	}))
}

// writeStretch has all writers send, and waits until the partition has their records.
func writeStretch(t *testing.T, c *cluster, writers []*writer) {
	for _, w := range writers {
		w.write(stretch)
	}
	eventually(t, "all producers have written", func() (err error) {
		all := stored(t, c)
		for _, w := range writers {
			if missing := complete(w.own(all, w.first), w.next-stretch, w.next); missing != nil {
				err = errors.Join(err, fmt.Errorf("%s: %w", w.name, missing))
			}
		}
		return err
	})
}

// finishWriters has all writers send once more, and checks that these records are stored once, and all in order. If
// refused is false, no send may have failed.
func finishWriters(t *testing.T, c *cluster, writers []*writer, refused bool) {
	writeStretch(t, c, writers) // first, because sarama fails the batches that it is retrying when it is closed
	all, event := stored(t, c), t.Name()
	for _, w := range writers {
		ok := t.Run(w.name, func(t *testing.T) {
			err := w.close()
			leaderless := w.busy && errors.Is(err, sarama.ErrLeaderNotAvailable) // sarama does not always wait for a leader
			if refused != (err != nil) && !leaderless {
				t.Errorf("the producer ended with: %v", err)
			}
			from := w.next - stretch
			if err := errors.Join(w.err, exactly(w.own(all, from), from, w.next), ordered(w.own(all, w.first))); err != nil {
				t.Error(err)
			}
		})
		note("%s with %s: %s", event, w.name, map[bool]string{true: "ok", false: "FAILED"}[ok])
	}
}

// survive runs producers through an event.
func survive(t *testing.T, c *cluster, event func(idle []*writer), except ...string) {
	c.createTopic(t, forgetfulTopic, 1)
	writers := startWriters(t, c, true, except...)
	writeStretch(t, c, writers)
	stop := keepBusy(t, writers)
	event(slices.DeleteFunc(slices.Clone(writers), func(w *writer) bool { return w.busy }))
	stop()
	finishWriters(t, c, writers, false)
}

// TestProducersAfterRecreation leaves out franz-go, which never adopts a topic's new ID unless the application purges
// the topic (see TestClientsThatGiveUp).
func TestProducersAfterRecreation(t *testing.T) {
	c := startCluster(t)
	survive(t, c, func([]*writer) {
		if _, err := c.adm.DeleteTopic(testContext(t), forgetfulTopic); err != nil {
			t.Fatal(err)
		}
		_, err := c.adm.CreateTopic(testContext(t), 1, 3, nil, forgetfulTopic)
		if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) { // a busy producer may have created it
			t.Fatal(err)
		}
		c.leader(t, forgetfulTopic, 0)
	}, "franz-go")
}

// TestProducersAfterEviction overfills the partition's table of producers.
func TestProducersAfterEviction(t *testing.T) {
	c := startCluster(t)
	survive(t, c, func([]*writer) {
		if err := addProducers(t, c, forgetfulTopic, 21); err != nil {
			t.Fatal(err)
		}
	})
}

// addProducers has thousands of producers write one batch each to a topic. It returns the first refusal.
func addProducers(t *testing.T, c *cluster, name string, thousands int) error {
	const firstID, perRequest = 1 << 50, 1000
	leader := c.client(t, kgo.MaxVersions(kversion.V3_7_0())).Broker(int(c.leader(t, name, 0)))
	for n := range thousands {
		topic := kmsg.ProduceRequestTopic{Topic: name}
		for i := range perRequest {
			b := record.NewBuilder(record.BuilderOptions{ProducerID: firstID + int64(n*perRequest+i)})
			err := b.Append(record.Record{Timestamp: time.Now().UnixMilli()})
			batch, buildErr := b.Build()
			if err := errors.Join(err, buildErr); err != nil {
				t.Fatal(err)
			}
			topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Records: batch})
		}
		req := kmsg.NewPtrProduceRequest()
		req.Topics = append(req.Topics, topic)
		resp, err := req.RequestWith(testContext(t), leader)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range resp.Topics[0].Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return err
			}
		}
	}
	return nil
}

// TestProducersAfterExpiry waits until the partition has forgotten the idle producers, and then the others,
// which have kept writing until then.
func TestProducersAfterExpiry(t *testing.T) {
	c := startConfig(t, nil, procs.Config{Binary: buildWithShortExpiry(t)})
	c.createTopic(t, forgetfulTopic, 1)
	writers := startWriters(t, c, true)
	writeStretch(t, c, writers)
	clock := c.client(t, kgo.DefaultProduceTopic(forgetfulTopic)) // producers expire only while another one writes
	awaitProducers := func(most int) {
		eventually(t, "the producers have expired", func() error {
			if err := clock.ProduceSync(testContext(t), kgo.StringRecord("tick")).FirstErr(); err != nil {
				return err
			}
			described, err := c.adm.DescribeProducers(testContext(t), kadm.TopicsSet{forgetfulTopic: {0: {}}})
			if n := len(described.SortedProducers()); err == nil && (n == 0 || n > most) {
				err = fmt.Errorf("the partition knows %d", n)
			}
			return err
		})
	}
	stop := keepBusy(t, writers)
	awaitProducers(1 + len(writers)/2)
	stop()
	awaitProducers(1)
	finishWriters(t, c, writers, false)
}

// buildWithShortExpiry builds a broker whose producers expire after 3 seconds. The real time is a constant of the state
// machine.
func buildWithShortExpiry(t *testing.T) string {
	const source, week = "partition/producers.go", "7 * 24 * 3600 * 1e9"
	text, err := os.ReadFile(filepath.Join(root, source))
	if err != nil || strings.Count(string(text), week) != 1 {
		t.Fatalf("%s must contain %q once: %v", source, week, err)
	}
	dir := t.TempDir()
	changed, overlay := filepath.Join(dir, "producers.go"), filepath.Join(dir, "overlay.json")
	err = errors.Join(os.WriteFile(changed, []byte(strings.Replace(string(text), week, "3e9", 1)), 0o600),
		os.WriteFile(overlay, fmt.Appendf(nil, `{"Replace": {%q: %q}}`, source, changed), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	built, err := compile(dir, "-overlay", overlay)
	if err != nil {
		t.Fatal(err)
	}
	return built
}

// TestProducersAfterMirrorFailover promotes a mirror that lacks the producers' last batches. The source's addresses
// then lead to the target, as after a change in DNS. It leaves out franz-go, because the topic has another ID there.
func TestProducersAfterMirrorFailover(t *testing.T) {
	source, target := startCluster(t), startCluster(t)
	source.createTopic(t, forgetfulTopic, 1)
	target.command(t, "mirror", "create", "standby", "--source", source.seeds()[0], "--topics", forgetfulTopic)
	target.leader(t, forgetfulTopic, 0)
	writers := startWriters(t, source, true, "franz-go")
	writeStretch(t, target, writers)
	target.command(t, "mirror", "pause", "standby")
	writeStretch(t, source, writers)
	stop := keepBusy(t, writers)
	for i := range source.seeds() {
		source.procs.Kill(i)
	}
	target.command(t, "mirror", "promote", "standby", "--force", "--yes")
	for i, addr := range source.seeds() {
		forwarder, err := procs.NewBalancerAt(addr, target.seeds()[i:i+1])
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(forwarder.Close)
	}
	stop()
	finishWriters(t, target, writers, false)
}

func TestProducersAfterFailover(t *testing.T) {
	c := startCluster(t)
	survive(t, c, func([]*writer) {
		old := c.leader(t, forgetfulTopic, 0)
		c.kill(old)
		eventually(t, "another broker leads", func() error {
			if c.leader(t, forgetfulTopic, 0) == old {
				return errors.New("the old leader is named")
			}
			return nil
		})
	})
}

// TestProducersAfterRestore restores a backup at the same addresses. It lacks the producers' last batches.
func TestProducersAfterRestore(t *testing.T) {
	var restore []string
	c := startConfig(t, nil, procs.Config{Extra: []string{"--object-store", "file://" + t.TempDir()},
		Wrap: func(_ int, argv []string) []string { return append(argv, restore...) }})
	survive(t, c, func(idle []*writer) {
		c.command(t, "backup", "create")
		writeStretch(t, c, idle)
		for i := range c.seeds() {
			c.procs.Kill(i)
			if err := os.RemoveAll(c.procs.Dir(i)); err != nil {
				t.Fatal(err)
			}
		}
		restore = []string{"--restore-from", "latest"}
		if err := c.procs.StartAll(testContext(t)); err != nil {
			t.Fatal(err)
		}
	})
}

// TestProducersAfterRecovery recovers from a broker that knows the producers, and lacks their last batches.
func TestProducersAfterRecovery(t *testing.T) {
	c := startCluster(t)
	survive(t, c, func(idle []*writer) {
		c.kill(1)
		writeStretch(t, c, idle)
		c.kill(2)
		c.kill(3)
		started := make(chan error, 1)
		go func() { started <- c.procs.Start(testContext(t), 0) }() // it is not ready without a quorum
		plan := []string{"cluster", "recover", "--lost", "2,3"}
		eventually(t, "the survivor has a plan", func() error { return c.tryCommand(t, plan...) })
		c.command(t, append(plan, "--execute", "--report", filepath.Join(t.TempDir(), "report.json"))...)
		// The lost brokers are replaced, because aiokafka asks only those that its last metadata has listed.
		err := errors.Join(<-started, os.RemoveAll(c.procs.Dir(1)), os.RemoveAll(c.procs.Dir(2)))
		if err == nil {
			err = c.procs.StartSome(testContext(t), []int{1, 2})
		}
		if err != nil {
			t.Fatal(err)
		}
	})
}

// TestProducersAfterOversizedFirstBatch: only the batch that is too large fails. It leaves out kafka-python,
// whose idempotent producer takes MESSAGE_TOO_LARGE for a fatal error (see TestClientsThatGiveUp).
func TestProducersAfterOversizedFirstBatch(t *testing.T) {
	c := startCluster(t)
	c.createTopic(t, forgetfulTopic, 1, "max.message.bytes", fmt.Sprint(oversizedBytes/2))
	writers := startWriters(t, c, false, "kafka-python")
	for _, w := range writers {
		w.err = w.send(oversized)
	}
	eventually(t, "each producer has stored a record", func() (err error) {
		all := stored(t, c)
		for _, w := range writers {
			if len(w.own(all, w.first)) == 0 { // a client may have put the last ones into the oversized batch
				w.write(1)
				err = errors.Join(err, fmt.Errorf("%s has not", w.name))
			}
		}
		return err
	})
	finishWriters(t, c, writers, true)
}

// tryCommand runs the command line against the first broker.
func (c *cluster) tryCommand(t *testing.T, args ...string) error {
	cmd := exec.CommandContext(testContext(t), binary, append(args, "--brokers", c.procs.Addrs()[0])...)
	cmd.Env = []string{"LC_ALL=C"} // it refuses variables of Flotilla's that it does not know, such as FLOTILLA_BINARY
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("flotilla %s: %w: %s", args, err, out)
	}
	return nil
}

func (c *cluster) command(t *testing.T, args ...string) {
	t.Helper()
	if err := c.tryCommand(t, args...); err != nil {
		t.Fatal(err)
	}
}
