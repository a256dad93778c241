package replicas

import (
	"encoding/hex"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tables/state"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestOnlyTopicsThatFeedATableWaitForIt(t *testing.T) {
	on := map[string]string{settings.ModeKey: "raw", settings.MaxBacklogKey: "100"}
	mirror := func(mode metadata.MirrorMode) *metadata.Topic {
		return &metadata.Topic{Settings: on, Mirror: &metadata.TopicMirror{Mode: mode}}
	}
	for name, c := range map[string]struct {
		topic *metadata.Topic
		limit int64
	}{
		"no table":          {&metadata.Topic{Settings: map[string]string{settings.MaxBacklogKey: "100"}}, 0},
		"a table":           {&metadata.Topic{Settings: on}, 100},
		"a deleted topic":   {&metadata.Topic{Settings: on, Internal: true}, 0},
		"a mirror":          {mirror(metadata.MirrorFollowing), 0},
		"a promoted mirror": {mirror(metadata.MirrorWritable), 100},
		"a demoted source":  {mirror(metadata.MirrorReadOnly), 100},
	} {
		if feeds, limit := feedsTable(c.topic), tableBacklogBytes(c.topic); feeds != (c.limit > 0) || limit != c.limit {
			t.Errorf("%s: waits is %v, and the limit %d", name, feeds, limit)
		}
	}
}

func TestTableHoldFollowsTheMetadata(t *testing.T) {
	s := metadata.NewState()
	s.ClusterID, s.Level, s.Brokers[1] = "here", feature.Tables, &metadata.Broker{ID: 1, Incarnation: "x"}
	index := uint64(1)
	apply := func(cmd metadata.Command) {
		t.Helper()
		index++
		var err error
		s, _, err = metadata.Next(s, index, cmd)
		if err != nil {
			t.Fatal(err)
		}
	}
	h := &Replica{m: &Manager{}, TP: api.TopicPartition{Topic: "a", Partition: 1}}
	want := func(hold partition.TableHold, holds bool, limit int64) {
		t.Helper()
		got, ok := h.tableHoldIn(s)
		if bytes := tableBacklogBytes(s.Topic("a")); got != hold || ok != holds || bytes != limit {
			t.Errorf("got %+v, %v, %d; want %+v, %v, %d", got, ok, bytes, hold, holds, limit)
		}
	}
	set := func(key, value string) { apply(&metadata.AlterTopic{Name: "a", Set: map[string]string{key: value}}) }
	apply(&metadata.CreateTopic{Name: "a", ReplicationFactor: 1, Assignment: [][]api.BrokerID{{1}, {1}}})
	want(partition.TableHold{}, false, 0)
	set(settings.ModeKey, "raw")
	want(partition.TableHold{}, true, 0)

	table := state.Table{ClusterID: "here", TopicID: hex.EncodeToString(s.Topic("a").ID[:]), Next: []record.Offset{3, 8}}
	old, writes := s, catalog.Writes([]api.ObjectWrite{state.Kind.Put("a", table)})
	apply(&metadata.AlterBroker{Broker: api.NoBroker, Objects: writes})
	want(partition.TableHold{Next: 8}, true, 0)
	if topics, all := concerned(old, s); all || len(topics) > 0 || len(h.m.scopeOf(old, s)) > 0 {
		t.Error("a commit makes the manager look at replicas")
	}
	set(settings.MaxBacklogKey, "100")
	want(partition.TableHold{Next: 8}, true, 100)
	set(settings.BacklogPolicyKey, "skip")
	want(partition.TableHold{Next: 8, SkipBytes: 100}, true, 0)
}
