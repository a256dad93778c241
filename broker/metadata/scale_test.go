package metadata

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// sizedState has topics with three replicas, and subscriptions of the first topic.
func sizedState(tb testing.TB, brokers, topics, partitions, subscriptions int) *State {
	ch, ids := newChange(NewState().Indexed(), 2), rand.NewChaCha8([32]byte{})
	must := func(c Command) {
		if _, err := c.apply(ch); err != nil {
			tb.Fatal(err)
		}
	}
	must(&InitCluster{ClusterID: "test", Level: feature.FanOut})
	for id := range api.BrokerID(brokers) {
		must(&RegisterBroker{Broker: Broker{ID: id, Incarnation: randomName(), Levels: feature.Supported()}})
	}
	for i := range topics {
		c := &CreateTopic{Name: fmt.Sprint("topic-", i), ReplicationFactor: 3}
		_, _ = ids.Read(c.ID[:])
		for j := range partitions {
			at, n := api.BrokerID(i+j), api.BrokerID(brokers)
			c.Assignment = append(c.Assignment, []api.BrokerID{at % n, (at + 1) % n, (at + 2) % n})
		}
		must(c)
	}
	for i := range subscriptions {
		must(subscription(ch.s, fmt.Sprint("subscription-", i)))
	}
	return ch.done()
}

func subscription(s *State, name string) Command {
	return &AlterGroup{Group: name, Set: map[string]string{api.SubscriptionTopic: s.Topic("topic-0").SubscribedAs(),
		catalog.RetentionExtension: "topic-0/600000", "queue.filter": `attributes.to = "` + name + `"`}}
}

// commonChanges returns 64 commands of each kind, for keys all over a sizedState.
func commonChanges(s *State) (kinds [3][]Command) {
	for i := range 64 {
		t := s.Topic(fmt.Sprint("topic-", i*s.TopicCount()/64))
		p := t.Partitions[i*len(t.Partitions)/64]
		kinds[0] = append(kinds[0], &CreateTopic{Name: t.Name + "-new", ID: [16]byte{byte(4 * i)}, ReplicationFactor: 3,
			Assignment: [][]api.BrokerID{BrokerIDs(p.Replicas)}})
		kinds[1] = append(kinds[1],
			&Report{[]PartitionReport{{TP: p.TP(), Group: p.Group, Leader: p.Replicas[0].Broker, Epoch: 1}}})
		kinds[2] = append(kinds[2], subscription(s, fmt.Sprint("subscription-", i*s.GroupCount()/64, "-new")))
	}
	return kinds
}

// applyAndDiff does the work of the state machine and of one watcher.
func applyAndDiff(tb testing.TB, s *State, c Command) {
	next, _, err := Next(s, s.Version+1, c)
	n := 0
	for range next.ChangedPartitions(s) {
		n++
	}
	for range next.ChangedGroups(s) {
		n++
	}
	if err != nil || n != 1 {
		tb.Fatalf("%s: %d changes, error %v", c.kind(), n, err)
	}
}

func TestChangesCopyLittle(t *testing.T) {
	s := sizedState(t, 10, 4000, 1, 4000)
	for _, commands := range commonChanges(s) {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for _, c := range commands {
			applyAndDiff(t, s, c)
		}
		runtime.ReadMemStats(&after)
		if each := int(after.TotalAlloc-before.TotalAlloc) / len(commands); each > 40<<10 {
			t.Errorf("%s allocates %d bytes", commands[0].kind(), each)
		}
	}
}

// BenchmarkScale measures clusters of 100 brokers with as many subscriptions as partitions.
func BenchmarkScale(b *testing.B) {
	for _, size := range [][2]int{{1000, 1}, {100_000, 1}, {10, 10_000}} {
		b.Run(fmt.Sprintf("%dx%d", size[0], size[1]), func(b *testing.B) {
			s := sizedState(b, 100, size[0], size[1], size[0]*size[1])
			for _, commands := range commonChanges(s) {
				b.Run(commands[0].kind(), func(b *testing.B) {
					b.ReportAllocs()
					for i := 0; b.Loop(); i++ {
						applyAndDiff(b, s, commands[i%len(commands)])
					}
				})
			}
			benchmarkStorage(b, s)
		})
	}
}

func benchmarkStorage(b *testing.B, s *State) {
	run := func(name string, f func() (size int, err error)) {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				size, err := f()
				if err != nil {
					b.Fatal(err)
				}
				b.ReportMetric(float64(size)/1e6, "MB")
			}
		})
	}
	var stored sink
	run("snapshot", func() (int, error) {
		stored.Reset()
		err := (&snapshot{FormatVersion: snapshotVersion, State: s}).Persist(&stored)
		return stored.Len(), err
	})
	run("snapshot-restore", func() (int, error) {
		return stored.Len(), newFSM().Restore(io.NopCloser(bytes.NewReader(stored.Bytes())))
	})
	run("export", func() (int, error) {
		data, err := s.Export()
		return len(data), err
	})
}

// BenchmarkLookups measures the queries that each produce and fetch request makes, with 1,000 topics.
func BenchmarkLookups(b *testing.B) {
	s := sizedState(b, 3, 1000, 1, 1000)
	topics, groups := s.TopicNames(), s.GroupNames()
	run := func(name string, found func(i int) bool) {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				if !found(i % 1000) {
					b.Fatalf("lookup %d found nothing", i%1000)
				}
			}
		})
	}
	run("topic", func(i int) bool { return s.Topic(topics[i]) != nil })
	run("group", func(i int) bool { return s.Group(groups[i]) != nil })
	run("partition", func(i int) bool { return s.PartitionOf(Group+1+transport.GroupID(i)) != nil })
	run("catalog", func(i int) bool { return s.Catalog.Of(catalog.Group(groups[i])) != nil })
}
