package e2e

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/mqttclient"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

// lossPositions has a running producer, a running consumer and a committed offset that are ahead of their partition.
func lossPositions(s *lossSuite) (meanwhile, check func()) {
	const topic = "positions"
	s.createTopic(topic, behind)
	// The producer's client has no consumer that would look up the new leader, so it tries the lost one first.
	p, running := s.producerOf(s.connect()), s.consumer(topic)
	s.produce(p, topic, "kept")
	s.awaitSurvivor(topic)
	readAsGroup := func(want ...string) {
		g, err := s.client.NewGroupConsumer("a", []string{topic}, client.WithStart(client.Earliest()))
		s.must(err)
		s.wantNext(g.Poll, want...)
		s.must(errors.Join(g.Commit(s.ctx), g.Close(s.ctx)))
	}
	meanwhile = func() {
		s.produce(p, topic, "lost 1", "lost 2", "lost 3")
		s.wantNext(running.Poll, "kept", "lost 1", "lost 2", "lost 3")
		readAsGroup("kept", "lost 1", "lost 2", "lost 3")
	}
	return meanwhile, func() {
		s.produce(p, topic, "new 1", "new 2")
		s.c.Eventually("the group's lag", func() error {
			d, err := s.client.Admin().DescribeGroup(s.ctx, "a")
			if err == nil && (d.Offsets[0].CommittedOffset != int64(record.RecoveryGap+1) || d.Offsets[0].Lag != 2) {
				return fmt.Errorf("%+v", d.Offsets)
			}
			return err
		})
		s.wantNext(running.Poll, "new 1", "new 2")
		readAsGroup("new 1", "new 2")
		s.wantNext(s.consumer(topic).Poll, "kept", "new 1", "new 2")
	}
}

// transactions has one of each kind open when broker 1 falls behind. Each record's value is its transactional ID.
func transactions(s *lossSuite) (meanwhile, check func()) {
	const lagging, complete = "lagging", "complete"
	s.createTopic(lagging, behind)
	s.createTopic(complete, intact)
	producers, open := map[string]*client.Producer{}, map[string]*client.Transaction{}
	begin := func(id, value string, topics ...string) (err error) {
		if producers[id] == nil {
			producers[id] = s.producer(client.WithTransactionalID(id), client.WithTransactionTimeout(10*time.Minute))
		}
		open[id], err = producers[id].BeginTransaction(s.ctx)
		for i := 0; i < len(topics) && err == nil; i++ {
			err = producers[id].Produce(s.ctx, &client.Record{Topic: topics[i], Value: []byte(value)})
		}
		return err
	}
	s.must(begin("a", "a", lagging))           // Only its coordinator keeps the commit.
	s.must(begin("b", "b", lagging, complete)) // Only a partition keeps the commit.
	s.must(begin("d", "d", lagging))           // Nobody keeps the commit.
	s.must(begin("h", "h", lagging))           // Only a group's offsets keep the commit.
	s.must(begin("c", "c", lagging))           // It stays open, and loses a record.
	s.awaitSurvivor(lagging)
	g, err := s.client.NewGroupConsumer("e", []string{complete}, client.WithStart(client.Earliest()),
		client.WithAutoCommit(0))
	s.must(err)
	meanwhile = func() {
		for _, id := range []string{"a", "b", "d"} {
			s.must(open[id].Commit(s.ctx))
		}
		s.wantNext(g.Poll, "b")
		s.must(errors.Join(open["h"].CommitOffsets(s.ctx, g, nil), open["h"].Commit(s.ctx)))
		s.must(g.Close(s.ctx))
		s.c.Eventually("the committed offset", func() error {
			d, err := s.client.Admin().DescribeGroup(s.ctx, "e")
			if err == nil && (len(d.Offsets) == 0 || d.Offsets[0].CommittedOffset <= 0) {
				return fmt.Errorf("%+v", d.Offsets)
			}
			return err
		})
		s.wantNext(s.consumer(lagging).Poll, "a", "b", "d", "h")
		s.produce(producers["c"], lagging, "c again")
		s.must(begin("f", "f", complete)) // Its coordinator forgets it.
	}
	return meanwhile, func() {
		for _, id := range []string{"c", "f"} {
			if open[id].Commit(s.ctx) == nil {
				s.Errorf("transaction %s was committed", id)
			}
			s.must(open[id].Abort(s.ctx))
		}
		var again []string
		for _, id := range []string{"a", "b", "c", "d", "f"} {
			again = append(again, "new "+id)
			s.c.Eventually("producer "+id+" continues", func() error {
				err := begin(id, "new "+id, lagging, complete)
				if err == nil {
					return open[id].Commit(s.ctx)
				}
				if open[id] != nil {
					err = errors.Join(err, open[id].Abort(s.ctx))
				}
				return err
			})
		}
		s.wantNext(s.consumer(lagging).Poll, append([]string{"a", "b", "h"}, again...)...)
		s.wantNext(s.consumer(complete).Poll, append([]string{"b"}, again...)...)
		s.wantFinding("committed in lagging/0")
		s.wantFinding("aborted in lagging/0")
		s.wantFinding("aborted in complete/0")
	}
}

// pulsarTransactions has a coordinator lose transactions, so that their slots are free again with the same epochs.
// The 16 slots are spread over both coordinator partitions.
func pulsarTransactions(s *lossSuite) (meanwhile, check func()) {
	beginAll := func() (ids []pulsar.TransactionID) {
		for coordinator := range uint64(pulsar.Coordinators) {
			var id pulsar.TransactionID
			s.c.Eventually("a Pulsar transaction", func() (err error) {
				id, err = pulsar.Begin(s.ctx, s.c.Broker(2), coordinator, 10*time.Minute)
				return err
			})
			ids = append(ids, id)
		}
		return ids
	}
	var earlier []pulsar.TransactionID
	return func() { earlier = beginAll() }, func() {
		later, lost := beginAll(), 0
		for _, id := range earlier {
			err := pulsar.End(s.ctx, s.c.Broker(2), id, false)
			if api.CodeOf(err) == pulsar.CodeNoTransaction {
				lost++
			} else {
				s.must(err)
			}
		}
		for _, id := range later {
			s.must(pulsar.CheckOpen(s.ctx, s.c.Broker(2), id))
		}
		if lost == 0 {
			s.Error("the recovery has lost no transaction")
		}
	}
}

// mqttOutbox has the sessions' state lose a batch that the partition has. The next batch has the same producer epoch.
func mqttOutbox(s *lossSuite) (meanwhile, check func()) {
	publish := func(value byte) {
		s.c.Eventually("a retained message", func() error { return publishRetained(s.c.Broker(2).Addr("mqtt"), value) })
	}
	publish('1')
	s.place(mqtt.StateTopic, 0, behind)
	s.place(mqtt.DefaultTopic, 0, intact)
	k := s.consumer(mqtt.DefaultTopic)
	// An attempt that has failed may have stored its message too, so only the arrival counts.
	await := func(value byte) {
		ctx, cancel := s.c.Context()
		defer cancel()
		for {
			records, err := k.Poll(ctx)
			s.must(err)
			if n := len(records); n > 0 && records[n-1].Value[0] == value {
				return
			}
		}
	}
	return func() { publish('2') }, func() {
		publish('3')
		await('3')
		s.wantFinding("MQTT sessions")
	}
}

// publishRetained connects with MQTT 3.1.1, and publishes with QoS 1.
func publishRetained(addr string, value byte) error {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		return err
	}
	device, err := mqttclient.Connect(conn, mqttclient.Login{ClientID: string(rune(value)), CleanStart: true})
	if err != nil {
		return err
	}
	return device.Publish("t", string([]byte{value}), true)
}

// shards seals a partition as a split does that the metadata has lost.
func shards(s *lossSuite) (meanwhile, check func()) {
	const name = "stream"
	b := s.c.Broker(2)
	s.must(streams.Create(s.ctx, b, streams.CreateRequest{Name: name, Shards: 1}))
	s.place(name, 0, intact)
	meanwhile = func() {
		s.c.Eventually("the seal", func() error {
			leader := s.c.Broker(s.c.Leader(name, 0))
			r, err := inspect.Of(leader).Route.Records(s.ctx, api.TopicPartition{Topic: name})
			if err == nil {
				_, err = r.RaiseShardEpoch(s.ctx, shard.ID(0).SealedEpoch())
			}
			return err
		})
	}
	return meanwhile, func() {
		s.c.Eventually("a put", func() error {
			stream, err := streams.Describe(s.ctx, b, name)
			if err != nil {
				return err
			}
			return streams.Put(s.ctx, b, stream, []streams.Entry{{Key: []byte("k"), Value: []byte("v")}})[0].Err
		})
	}
}
