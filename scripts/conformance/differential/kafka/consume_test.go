package kafka

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// These verbs observe logs that the server changes in the background, by compaction or by tiering.

// backgroundPoll is how often a step looks for such a change, until the step's time is over.
const backgroundPoll = 100 * time.Millisecond

// consume TOPIC/PARTITION[@OFFSET] [IsolationLevel=1] [PartitionMaxBytes=N] fetches up to the end. The answer has the
// records that a consumer passes on, and its last position. It does not show how batches are spread over responses,
// nor which markers and empty batches the server has kept.
func (s *session) consume() []string {
	topic, partition, position := s.position(s.step.Arg(0))
	var lines []string
	reconnected := false
	for {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, position, 1<<22
		req := kmsg.NewPtrFetchRequest()
		req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: s.topicID(topic),
			Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		resp, failure := call[*kmsg.FetchResponse](s, "", s.leader(topic, partition), req)
		// Flotilla reads a response from the log again if it cannot send it at once, and closes the connection if
		// compaction has changed those batches meanwhile. A consumer then repeats its fetch.
		if first(failure) == errClosed.Error() && !reconnected {
			reconnected = true
			continue
		}
		if failure != nil || len(errorCodes(resp)) > 0 {
			return append(lines, s.answer(resp, failure)...)
		}
		got := first(first(resp.Topics).Partitions)
		records, next := s.delivered(got, position)
		lines = append(lines, records...)
		end := got.HighWatermark
		if req.IsolationLevel == 1 {
			end = got.LastStableOffset
		}
		if next >= end || next == position && !s.step.Pause(backgroundPoll) {
			return append(lines, fmt.Sprint("position ", next))
		}
		position = next
	}
}

// delivered returns the records of a response from an offset on, and the offset of the next fetch. Like the Java
// consumer, it drops a producer's batches from the first offset of an aborted transaction to the next abort marker.
func (s *session) delivered(p kmsg.FetchResponseTopicPartition, from int64) (lines []string, next int64) {
	const abortKey = "\x00\x00\x00\x00"
	listed, aborting := p.AbortedTransactions, map[int64]bool{}
	next = from
	eachBatch(p.RecordBatches, func(b kmsg.RecordBatch, records []kmsg.Record) {
		next = b.FirstOffset + int64(b.LastOffsetDelta) + 1
		listed = slices.DeleteFunc(listed, func(t kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
			if t.FirstOffset < next {
				aborting[t.ProducerID] = true
			}
			return t.FirstOffset < next
		})
		if b.Attributes&controlBit != 0 {
			if string(first(records).Key) == abortKey {
				delete(aborting, b.ProducerID)
			}
			return
		}
		if b.Attributes&transactionalBit != 0 && aborting[b.ProducerID] {
			return
		}
		for _, r := range records {
			if b.FirstOffset+int64(r.OffsetDelta) >= from {
				lines = append(lines, s.recordText(b, r)+" "+codecNames[b.Attributes&codecBits])
			}
		}
	})
	return lines, next
}

// removed TOPIC/PARTITION KEY:VALUE waits until a consumer no longer gets such a record.
func (s *session) awaitRemoval() []string {
	for {
		lines := s.consume()
		if !strings.HasPrefix(lines[len(lines)-1], "position ") {
			return lines
		}
		if !strings.Contains(strings.Join(lines, "\n"), ":"+s.step.Arg(1)+"@") {
			return nil
		}
		if !s.step.Pause(backgroundPoll) {
			return []string{"the record is still there"}
		}
	}
}

// evicted TOPIC/PARTITION OFFSET waits until the records before the offset have left the leader's disk.
func (s *session) awaitEviction() []string {
	const earliestLocal = -4
	topic, partition := s.partition(s.step.Arg(0))
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{
		Partition: partition, Timestamp: earliestLocal, CurrentLeaderEpoch: -1,
	}}}}
	for {
		start := first(first(ask[*kmsg.ListOffsetsResponse](s, s.leader(topic, partition), req).Topics).Partitions).Offset
		if start >= number[int64](s.step.Arg(1)) {
			return nil
		}
		if !s.step.Pause(backgroundPoll) {
			return []string{fmt.Sprint("the local log begins at ", start)}
		}
	}
}

// compaction generates keyed records and transactions, has them compacted, and reads what remains. Kafka begins a new
// segment when the timestamps have advanced by segment.ms, so the last record has a later one than any marker.
func (g *generator) compaction() (next func()) {
	g.add("secured")
	g.add("create", "t", "cleanup.policy="+g.pick("compact", "compact,delete"), "segment.ms=1",
		"min.cleanable.dirty.ratio=0", g.maybe(4, "compression.type=lz4", "compression.type=uncompressed"))
	g.add("init", "p", "x")
	g.add("init", "q", "y")
	g.add("init", "r")
	producers := harness.Pick(g.Rand, []string{"r", ""}, []string{"p", "q", "r", ""}, []string{"p", "q"})
	open := map[string]bool{} // has each producer that has begun a transaction
	for range 4 + g.IntN(12) {
		by := g.pick(producers...)
		if open[by] && g.IntN(2) == 0 {
			g.add("end", by, g.pick("commit", "abort"))
			open[by] = false
			continue
		}
		words := []string{"t", "by=" + by, g.maybe(2, "codec=gzip", "codec=snappy", "codec=lz4", "codec=zstd")}
		for range 1 + g.IntN(3) {
			g.values++
			value := fmt.Sprint("v", g.values)
			words = append(words, fmt.Sprint(g.pick("a", "b"), g.IntN(3), ":", g.pick(value, value, "null"), "@t", g.IntN(50)))
		}
		g.add("produce", append(words, g.headers()...)...)
		if by == "p" || by == "q" {
			open[by] = true
		}
	}
	for _, by := range []string{"p", "q"} {
		if open[by] {
			g.add("end", by, g.pick("commit", "abort"))
		}
	}
	g.add("produce", "t", "z:old@t60", "z:new@t60")
	g.add("produce", "t", "end:v@t1200000")
	g.add("removed", "t", "z:old")
	g.add("consume", "t")
	positions := []string{"-1", "-2", "-3"}
	if len(open) == 0 { // see the kept difference marker-timestamps
		positions = append(positions, "t10", "t25", "t40")
	}
	return func() {
		g.add("consume", fmt.Sprint("t@", g.IntN(12)), g.maybe(2, "IsolationLevel=1"), g.maybe(3, "PartitionMaxBytes=1"))
		g.add("offset", "t", g.pick(positions...))
	}
}
