package stall

import (
	"cmp"
	"context"
	"encoding/binary"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/proto/record"
)

var kafkaPaths = []path{
	{listener: "kafka", name: "fetch", send: kafkaProduce, stallSenders: true, receive: kafkaFetch(1)},
	{listener: "kafka", name: "fetch-tail", receive: kafkaFetch(1), live: true},
	{listener: "kafka", name: "fetch-min-bytes", receive: kafkaFetch(askedBytes), waits: true, largeCount: 1},
	{listener: "kafka", name: "share-fetch", receive: kafkaShareFetch, competing: true},
}

// kafkaCall calls sent between the request and its response.
func kafkaCall(conn net.Conn, req kmsg.Request, sent func()) (kmsg.Response, error) {
	if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)); err != nil {
		return nil, err
	}
	sent()
	var head [8]byte // the size and the correlation ID
	if _, err := io.ReadFull(conn, head[:]); err != nil {
		return nil, err
	}
	body := make([]byte, binary.BigEndian.Uint32(head[:])-4)
	if _, err := io.ReadFull(conn, body); err != nil {
		return nil, err
	}
	if req.IsFlexible() {
		body = body[1:] // the header has no tags
	}
	resp := req.ResponseKind()
	return resp, resp.ReadFrom(body)
}

func kafkaProduce(_ context.Context, a *actor, bodies [][]byte) error {
	builder := record.NewBuilder(record.BuilderOptions{})
	for _, body := range bodies {
		if err := builder.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: body}); err != nil {
			return err
		}
	}
	batch, err := builder.Take()
	if err != nil {
		return err
	}
	conn, err := a.dial(a.leader("kafka"))
	if err != nil {
		return err
	}
	resp, err := kafkaCall(conn, &kmsg.ProduceRequest{Version: 7, Acks: -1, TimeoutMillis: 60_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: a.destination,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}}, func() {})
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
}

// kafkaFetch makes only stalled clients wait for minBytes.
func kafkaFetch(minBytes int32) func(context.Context, *actor) error {
	return func(_ context.Context, a *actor) error {
		conn, err := a.dial(a.leader("kafka"))
		if err != nil {
			return err
		}
		from := []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: askedBytes, CurrentLeaderEpoch: -1}}
		req := &kmsg.FetchRequest{Version: 11, ReplicaID: -1, MinBytes: 1, MaxBytes: askedBytes, MaxWaitMillis: 300_000,
			Topics: []kmsg.FetchRequestTopic{{Topic: a.destination, Partitions: from}}}
		if a.stalls {
			req.MinBytes = minBytes
		}
		for {
			resp, err := kafkaCall(conn, req, a.asked)
			if err != nil {
				return err
			}
			p := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
			if p.ErrorCode != 0 {
				return kerr.ErrorForCode(p.ErrorCode)
			}
			a.got(p.RecordBatches)
			var batch kmsg.RecordBatch
			for rest := p.RecordBatches; batch.ReadFrom(rest) == nil; rest = rest[12+batch.Length:] {
				from[0].FetchOffset = batch.FirstOffset + int64(batch.NumRecords)
			}
		}
	}
}

func kafkaShareFetch(ctx context.Context, a *actor) error {
	topic, err := a.native.Admin().DescribeTopic(ctx, a.destination)
	if err != nil {
		return err
	}
	conn, err := a.dial(a.leader("kafka"))
	if err != nil {
		return err
	}
	req := &kmsg.ShareFetchRequest{Version: 1, GroupID: &a.destination, MemberID: &a.id, MaxWaitMillis: 300_000,
		MinBytes: 1, MaxBytes: askedBytes, MaxRecords: 10_000, Topics: []kmsg.ShareFetchRequestTopic{{
			TopicID: [16]byte(topic.ID), Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}}}
	for ; ; req.ShareSessionEpoch++ {
		resp, err := kafkaCall(conn, req, a.asked)
		if err != nil {
			return err
		}
		fetched := resp.(*kmsg.ShareFetchResponse)
		code := fetched.ErrorCode
		for _, t := range fetched.Topics {
			code = cmp.Or(code, t.Partitions[0].ErrorCode)
			a.got(t.Partitions[0].Records)
		}
		if code != 0 {
			return kerr.ErrorForCode(code)
		}
	}
}
