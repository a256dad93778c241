package engine

import (
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func member(id api.BrokerID) metadata.Member { return metadata.Member{Broker: id, Incarnation: "old"} }

func register(m metadata.Member) metadata.Command {
	return &metadata.RegisterBroker{
		Broker: metadata.Broker{ID: m.Broker, Incarnation: m.Incarnation, Levels: feature.Supported()}}
}

// fourBrokers has one partition, whose replicas are 1-old-1, 2-old-2 and 3-old-3. Broker 2 leads it in epoch 7.
func fourBrokers(t *testing.T, more ...metadata.Command) *metadata.State {
	t.Helper()
	s := metadata.NewState()
	for _, c := range append([]metadata.Command{
		&metadata.InitCluster{ClusterID: "c", Level: feature.Recovery},
		register(member(1)), register(member(2)), register(member(3)), register(member(4)),
		&metadata.CreateTopic{Name: "t", ID: [16]byte{1}, ReplicationFactor: 3, Assignment: [][]api.BrokerID{{1, 2, 3}}},
		&metadata.Report{Partitions: []metadata.PartitionReport{
			{TP: api.TopicPartition{Topic: "t"}, Group: 1, Leader: 2, Epoch: 7}}},
	}, more...) {
		var err error
		if s, _, err = metadata.Next(s, s.Version+1, c); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func copyOf(serverID string, lastTerm, lastIndex uint64, voters string) logCopy {
	broker, _, _, _ := metadata.ParseServerID(serverID)
	return logCopy{Member: member(broker), ServerID: serverID, LastTerm: lastTerm, LastIndex: lastIndex,
		Voters: strings.Fields(voters)}
}

func TestPlanChoosesSurvivors(t *testing.T) {
	const first, grown = "1-old-1 2-old-2 3-old-3", "1-old-1 2-old-2 4-old-9"
	for name, tt := range map[string]struct {
		copies []logCopy
		want   string // the survivor, or the action if there is none; empty if the partition is left alone
		behind bool
	}{
		"a majority": {copies: []logCopy{copyOf("1-old-1", 7, 9, first), copyOf("3-old-3", 7, 8, first)}},
		"a majority that the metadata does not know": {
			copies: []logCopy{copyOf("1-old-1", 7, 9, grown), copyOf("4-old-9", 7, 8, first)}},
		"one voter":           {[]logCopy{copyOf("1-old-1", 7, 9, first)}, "1-old-1", false},
		"a missed leadership": {[]logCopy{copyOf("1-old-1", 6, 9, first)}, "1-old-1", true},
		"the term before the index": {
			[]logCopy{copyOf("1-old-1", 6, 99, first), copyOf("4-old-9", 7, 8, first)}, "4-old-9", true},
		"a voter among equals": {
			[]logCopy{copyOf("4-old-9", 7, 8, first), copyOf("3-old-3", 7, 8, first)}, "3-old-3", false},
		"a majority that only a non-voter knows": {[]logCopy{copyOf("1-old-1", 7, 8, first),
			copyOf("4-old-9", 7, 8, first), copyOf("5-old-8", 7, 9, grown)}, "5-old-8", true},
		"an empty replica": {[]logCopy{copyOf("4-old-9", 0, 0, "")}, "offline", false},
	} {
		h := holdings{survivors: []metadata.Member{member(1), member(4)},
			copies: map[transport.GroupID][]logCopy{1: tt.copies}}
		plan := h.plan(fourBrokers(t), false)
		if tt.want == "" || len(plan) != 1 {
			if (tt.want == "") != (len(plan) == 0) {
				t.Errorf("%s: %+v", name, plan)
			}
			continue
		}
		p := plan[0]
		forced := p.Action == metadata.PartitionForced && p.Survivor.ServerID == tt.want && p.Term == 7+termJump
		if !forced && string(p.Action) != tt.want || p.Behind != tt.behind {
			t.Errorf("%s: %+v", name, p)
		}
	}
}

func TestUnknownGroupsAreKept(t *testing.T) {
	h := holdings{copies: map[transport.GroupID][]logCopy{1: nil, 9: nil, 2: nil}}
	if got := h.unknown(fourBrokers(t)); !slices.Equal(got, []transport.GroupID{2, 9}) {
		t.Errorf("unknown groups: %v", got)
	}
}

func TestOnlyUnreachableDataDirectoriesAreLost(t *testing.T) {
	replacement := metadata.Member{Broker: 2, Incarnation: "new"}
	one, four := probe{Member: member(1)}, probe{Member: member(4)}
	for name, tt := range map[string]struct {
		replaced bool // the replacement of broker 2 is registered
		named    []api.BrokerID
		probes   []probe
		refusal  string
	}{
		"both are lost":         {false, []api.BrokerID{2, 3}, []probe{one, four}, ""},
		"a replacement answers": {true, []api.BrokerID{2, 3}, []probe{one, four, {Member: replacement}}, ""},
		"a replacement is down": {true, []api.BrokerID{2, 3}, []probe{one, four}, "the replacement does not answer"},
		"one is not named":      {false, []api.BrokerID{2}, []probe{one, four}, "broker 3 does not answer"},
		"one answers":           {false, []api.BrokerID{2, 3, 4}, []probe{one, four}, "broker 4 is named as lost"},
		"there is no such one":  {false, []api.BrokerID{2, 3, 7}, []probe{one, four}, "no broker 7"},
		"a new disk is not named": {false, []api.BrokerID{3}, []probe{one, four, {Member: replacement}},
			"broker 2 has a new data directory"},
		"only another survivor reaches one": {false, []api.BrokerID{2, 3},
			[]probe{one, {Member: member(4), Reaches: []metadata.Member{member(3)}}}, "broker 3 is named as lost"},
	} {
		s := fourBrokers(t)
		if tt.replaced {
			s = fourBrokers(t, register(replacement))
		}
		lost, err := lostMembers(s, membersOf(s, nil), tt.named, tt.probes)
		if tt.refusal == "" && !slices.Equal(lost, []metadata.Member{member(2), member(3)}) ||
			tt.refusal != "" && (err == nil || !strings.Contains(err.Error(), tt.refusal)) {
			t.Errorf("%s: %v, %v", name, lost, err)
		}
	}
}

func holding(copies ...logCopy) holdings {
	return holdings{survivors: []metadata.Member{member(1), member(4)}, copies: map[transport.GroupID][]logCopy{1: copies}}
}

func TestSurplusCopiesAreNoMajority(t *testing.T) {
	s := fourBrokers(t)
	p := s.PartitionOf(1)
	p.Replicas, p.Voters = p.Replicas[1:2], p.Replicas[1:2]
	const first = "1-old-1 2-old-2 3-old-3"
	plan := holding(copyOf("1-old-1", 5, 9, first), copyOf("3-old-3", 5, 8, first)).plan(s, false)
	if len(plan) != 1 || plan[0].Survivor.ServerID != "1-old-1" || !plan[0].Behind {
		t.Errorf("%+v", plan)
	}
}

func TestPendingForceKeepsItsTerm(t *testing.T) {
	h := holding(copyOf("1-old-1", 7, 9, "1-old-1 2-old-2 3-old-3"))
	s := fourBrokers(t, &metadata.BeginRecovery{ID: "a"},
		&metadata.ForcePartitions{ID: "a", Partitions: h.plan(fourBrokers(t), false)},
		&metadata.BeginRecovery{ID: "b", RecreateEmpty: true})
	if plan := h.plan(s, true); len(plan) != 0 || s.Recovery.Find(1).Term != 7+termJump {
		t.Errorf("plan %+v, record %+v", plan, s.Recovery)
	}
}

func TestRepeatTakesOverWhenAnotherPartitionFails(t *testing.T) {
	plan := &metadata.Recovery{Partitions: holding(copyOf("1-old-1", 7, 9, "1-old-1 2-old-2")).plan(fourBrokers(t), false)}
	begin := &metadata.BeginRecovery{ID: "a"}
	if !covers(fourBrokers(t, begin), plan) ||
		!covers(fourBrokers(t, begin, &metadata.ForcePartitions{ID: "a", Partitions: plan.Partitions}), plan) {
		t.Error("a repeat does not continue the recovery")
	}
	if covers(fourBrokers(t, begin, &metadata.ForcePartitions{ID: "a"}), plan) {
		t.Error("a repeat waits for a recovery that has left the partition out")
	}
}

func TestReportNamesCorruptCopies(t *testing.T) {
	h := holdingsOf([]survey{{Member: member(1),
		Holdings: []replicas.Holding{{Group: 1, Corrupt: true}, {Group: 9, Corrupt: true}}}})
	s := fourBrokers(t, &metadata.BeginRecovery{ID: "a"},
		&metadata.ForcePartitions{ID: "a", Partitions: h.plan(fourBrokers(t), false)})
	report := reportOf(s, s.Recovery)
	if got := report.Partitions[0].Missing; got != "everything; brokers [1] have a corrupt copy" {
		t.Errorf("missing: %s", got)
	}
	if got := h.unknown(s); !slices.Equal(got, []transport.GroupID{9}) {
		t.Errorf("unknown groups: %v", got)
	}
}

func TestBrokerThatGossipsIsNotBanned(t *testing.T) {
	lost, alive := []metadata.Member{member(2), member(3)}, func(m metadata.Member) bool { return m == member(3) }
	if err := checkSilent(fourBrokers(t), lost, alive); err == nil || !strings.Contains(err.Error(), "broker 3") {
		t.Errorf("before the ban: %v", err)
	}
	if err := checkSilent(fourBrokers(t, &metadata.BeginRecovery{ID: "a", Lost: lost}), lost, alive); err != nil {
		t.Errorf("after the ban: %v", err)
	}
}

func TestOnlyForcedMetadataForgetsDataDirectories(t *testing.T) {
	newDisk := metadata.Member{Broker: 2, Incarnation: "new"}
	forced := fourBrokers(t, &metadata.BeginRecovery{ID: "a", MetadataForced: true})
	if !Forgotten(forced, nil, member(5)) || !Forgotten(forced, nil, newDisk) || Forgotten(forced, nil, member(4)) {
		t.Error("forced metadata does not tell unknown data directories from known ones")
	}
	if Forgotten(fourBrokers(t, &metadata.BeginRecovery{ID: "a"}), nil, member(5)) {
		t.Error("metadata that has kept its majority has forgotten a broker")
	}
}
