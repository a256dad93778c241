package queueadmin

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// letterQueue is a queue of one partition, whose messages have 32 KiB each.
type letterQueue struct {
	api.Broker
	id       byte
	messages int64
	allowed  api.Operations
	reads    int
}

func (q *letterQueue) AuthorizedOperations(api.ResourceType, string) api.Operations { return q.allowed }

func (q *letterQueue) Metadata([]string) api.Metadata {
	return api.Metadata{Topics: []api.TopicMetadata{{ID: [16]byte{q.id},
		Partitions: make([]api.PartitionMetadata, 1)}}}
}

func (q *letterQueue) CountMessages(context.Context, api.QueueRef) (api.QueueCounts, error) {
	return api.QueueCounts{Ready: q.messages}, nil
}

func (q *letterQueue) BrowseMessages(_ context.Context, req api.BrowseRequest) (list []api.Delivery, _ error) {
	if req.From == 0 {
		q.reads++
	}
	for offset := req.From; int64(offset) < q.messages; offset++ {
		list = append(list, api.Delivery{Record: record.Record{Offset: offset, Value: make([]byte, 32<<10)}})
	}
	return list, nil
}

func TestTargetsAreNotReadForEachCall(t *testing.T) {
	var kept Tallies
	const read = 1 << api.OpRead
	q, start := &letterQueue{}, time.Now()
	for _, step := range []struct {
		what         string
		at           time.Duration
		id           byte
		allowed      api.Operations
		messages     int64
		count, reads int
	}{
		{"the first call", 0, 1, read, 10, 10, 1},
		{"a user without Read", 0, 1, 0, 10, -1, 1},
		{"an early change", 5 * time.Second, 1, read, 11, 10, 1},
		{"no change", time.Minute, 1, read, 10, 10, 1},
		{"a later change", time.Minute, 1, read, 11, 11, 2},
		{"another topic with the name", time.Minute, 2, read, 3, 3, 3},
		{"a purge", time.Minute, 1, read, 0, 0, 3},
		{"a message after the purge", time.Minute, 1, read, 1, 1, 4},
		{"an old count", time.Hour, 1, read, 1, 1, 5},
	} {
		q.id, q.allowed, q.messages = step.id, step.allowed, step.messages
		c := letterCounter{b: q, kept: &kept, now: start.Add(step.at), tallies: map[string]*tally{}, bytesLeft: callBytes}
		count := -1
		if got := c.tallyOf(t.Context(), "dead", true); got != nil {
			count = got.messages
		}
		if count != step.count || q.reads != step.reads {
			t.Fatalf("%s: count %d after %d reads, want %d after %d", step.what, count, q.reads, step.count, step.reads)
		}
	}
}

func TestKeptTalliesAreBounded(t *testing.T) {
	var kept Tallies
	large := &tally{byOrigin: map[origin]int64{{topic: strings.Repeat("x", keptBytesMax/4)}: 1}}
	for i := range byte(10) {
		kept.put(tallyKey{topicID: [16]byte{i}}, large)
	}
	if len(kept.kept) != 3 || kept.bytes != 3*large.memory() {
		t.Errorf("%d tallies with %d bytes are kept, want 3", len(kept.kept), kept.bytes)
	}
}
