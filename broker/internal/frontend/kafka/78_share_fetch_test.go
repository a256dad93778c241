package kafka

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// sharer is a member of a share group, by hand, that reads partition 0 of orders.
type sharer struct{ *wire }

// ack is what a member says about the records from first to last.
type ack struct {
	first, last int64
	types       []int8
}

// fetch returns the answer's code, and the one partition of the answer, if there is one.
func (m *sharer) fetch(epoch int32, acks ...ack) (int16, kmsg.ShareFetchResponseTopicPartition) {
	m.t.Helper()
	req := kmsg.NewPtrShareFetchRequest()
	req.Version, req.GroupID, req.MemberID, req.ShareSessionEpoch, req.MaxRecords = 2, text("g"), text("m"), epoch, 10
	p := kmsg.NewShareFetchRequestTopicPartition()
	for _, a := range acks {
		p.AcknowledgementBatches = append(p.AcknowledgementBatches,
			kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{FirstOffset: a.first, LastOffset: a.last,
				AcknowledgeTypes: a.types})
	}
	req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: topicID, Partitions: []kmsg.ShareFetchRequestTopicPartition{p}}}
	resp := ask[*kmsg.ShareFetchResponse](m.wire, req)
	if len(resp.Topics) == 0 {
		return resp.ErrorCode, kmsg.NewShareFetchResponseTopicPartition()
	}
	return resp.ErrorCode, resp.Topics[0].Partitions[0]
}

// acknowledge returns the answer's code and that of the partition.
func (m *sharer) acknowledge(epoch int32, a ack) (int16, int16) {
	m.t.Helper()
	req := kmsg.NewPtrShareAcknowledgeRequest()
	req.Version, req.GroupID, req.MemberID, req.ShareSessionEpoch = 2, text("g"), text("m"), epoch
	req.IsRenewAck = slices.Contains(a.types, 4)
	p := kmsg.NewShareAcknowledgeRequestTopicPartition()
	p.AcknowledgementBatches = []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{{FirstOffset: a.first,
		LastOffset: a.last, AcknowledgeTypes: a.types}}
	req.Topics = []kmsg.ShareAcknowledgeRequestTopic{{TopicID: topicID,
		Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{p}}}
	resp := ask[*kmsg.ShareAcknowledgeResponse](m.wire, req)
	if len(resp.Topics) == 0 {
		return resp.ErrorCode, 0
	}
	return resp.ErrorCode, resp.Topics[0].Partitions[0].ErrorCode
}

// describeShared writes what was acquired as "first-last xCOUNT", and checks that the batches have these records.
func describeShared(t *testing.T, p kmsg.ShareFetchResponseTopicPartition) (s string) {
	t.Helper()
	rest := p.Records
	for _, a := range p.AcquiredRecords {
		s += fmt.Sprintf("%d-%d x%d;", a.FirstOffset, a.LastOffset, a.DeliveryCount)
		b, after, err := record.Next(rest)
		if err != nil {
			t.Fatal(err)
		}
		records, err := record.Decode(b, 1<<20)
		if err != nil || !record.Intact(b) || int64(records[0].Offset) != a.FirstOffset ||
			int64(records[len(records)-1].Offset) != a.LastOffset {
			t.Fatalf("%v, %v instead of %+v", records, err, a)
		}
		rest = after
	}
	if len(rest) > 0 {
		t.Fatalf("%d bytes too many", len(rest))
	}
	return s
}

// A member gets records, says what became of them, and loses the rest with its session or its connection.
func TestShareSession(t *testing.T) {
	f := newFake()
	_, addr := serve(t, f, Options{})
	m := &sharer{dial(t, addr)}
	ask[*kmsg.ProduceResponse](m.wire, produceRequest(9, -1, 0, batch(t, "a", "b", "c", "d")))
	one := func(types ...int8) ack { return ack{0, 0, types} }

	if code, _ := m.fetch(1); code != errShareSessionNotFound {
		t.Errorf("an epoch without a session: %d", code)
	}
	if code, _ := m.acknowledge(0, one(1)); code != errInvalidShareSessionEpoch {
		t.Errorf("acknowledgements do not begin a session: %d", code)
	}
	if code, _ := m.fetch(0, one(1)); code != errInvalidRequest {
		t.Errorf("acknowledgements in the first request: %d", code)
	}
	if code, p := m.fetch(0); code != errNone || describeShared(t, p) != "0-3 x1;" {
		t.Fatalf("%d, %+v", code, p)
	}
	if code, _ := m.fetch(2); code != errInvalidShareSessionEpoch {
		t.Errorf("an epoch too many: %d", code)
	}
	if code, p := m.fetch(1, ack{0, 2, []int8{1, 2, 3}}); code != errNone || p.AcknowledgeErrorCode != errNone ||
		describeShared(t, p) != "1-1 x2;" {
		t.Errorf("%d, %+v", code, p)
	}
	for i, c := range []struct {
		ack
		want int16
	}{
		{one(1), errInvalidRecordState},               // it is accepted
		{ack{0, 1, []int8{1}}, errInvalidRecordState}, // so neither of the two is taken
		{ack{1, 1 << 60, []int8{1}}, errInvalidRecordState},
		{ack{1, 3, []int8{1, 1}}, errInvalidRequest}, // one type for all, or one for each
		{ack{1, 0, []int8{1}}, errInvalidRequest},
		{ack{1, 1, []int8{9}}, errInvalidRequest},
		{ack{1, 1, []int8{4}}, errNone}, // the member goes on working
		{ack{1, 1, []int8{1}}, errNone},
		{ack{1, 1, []int8{1}}, errInvalidRecordState},
		{ack{-1 << 63, 1<<63 - 1, []int8{1}}, errInvalidRequest},
	} {
		if code, part := m.acknowledge(int32(2+i), c.ack); code != errNone || part != c.want {
			t.Errorf("%+v: %d, %d", c.ack, code, part)
		}
	}

	orders := api.TopicPartition{Topic: "orders"}
	held := func() int {
		f.mu.Lock()
		defer f.mu.Unlock()
		return len(f.shares.held[orders])
	}
	if n := held(); n != 1 {
		t.Fatalf("the member has %d records", n)
	}
	if code, _ := m.fetch(-1); code != errNone || held() != 0 {
		t.Errorf("after the session's end: %d, and %d are still held", code, held())
	}
	if code, p := m.fetch(0); code != errNone || describeShared(t, p) != "3-3 x2;" {
		t.Errorf("%d, %+v", code, p)
	}
	_ = m.conn.Close()
	eventually(t, func() bool { return held() == 0 })
}

// A partition without records has an empty list of them. The Java client cannot read an answer with null in its place.
func TestShareFetchWithoutRecords(t *testing.T) {
	_, addr := serve(t, newFake(), Options{})
	m := &sharer{dial(t, addr)}
	ask[*kmsg.ProduceResponse](m.wire, produceRequest(9, -1, 0, batch(t, "a")))
	m.fetch(0)
	if code, p := m.fetch(1, ack{0, 0, []int8{1}}); code != errNone || p.Records == nil || len(p.Records) > 0 {
		t.Errorf("%d, %#v", code, p.Records)
	}
}

// What a request says of a partition that it names several times counts as said at once: the broker does no more work
// than there are records that the member has.
func TestShareAcknowledgeRepeatedPartition(t *testing.T) {
	f := newFake()
	_, addr := serve(t, f, Options{})
	m := &sharer{dial(t, addr)}
	ask[*kmsg.ProduceResponse](m.wire, produceRequest(9, -1, 0, batch(t, "a", "b")))
	if code, p := m.fetch(0); code != errNone || describeShared(t, p) != "0-1 x1;" {
		t.Fatalf("%d, %+v", code, p)
	}
	for i, c := range []struct {
		acks [2]ack
		want int16
	}{
		{[2]ack{{0, 1, []int8{1}}, {0, 1, []int8{1}}}, errInvalidRequest},
		{[2]ack{{0, 0, []int8{1}}, {1, 1, []int8{1}}}, errNone},
	} {
		req := kmsg.NewPtrShareAcknowledgeRequest()
		req.Version, req.GroupID, req.MemberID, req.ShareSessionEpoch = 2, text("g"), text("m"), int32(i+1)
		topic := kmsg.ShareAcknowledgeRequestTopic{TopicID: topicID}
		for _, a := range c.acks {
			p := kmsg.NewShareAcknowledgeRequestTopicPartition()
			p.AcknowledgementBatches = []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
				{FirstOffset: a.first, LastOffset: a.last, AcknowledgeTypes: a.types}}
			topic.Partitions = append(topic.Partitions, p)
		}
		req.Topics = []kmsg.ShareAcknowledgeRequestTopic{topic}
		resp := ask[*kmsg.ShareAcknowledgeResponse](m.wire, req)
		for _, p := range resp.Topics[0].Partitions {
			if p.ErrorCode != c.want {
				t.Errorf("%+v: %d", c, p.ErrorCode)
			}
		}
	}
}

// A session has room for so many partitions, however many requests name them.
func TestSharePartitionsAreBounded(t *testing.T) {
	_, addr := serve(t, newFake(), Options{})
	w := dial(t, addr)
	fetch := func(epoch int32, from, to int) int16 {
		req := kmsg.NewPtrShareFetchRequest()
		req.Version, req.GroupID, req.MemberID, req.ShareSessionEpoch = 2, text("g"), text("m"), epoch
		topic := kmsg.ShareFetchRequestTopic{TopicID: topicID}
		for i := from; i < to; i++ {
			p := kmsg.NewShareFetchRequestTopicPartition()
			p.Partition = int32(i)
			topic.Partitions = append(topic.Partitions, p)
		}
		req.Topics = []kmsg.ShareFetchRequestTopic{topic}
		return ask[*kmsg.ShareFetchResponse](w, req).ErrorCode
	}
	for i, c := range []struct {
		from, to int
		want     int16
	}{{0, sharePartsMax, errNone}, {0, 1, errNone}, {sharePartsMax, sharePartsMax + 1, errShareSessionLimit},
		{0, 1, errNone}} {
		if code := fetch(int32(i), c.from, c.to); code != c.want {
			t.Errorf("%d: %d", i, code)
		}
	}
}

// overloaded is a broker whose partitions have too many changes of share groups waiting to take another.
type overloaded struct{ *fakeBroker }

func (overloaded) ReceiveShared(_ context.Context, req api.SharedRequest) (out api.SharedMessages, _ error) {
	for _, tp := range req.Partitions {
		out.Partitions = append(out.Partitions,
			api.SharedPartition{TopicPartition: tp, Err: api.Errorf(api.CodeThrottled, "try again")})
	}
	return out, nil
}

// A partition that is overloaded answers with a code on which members fetch again.
func TestShareFetchOfAnOverloadedPartition(t *testing.T) {
	_, addr := serve(t, overloaded{newFake()}, Options{})
	m := &sharer{dial(t, addr)}
	if code, p := m.fetch(0); code != errNone || p.ErrorCode != errNotLeader {
		t.Errorf("error %d, and %d for the partition", code, p.ErrorCode)
	}
}
