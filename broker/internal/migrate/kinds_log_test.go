package migrate_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/flotilla-log/flotilla/client"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/proto/record"
)

const sampleCount = 20

// sample is record i of a topic. Four of them fill a segment if they are not compressed.
func sample(i int64) *pb.Record {
	r := &pb.Record{
		Key: fmt.Append(nil, "key", i), Value: fmt.Append(nil, i, strings.Repeat(".", 20_000)),
		TimestampMs: 1_700_000_000_000 + i, Headers: []*pb.RecordHeader{{Key: "n", Value: fmt.Append(nil, i)}},
	}
	switch i {
	case 1:
		r.Key = nil
	case 2:
		r.Value = nil
	}
	return r
}

func (s *session) checkSamples(topic string, from int64) {
	got := s.read(topic, from, false)
	equal(s, "records", int64(len(got)), sampleCount-from)
	for i, r := range got {
		want := sample(from + int64(i))
		want.Offset = from + int64(i)
		if !proto.Equal(r, want) {
			s.Errorf("record %d is %.200v", want.Offset, r)
		}
	}
	equal(s, "next offset", s.produce(topic, 0, sample(sampleCount)), sampleCount)
}

func writeRecords(s *session, name string) {
	s.createTopic(name, nil)
	for i := range int64(sampleCount) {
		s.produce(name, pb.Compression(i%5), sample(i))
	}
}

func checkRecords(s *session, name string) {
	s.checkSamples(name, 0)
	at := &pb.ListOffsetsPartition_TimestampMs{TimestampMs: sample(7).GetTimestampMs()}
	req := &pb.ListOffsetsRequest{Partitions: []*pb.ListOffsetsPartition{{Topic: name, Position: at}}}
	equal(s, "offset by time", try(s.log.ListOffsets(s.ctx, req)).must(s).GetOffsets()[0].GetOffset(), 7)
}

func writeTrimmed(s *session, name string) {
	s.createTopic(name, nil)
	for i := range int64(sampleCount) {
		s.produce(name, 0, sample(i))
	}
	try(s.admin.DeleteRecords(s.ctx, client.TopicPartition{Topic: name}, 14)).must(s)
}

func checkTrimmed(s *session, name string) {
	s.checkSamples(name, 14)
	req := &pb.ReadRequest{Topic: name, Offset: sampleCount}
	equal(s, "log start", try(s.log.Read(s.ctx, req)).must(s).GetData().GetLogStartOffset(), 14)
}

// produceBatch sends a batch of one record.
func (s *session) produceBatch(topic, transactionalID, value string, opts record.BuilderOptions) *pb.ProduceResponse {
	s.Helper()
	b := record.NewBuilder(opts)
	ok(s, b.Append(record.Record{Value: []byte(value)}))
	return try(s.log.Produce(s.ctx, &pb.ProduceRequest{
		Topic: topic, TransactionalId: transactionalID, Payload: &pb.ProduceRequest_Batch{Batch: try(b.Build()).must(s)},
	})).must(s)
}

func (s *session) newProducerID() int64 {
	return try(s.log.InitProducer(s.ctx, &pb.InitProducerRequest{})).must(s).GetProducerId()
}

func writeProducer(s *session, name string) {
	s.createTopic(name, nil)
	id := s.newProducerID()
	for sequence := range int32(3) {
		s.produceBatch(name, "", fmt.Sprint(id), record.BuilderOptions{ProducerID: id, BaseSequence: sequence})
	}
}

func checkProducer(s *session, name string) {
	id := try(strconv.ParseInt(valuesOf(s.read(name, 0, false))[0], 10, 64)).must(s)
	for sequence := range int32(4) {
		resp := s.produceBatch(name, "", fmt.Sprint(id), record.BuilderOptions{ProducerID: id, BaseSequence: sequence})
		equal(s, "offset", resp.GetBaseOffset(), int64(sequence))
		equal(s, "duplicate", resp.GetDuplicate(), sequence < 3)
	}
	if next := s.newProducerID(); next <= id {
		s.Errorf("producer ID %d follows %d", next, id)
	}
}

func writeCompacted(s *session, name string) {
	s.createTopic(name, settings{"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01"})
	s.produce(name, 0, &pb.Record{Key: []byte("once"), Value: []byte("kept")},
		&pb.Record{Key: []byte("deleted"), Value: []byte("old")})
	s.produce(name, 0, &pb.Record{Key: []byte("deleted")})
	for i := int64(3); i < sampleCount; i++ {
		s.produce(name, 0, &pb.Record{Key: []byte("often"), Value: sample(i).GetValue()})
	}
	s.eventually("the topic is compacted", func() bool { return len(s.read(name, 0, false)) < sampleCount/2 })
}

func checkCompacted(s *session, name string) {
	got := s.read(name, 0, false)
	if len(got) < 3 || len(got) >= sampleCount/2 {
		s.Fatalf("%d records", len(got))
	}
	equal(s, "first value", string(got[0].GetValue()), "kept")
	equal(s, "tombstone", []any{got[1].GetOffset(), got[1].Value == nil}, []any{int64(2), true})
	for _, r := range got[2:] {
		equal(s, "value matches its offset", slices.Equal(r.GetValue(), sample(r.GetOffset()).GetValue()), true)
	}
	equal(s, "last offset", got[len(got)-1].GetOffset(), sampleCount-1)
}

var outcomes = []string{"committed", "aborted", "open"}

// writeTransactions runs one transaction for each outcome. Each writes a record and commits an offset.
func writeTransactions(s *session, name string) {
	s.createTopic(name, nil)
	txns := pb.NewTransactionsClient(s.dial(s.at.grpc))
	for i, outcome := range outcomes {
		id := name + outcome
		req := &pb.InitTransactionsRequest{TransactionalId: id, TimeoutMs: 900_000}
		p := try(txns.Init(s.ctx, req)).must(s).GetProducer()
		s.produceBatch(name, id, outcome, record.BuilderOptions{
			ProducerID: p.GetProducerId(), ProducerEpoch: int16(p.GetProducerEpoch()), Attributes: record.Transactional,
		})
		try(txns.CommitOffsets(s.ctx, &pb.CommitTransactionOffsetsRequest{Producer: p, Commit: &pb.CommitOffsetsRequest{
			Group: name, Generation: -1, Offsets: []*pb.OffsetCommit{{Topic: name, Offset: int64(i + 1)}},
		}})).must(s)
		if outcome != "open" {
			try(txns.End(s.ctx, &pb.EndTransactionRequest{Producer: p, Commit: outcome == "committed"})).must(s)
			s.eventually("the transaction ends", func() bool { return strings.HasPrefix(s.transactionState(id), "Complete") })
		}
	}
}

func (s *session) transactionState(id string) string {
	return try(s.admin.DescribeTransaction(s.ctx, id)).must(s).State
}

func checkTransactions(s *session, name string) {
	equal(s, "state", s.transactionState(name+"committed"), "CompleteCommit")
	equal(s, "state", s.transactionState(name+"aborted"), "CompleteAbort")
	equal(s, "all records", valuesOf(s.read(name, 0, false)), outcomes)
	equal(s, "committed records", valuesOf(s.read(name, 0, true)), outcomes[:1])
	equal(s, "offset", s.committed(name, name, 0).Offset, 1)

	txns := pb.NewTransactionsClient(s.dial(s.at.grpc))
	open := try(txns.Describe(s.ctx, &pb.DescribeTransactionRequest{TransactionalId: name + "open"})).must(s)
	equal(s, "state", open.GetTransaction().GetState(), "Ongoing")
	try(txns.End(s.ctx, &pb.EndTransactionRequest{Producer: open.GetTransaction().GetProducer(), Commit: true})).must(s)
	s.eventually("the transaction ends", func() bool { return s.transactionState(name+"open") == "CompleteCommit" })
	equal(s, "committed records", valuesOf(s.read(name, 0, true)), []string{"committed", "open"})
	equal(s, "offset", s.committed(name, name, 0).Offset, 3)
}
