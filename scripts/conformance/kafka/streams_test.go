package conformance

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var streamsKills = flag.Int("streams.kills", 4,
	"how often TestStreams kills an instance of its application, and a broker")

func kafkaStreams() installed {
	classes := cache("streams", "classes") + string(os.PathListSeparator) + cache("streams", "lib", "*")
	argv := []string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx256m",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", classes, "Streams"}
	return installed{name: "Kafka Streams", step: "streams", check: append(argv[:len(argv):len(argv)], "version"),
		client: &program{argv: argv}}
}

// TestStreams: a Kafka Streams application (clients/Streams.java) with two instances works exactly once. Its instances
// are killed in turn, and a broker with each. In the end both are killed and lose their disks, so that all state comes
// from the changelogs. The results are those of a run in which nothing happens, and which uses the streams group
// protocol (KIP-1071).
func TestStreams(t *testing.T) {
	i := kafkaStreams()
	if why := i.reason(); why != "" {
		note("not run: %s: %s", i.name, why)
		return
	}
	c := startCluster(t)
	argv := i.client.(*program).argv
	for _, topic := range []string{"lines", "orders", "payments"} {
		c.createTopic(t, topic, 3)
	}
	app := startStreams(t, c, argv, "killed", "classic")
	app.run(0)
	app.run(1)
	app.feed()
	for k := range *streamsKills {
		app.kill(k % 2)
		c.procs.Kill(k % 3)
		app.run(k % 2)
		if err := c.procs.Start(testContext(t), k%3); err != nil {
			t.Fatal(err)
		}
		app.feed()
	}
	for n := range app.instances {
		app.kill(n)
		if err := os.RemoveAll(app.state(n)); err != nil {
			t.Fatal(err)
		}
	}
	app.restored.Store(0)
	app.run(0)
	app.feed()
	app.finish()
	if app.restored.Load() == 0 {
		t.Error("nothing was restored from the changelogs")
	}
	quiet := startStreams(t, c, argv, "quiet", "streams")
	quiet.input = app.input
	quiet.run(0)
	quiet.finish()
	note("%s, exactly once, with %d deaths of an instance and of a broker: %s", strings.TrimSpace(i.client.title(t)),
		*streamsKills,
		map[bool]string{true: "FAILED", false: "ok"}[t.Failed()])
}

// streamsApp is a Kafka Streams application with up to two instances.
type streamsApp struct {
	t         *testing.T
	c         *cluster
	argv      []string
	id        string
	dir       string
	instances [2]*running
	restored  atomic.Int64 // records from changelogs
	began     time.Time    // of the input
	input     []*kgo.Record
	reader    *kgo.Client // of committed results
	results   *streamsResults
	protocol  string // its group.protocol
}

func startStreams(t *testing.T, c *cluster, argv []string, id, protocol string) *streamsApp {
	results := []string{id + "-counts", id + "-joined"}
	for _, topic := range results {
		c.createTopic(t, topic, 3)
	}
	reader := c.client(t, kgo.ConsumeTopics(results...), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	return &streamsApp{t: t, c: c, argv: argv, id: id, dir: t.TempDir(), began: time.Now(), reader: reader,
		results: newStreamsResults(), protocol: protocol}
}

func (a *streamsApp) state(n int) string { return filepath.Join(a.dir, strconv.Itoa(n)) }

// run starts instance n.
func (a *streamsApp) run(n int) {
	a.t.Helper()
	a.instances[n] = start(a.t, func(line string) {
		records, _ := strconv.Atoi(strings.TrimPrefix(line, "restored "))
		a.restored.Add(int64(records))
	}, a.argv, strings.Join(a.c.seeds(), ","), a.id, a.state(n), a.protocol)
}

// kill ends instance n with SIGKILL.
func (a *streamsApp) kill(n int) {
	a.t.Helper()
	_ = a.instances[n].cmd.Process.Kill()
	if err := a.instances[n].wait(); a.instances[n].cmd.ProcessState.Exited() {
		a.t.Fatalf("instance %d ended before it was killed: %v", n, err)
	}
	a.instances[n] = nil
}

// feed writes more input and waits for about half of its results.
func (a *streamsApp) feed() {
	a.t.Helper()
	more := streamsInput(a.began, len(a.input)/3, 1000)
	if err := a.c.client(a.t).ProduceSync(testContext(a.t), more...).FirstErr(); err != nil {
		a.t.Fatal(err)
	}
	a.input = append(a.input, more...)
	a.read(a.results.records + len(more))
}

// read reads results until there are so many.
func (a *streamsApp) read(records int) {
	a.t.Helper()
	a.results.add(a.t, readUntil(a.t, a.reader,
		func(rs []*kgo.Record) bool { return a.results.records+len(rs) >= records }))
}

// finish waits for the results of all input, stops the application and judges what it has written.
func (a *streamsApp) finish() {
	a.t.Helper()
	want := streamsWant(a.input)
	a.read(want.records)
	var err error
	for _, r := range a.instances {
		if r != nil {
			err = errors.Join(err, r.stop())
		}
	}
	if err != nil {
		a.t.Error(err)
	}
	a.results.add(a.t, a.c.rest(a.t, a.reader, 3, a.id+"-counts", a.id+"-joined"))
	if !maps.Equal(a.results.counts, want.counts) {
		a.t.Errorf("%s: the words are counted as %v instead of %v", a.id, a.results.counts, want.counts)
	}
	if !maps.Equal(a.results.joined, want.joined) {
		a.t.Errorf("%s: %d records are joined instead of %d, or others", a.id, len(a.results.joined), len(want.joined))
	}
}

// streamsResults are the results of a streamsApp.
type streamsResults struct {
	records int
	counts  map[string]int  // the last count of each word
	joined  map[string]bool // "ORDER+PAYMENT TIME"
}

func newStreamsResults() *streamsResults {
	return &streamsResults{counts: map[string]int{}, joined: map[string]bool{}}
}

// add adds what an application has written. Each record has to be there once: the counts of a word in order, without a
// gap.
func (s *streamsResults) add(t *testing.T, rs []*kgo.Record) {
	t.Helper()
	for _, r := range rs {
		s.records++
		if strings.HasSuffix(r.Topic, "-counts") {
			word := string(r.Key)
			if s.counts[word]++; string(r.Value) != strconv.Itoa(s.counts[word]) {
				t.Fatalf("%s/%d, offset %d: count %s of %q comes where %d belongs", r.Topic, r.Partition, r.Offset, r.Value, word,
					s.counts[word])
			}
			continue
		}
		pair := joinedPair(string(r.Value), r.Timestamp)
		if s.joined[pair] {
			t.Fatalf("%s/%d, offset %d: %s is there twice", r.Topic, r.Partition, r.Offset, pair)
		}
		s.joined[pair] = true
	}
}

func joinedPair(value string, at time.Time) string { return fmt.Sprint(value, " ", at.UnixMilli()) }

// streamsInput makes n sentences, orders and payments, from number from on, one of each for every second since began.
// Payments come up to nine seconds after their orders.
func streamsInput(began time.Time, from, n int) (rs []*kgo.Record) {
	for i := from; i < from+n; i++ {
		at := began.Add(time.Duration(i) * time.Second)
		k := fmt.Appendf(nil, "customer-%d", i%7)
		rs = append(rs,
			&kgo.Record{Topic: "lines", Key: k, Timestamp: at, Value: fmt.Appendf(nil, "the w%d of w%d", i%11, i%101)},
			&kgo.Record{Topic: "orders", Key: k, Timestamp: at, Value: fmt.Appendf(nil, "order-%d", i)},
			&kgo.Record{Topic: "payments", Key: k, Timestamp: at.Add(time.Duration(i%10) * time.Second),
				Value: fmt.Appendf(nil, "payment-%d", i)})
	}
	return rs
}

// streamsWant are the results that belong to some input: every word is counted, and orders and payments of one customer
// are joined if they are at most five seconds apart.
func streamsWant(input []*kgo.Record) *streamsResults {
	want := newStreamsResults()
	payments := map[string][]*kgo.Record{}
	for _, r := range input {
		switch r.Topic {
		case "lines":
			for word := range strings.FieldsSeq(string(r.Value)) {
				want.counts[word]++
				want.records++
			}
		case "payments":
			payments[string(r.Key)] = append(payments[string(r.Key)], r)
		}
	}
	for _, order := range input {
		if order.Topic != "orders" {
			continue
		}
		for _, payment := range payments[string(order.Key)] {
			apart := payment.Timestamp.Sub(order.Timestamp)
			if apart.Abs() > 5*time.Second {
				continue
			}
			later := order.Timestamp.Add(max(apart, 0))
			want.joined[joinedPair(fmt.Sprintf("%s+%s", order.Value, payment.Value), later)] = true
			want.records++
		}
	}
	return want
}
