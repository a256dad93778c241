package reconcile

import (
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/txn"
	"github.com/flotilla-log/flotilla/proto/record"
)

func openIn(topic string) openTransaction {
	x := txn.Participant{TopicPartition: api.TopicPartition{Topic: topic}}
	return openTransaction{Marker: txn.Marker{Participant: x, ProducerID: 7, Number: 5}}
}

func TestDecide(t *testing.T) {
	const intact, recovered = true, false
	coordinator := func(intact bool, number uint64, state txn.State) []coordinated {
		return []coordinated{{txn.Latest{ProducerID: 7, Number: number, State: state}, intact}}
	}
	marker := []transactionID{{7, 5}}
	for _, c := range []struct {
		name        string
		partition   bool
		coordinated []coordinated
		committed   []transactionID
		want        string
	}{
		{"nobody knows it", recovered, nil, nil, "abort"},
		{"only a partition has the commit", recovered, nil, marker, "commit"},
		{"a partition has another commit", recovered, nil, []transactionID{{7, 4}, {8, 5}}, "abort"},
		{"only the coordinator has the commit", recovered, coordinator(recovered, 5, txn.PrepareCommit), nil, "commit"},
		{"the coordinator has completed it", intact, coordinator(recovered, 5, txn.CompleteCommit), nil, "commit"},
		{"the coordinator is behind", intact, coordinator(recovered, 4, txn.CompleteCommit), nil, "abort"},
		{"the coordinator is ahead", recovered, coordinator(recovered, 6, txn.CompleteCommit), nil, "abort"},
		{"the coordinator has lost the commit", intact, coordinator(recovered, 5, txn.CompleteAbort), marker, "commit"},
		{"only the marker is lost", recovered, coordinator(intact, 5, txn.CompleteCommit), nil, "commit"},
		{"an intact coordinator is ahead", recovered, coordinator(intact, 6, txn.Ongoing), marker, "commit"},
		{"an intact coordinator writes markers", recovered, coordinator(intact, 5, txn.PrepareCommit), nil, "leave"},
		{"nothing is lost", intact, coordinator(intact, 5, txn.Ongoing), nil, "leave"},
		{"it has ended meanwhile", intact, coordinator(intact, 6, txn.Ongoing), nil, "leave"},
	} {
		got := "leave"
		known := reply{Coordinated: c.coordinated, Committed: c.committed}
		for _, o := range decide([]openTransaction{openIn("a")}, known, func(api.PartitionID) bool { return !c.partition }) {
			got = map[bool]string{true: "commit", false: "abort"}[o.Commit]
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestDescribeHasOneLineForATransaction(t *testing.T) {
	known := reply{Coordinated: []coordinated{{Latest: txn.Latest{TransactionalID: "pay", ProducerID: 7, Number: 5,
		State: txn.PrepareCommit}}}}
	ends := decide([]openTransaction{openIn("b"), openIn("a")}, known, func(api.PartitionID) bool { return true })
	want := []string{"transaction 5 of producer 7 (pay) was committed in a/0, b/0, and may be incomplete"}
	if got := describe(ends, known); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestGapPassesThoseOfEarlierRecoveries(t *testing.T) {
	const gap = record.RecoveryGap
	for _, c := range []struct {
		number           int64
		end, other, want record.Offset
	}{{1, 7, 9, gap + 7}, {2, gap + 7, 0, 2*gap + 7}, {2, 0, 0, 2 * gap}, {1, 0, 3*gap + 7, 4 * gap}} {
		r := &metadata.Recovery{Number: c.number,
			Partitions: []metadata.RecoveredPartition{{NextOffset: int64(c.end)}, {NextOffset: int64(c.other)}}}
		got := gapOf(&r.Partitions[0], gapsAfter(r))
		if got.From != c.end || got.To != c.want {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
