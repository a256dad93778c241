package tables

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tables"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/client"
)

const flightsTopic = "flights"

// flights writes Avro records to a topic on three brokers, and counts those that are committed.
type flights struct {
	*site
	partitions   int32
	transactions *client.Producer
	// prefixes has one for avroID, and after the schema change one for avroNamed.
	prefixes      []string
	lastID, count int
}

func TestFaults(t *testing.T) {
	withEachCatalog(t, func(t *testing.T, w warehouse) {
		f := &flights{site: start(t, w, 3), partitions: 2}
		f.c.CreateTopic(flightsTopic, f.partitions, 3, tableSettings(settings.Schema)...)
		f.prefixes = []string{f.register(flightsTopic+"-value", avroID)}
		f.transactions = f.producer(client.WithTransactionalID("writer"))
		f.write()
		f.check()

		f.leaveTransactionOpen()
		if w.catalog != nil {
			f.failCatalog()
		}
		f.prefixes = append(f.prefixes, f.register(flightsTopic+"-value", avroNamed))
		f.crashLeader(0) // and so the committer
		f.partitions++
		f.ok(f.admin.CreatePartitions(t.Context(), flightsTopic, f.partitions))
		f.awaitPartitions()
		f.crashLeader(1)
		f.moveCommitter()

		f.send(&client.Record{Topic: flightsTopic, Key: []byte("tombstone")},
			&client.Record{Topic: flightsTopic, Partition: 2, Value: f.undecodable(f.prefixes[1] + "\xff")})
		f.count += 2
		if got := f.check(); got.ErrorRows != 1 || got.Missed != 0 {
			t.Errorf("got %+v, want one error row and no missed offsets", got)
		}
	})
}

func (f *flights) check() tables.Table {
	f.Helper()
	return f.awaitEqual(flightsTopic, f.count)
}

// next returns a new record. After the schema change, each second one still has the older schema.
func (f *flights) next(partition int32) *client.Record {
	f.lastID++
	payload, columns := f.prefixes[0]+avroLong(f.lastID), fmt.Sprint("id=", f.lastID)
	if len(f.prefixes) > 1 && f.lastID%2 == 0 {
		payload, columns = f.prefixes[1]+avroLong(f.lastID)+avroString("x"), columns+" name=x"
	}
	return &client.Record{Topic: flightsTopic, Partition: partition, Key: fmt.Append(nil, f.lastID),
		Value: f.meaning(payload, columns)}
}

// write commits a transaction with two records for each partition, and then aborts another.
func (f *flights) write() {
	f.Helper()
	for _, commits := range []bool{true, false} {
		tx, err := f.transactions.BeginTransaction(f.Context())
		f.must(err)
		var records []*client.Record
		for partition := range f.partitions {
			records = append(records, f.next(partition), f.next(partition))
		}
		f.must(f.transactions.Produce(f.Context(), records...))
		if commits {
			f.must(tx.Commit(f.Context()))
			f.count += len(records)
		} else {
			f.must(tx.Abort(f.Context()))
		}
	}
}

// leaveTransactionOpen holds back partition 0, while partition 1 goes on.
func (f *flights) leaveTransactionOpen() {
	p := f.producer(client.WithTransactionalID("slow"), client.WithTransactionTimeout(5*time.Minute))
	tx, err := p.BeginTransaction(f.Context())
	f.must(err)
	f.must(p.Produce(f.Context(), f.next(0)))
	f.send(f.next(0), f.next(1))
	f.count++
	if got := f.check(); got.Lag < 2 {
		f.Errorf("the lag lacks the open transaction and the record after it: %+v", got)
	}
	f.must(tx.Commit(f.Context()))
	f.count += 2
	f.check()
}

func (f *flights) failCatalog() {
	f.catalog.LoseAnswers(2)
	for f.catalog.Lost() < 2 {
		f.write()
		f.check()
	}
	f.catalog.SetDown(true)
	f.write()
	f.awaitState(flightsTopic, tables.Retrying, "")
	f.catalog.SetDown(false)
	f.check()
}

// crashLeader crashes the leader of a partition that has new records.
func (f *flights) crashLeader(partition int32) {
	id := f.c.Leader(flightsTopic, partition)
	f.write()
	f.c.Crash(id)
	f.write()
	f.check()
	f.c.Restart(id)
	for partition := range f.partitions {
		f.c.WaitReplicated(flightsTopic, partition, 1, 2, 3)
	}
}

// awaitPartitions replaces the client, whose metadata lacks the added partition.
func (f *flights) awaitPartitions() {
	f.c.WaitReplicated(flightsTopic, f.partitions-1, 1, 2, 3)
	f.connect(f.c.Running())
	f.transactions = f.producer(client.WithTransactionalID("writer"))
}

// moveCommitter moves the leading replica of partition 0 to a new broker.
func (f *flights) moveCommitter() {
	leader := f.c.Leader(flightsTopic, 0)
	f.c.Add(4)
	ids := slices.DeleteFunc([]api.BrokerID{4, 1, 2, 3}, func(id api.BrokerID) bool { return id == leader })
	target := client.PartitionTarget{TopicPartition: client.TopicPartition{Topic: flightsTopic}}
	for _, id := range ids {
		target.Replicas = append(target.Replicas, int32(id))
	}
	f.write()
	f.c.Eventually("the reassignment", func() error {
		errs, err := f.admin.Reassign(f.Context(), []client.PartitionTarget{target})
		return errors.Join(append(errs, err)...)
	})
	f.write()
	f.c.WaitReplicated(flightsTopic, 0, ids...)
}
