package conformance

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestGaps: every client reads a compacted topic of which emptied batches and markers have gone, from its start and
// from offsets within gaps. The records that are left were written in transactions.
func TestGaps(t *testing.T) {
	const topic = "table"
	t.Setenv("NODE_PATH", cache("js", "node_modules"))
	c := startCluster(t)
	c.createTopic(t, topic, 1, "cleanup.policy", "compact", "segment.bytes", "65536", "delete.retention.ms", "0",
		"min.cleanable.dirty.ratio", "0")
	offsets := writeSparsely(t, c, topic)
	for _, most := range []int{int(offsets[keys-1]) * 3 / 4, keys + 3} { // after a pass, and after those that leave gaps
		eventually(t, fmt.Sprintf("at most %d records and markers are left", most), func() error {
			if n := countAll(t, c, topic, offsets[keys-1]+1); n > most {
				return fmt.Errorf("there are %d", n)
			}
			return nil
		})
	}
	clients := []client{franz{}, saramaClient{}, kafkaGo{}}
	for _, i := range []installed{confluent(), java(), kafkaPython(), kafkaJS(), kcatInstalled()} {
		if why := i.reason(); why != "" {
			note("no gaps with %s: %s", i.name, why)
			continue
		}
		clients = append(clients, i.client)
	}
	for n, cl := range clients {
		name := cl.title(t)
		ok := t.Run(name, func(t *testing.T) {
			show := &readings{}
			m := cl.join(t, c, fmt.Sprint("gaps-", n), topic, show)
			eventually(t, "the client reads what is left", func() error {
				rs, err := show.all()
				if cl == (kafkaGo{}) { // it knows no transactions, and shows markers as records
					rs = slices.DeleteFunc(rs, func(r reading) bool { return strings.HasPrefix(r.key, "\x00") })
				}
				return errors.Join(err, exactly(rs, 0, keys))
			})
			if err := m.stop(); err != nil {
				t.Error(err)
			}
			got, err := cl.seek(t, c, topic, 0, "offset", offsets[5]-7)
			if want := (reading{0, offsets[5], key(5), value(5)}); err != nil || got != want {
				t.Errorf("from within a gap: %+v instead of %+v: %v", got, want, err)
			}
		})
		note("reading a log with gaps with %s: %s", name, map[bool]string{true: "ok", false: "FAILED"}[ok])
	}
}

// writeSparsely writes one record that stays for each key, and returns their offsets. Before each are transactions that
// are aborted, or that the last record supersedes. That record is so large that its marker begins another segment.
func writeSparsely(t *testing.T, c *cluster, topic string) (offsets []int64) {
	cl := c.client(t, kgo.TransactionalID(topic), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	write := func(key, value string, padding int, end kgo.TransactionEndTry) int64 {
		r := kgo.KeyStringRecord(key, value)
		r.Headers = []kgo.RecordHeader{{Key: "padding", Value: make([]byte, padding)}}
		err := cl.BeginTransaction()
		if err == nil {
			err = cl.ProduceSync(testContext(t), r).FirstErr()
		}
		if err == nil {
			err = cl.EndTransaction(testContext(t), end)
		}
		if err != nil {
			t.Fatal(err)
		}
		return r.Offset
	}
	for i := range keys {
		for n := range 10 {
			write(key(keys-1), "superseded", 2000, n%3 != 0)
		}
		offsets = append(offsets, write(key(i), value(i), i/(keys-1)*70_000, kgo.TryCommit))
	}
	return offsets
}

// countAll counts the records and markers of a partition up to one at an offset.
func countAll(t *testing.T, c *cluster, topic string, last int64) int {
	cl := c.client(t, kgo.ConsumeTopics(topic), kgo.KeepControlRecords())
	defer cl.Close()
	return len(readUntil(t, cl, func(rs []*kgo.Record) bool { return len(rs) > 0 && rs[len(rs)-1].Offset >= last }))
}
