package e2e

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// transact stores one record of a producer's transaction in a partition, and may end it.
func transact(t *testing.T, r *partition.Replica, producer int64, value string, ends, commit bool) {
	t.Helper()
	ticket, _, err := r.Ticket(producer, 0)
	if err != nil {
		t.Fatal(err)
	}
	batch := recordtest.Strings([]string{value}, recordtest.Producer(producer, 0, 0), recordtest.Transactional())
	if _, err := r.Append(t.Context(), partition.AppendRequest{Batch: batch, Ticket: &ticket}); err != nil {
		t.Fatal(err)
	}
	if ends {
		endTransaction(t, r, producer, commit)
	}
}

func endTransaction(t *testing.T, r *partition.Replica, producer int64, commit bool) {
	t.Helper()
	if _, err := r.EndTransaction(t.Context(), partition.Marker{ProducerID: producer, Commit: commit}); err != nil {
		t.Fatal(err)
	}
}

// TestReadCommitted: whoever asks for committed records sees neither aborted ones nor anything behind the beginning of
// an open transaction, through both APIs.
func TestReadCommitted(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("orders", 1, 1, "retention.ms", "-1")
	leader := c.Leader("orders", 0)
	r, err := inside(c.Broker(leader)).LedReplica(api.TopicPartition{Topic: "orders"})
	if err != nil {
		t.Fatal(err)
	}
	transact(t, r, 1, "committed", true, true) // at offset 0; the marker is at 1
	transact(t, r, 2, "aborted", true, false)  // 2 and 3
	transact(t, r, 3, "open", false, false)    // 4
	if _, err := r.Append(t.Context(), partition.AppendRequest{Batch: recordtest.Strings([]string{"alone"})}); err != nil {
		t.Fatal(err)
	}
	fetch := func(isolation record.Isolation) kmsg.FetchResponseTopicPartition {
		req := kmsg.NewPtrFetchRequest()
		req.Version, req.MaxBytes, req.SessionEpoch, req.IsolationLevel = 12, 1<<20, -1, int8(isolation)
		p := kmsg.NewFetchRequestTopicPartition()
		p.PartitionMaxBytes = 1 << 20
		topic := kmsg.NewFetchRequestTopic()
		topic.Topic, topic.Partitions = "orders", append(topic.Partitions, p)
		req.Topics = append(req.Topics, topic)
		return brokertest.AskKafka[*kmsg.FetchResponse](c, leader, req).Topics[0].Partitions[0]
	}
	if p := fetch(record.ReadUncommitted); p.HighWatermark != 6 || p.LastStableOffset != 4 ||
		len(p.AbortedTransactions) != 0 || len(recordtest.ValuesOf(p.RecordBatches)) != 6 {
		t.Errorf("uncommitted: %+v", p)
	}
	p := fetch(record.ReadCommitted)
	if len(p.AbortedTransactions) != 1 || p.AbortedTransactions[0].ProducerID != 2 ||
		p.AbortedTransactions[0].FirstOffset != 2 {
		t.Errorf("aborted transactions: %+v", p.AbortedTransactions)
	}
	cl := newClient(t, c)
	tp := client.TopicPartition{Topic: "orders"}
	consumer := func(opts ...client.ConsumerOption) *client.Consumer {
		k, err := cl.NewConsumer(opts...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = k.Close() })
		if err := k.Assign(client.Assignment{Topic: "orders"}); err != nil {
			t.Fatal(err)
		}
		return k
	}
	ends := func() (ends []int64) {
		for _, p := range []client.Position{client.Latest(), client.Latest().Committed()} {
			at := cl.Admin().ListOffsets(t.Context(), map[client.TopicPartition]client.Position{tp: p})[tp]
			if at.Err != nil {
				t.Fatal(at.Err)
			}
			ends = append(ends, at.Offset)
		}
		return ends
	}
	wantValues(t, consumer(), "committed", "aborted", "open", "alone")
	committed := consumer(client.WithReadCommitted())
	wantValues(t, committed, "committed")
	c.Eventually("the reader is at the last stable offset", func() error {
		if at, _ := committed.Position(tp); at != 4 {
			return fmt.Errorf("it is at %d", at)
		}
		return nil
	})
	if got := ends(); !slices.Equal(got, []int64{6, 4}) {
		t.Errorf("the partition ends at %v", got)
	}
	endTransaction(t, r, 3, true)
	wantValues(t, committed, "open", "alone")
	if got := ends(); !slices.Equal(got, []int64{7, 7}) {
		t.Errorf("the partition ends at %v, with no transaction open", got)
	}
}
