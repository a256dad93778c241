package console

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/flotilla-log/flotilla/client"
)

func init() { cases["skip of one record"] = testSkipOfOneRecord }

// testSkipOfOneRecord has records at the offsets 0, 2, 4 (aborted) and 6. A marker follows each.
func testSkipOfOneRecord(s suite) {
	const topic, group = "skip-ledger", "skip-readers"
	s.c.CreateTopic(topic, 1, 1)
	root := s.root()
	p, err := root.client().NewProducer(client.WithTransactionalID("skip-bookkeeper"))
	s.must(err)
	defer func() { s.must(p.Close(s.Context())) }()
	for _, commit := range []bool{true, true, false, true} {
		tx, err := p.BeginTransaction(s.Context())
		s.must(err)
		s.must(p.Produce(s.Context(), &client.Record{Topic: topic, Value: []byte("poison")}))
		if commit {
			s.must(tx.Commit(s.Context()))
		} else {
			s.must(tx.Abort(s.Context()))
		}
	}
	s.must(s.admin.CommitOffsets(s.Context(), group,
		map[client.TopicPartition]client.Commit{{Topic: topic}: {Offset: 1, LeaderEpoch: -1}}))
	root.shows("/group?name="+group, "to=skip")

	fields := []string{"group", group, "topic", topic, "partition", "0", "to", "skip"}
	for _, step := range []struct {
		skipped int64
		warning string
	}{{2, "!aborted"}, {4, "read_committed get 0@6 next"}, {6, "!aborted"}} {
		page := root.shows(preview("reset-offsets", fields...), fmt.Sprintf("skips 1 record, 0@%d.", step.skipped),
			"<td>skips 1</td>", fmt.Sprint("--to offset:", step.skipped+1), step.warning)
		confirmation := slices.Concat(fields, pinsOf(page))
		root.does("reset-offsets", confirmation...)
		if status, _ := root.post("reset-offsets", confirmation...); status == http.StatusSeeOther {
			s.Error("one preview was confirmed twice")
		}
		d, err := s.b.DescribeGroup(s.Context(), group)
		s.must(err)
		if got := int64(d.Offsets[0].Offset); got != step.skipped+1 {
			s.Fatalf("the group is at %d after a skip of %d", got, step.skipped)
		}
	}
	root.shows(preview("reset-offsets", fields...), "has no record to skip")
	root.shows(preview("reset-offsets", "group", group, "to", "skip"), `"partition" is required`)
	root.shows(preview("reset-offsets", append(fields, "at", "5")...), "has no effect")
}
