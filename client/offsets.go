package client

import (
	"context"
	"errors"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/proto/record"
)

// ListOffsets looks positions up: Earliest, Latest, AtTime; AtOffset is answered without asking, FromEnd with both
// bounds in mind. The error of one partition is in its ListedOffset.
func (a *Admin) ListOffsets(
	ctx context.Context, positions map[TopicPartition]Position,
) map[TopicPartition]ListedOffset {
	out := make(map[TopicPartition]ListedOffset, len(positions))
	for tp, p := range positions {
		o, err := a.client.listOffset(ctx, tp, p)
		o.TopicPartition, o.Err = tp, err
		out[tp] = o
	}
	return out
}

// listOffset resolves one position. With AtTime and no record that young, the offset is -1.
func (c *Client) listOffset(ctx context.Context, tp TopicPartition, p Position) (ListedOffset, error) {
	switch p.kind {
	case posOffset:
		if err := p.check(tp); err != nil {
			return ListedOffset{Offset: -1, LeaderEpoch: -1}, err
		}
		return ListedOffset{Offset: p.value, LeaderEpoch: -1}, nil
	case posFromEnd:
		return c.listFromEnd(ctx, tp, p)
	}
	q := &pb.ListOffsetsPartition{Topic: tp.Topic, Partition: tp.Partition}
	switch p.kind {
	case posLatest:
		q.Position = &pb.ListOffsetsPartition_Latest{Latest: true}
	case posTime:
		q.Position = &pb.ListOffsetsPartition_TimestampMs{TimestampMs: p.value}
	default:
		q.Position = &pb.ListOffsetsPartition_Earliest{Earliest: true}
	}
	return c.listOne(ctx, tp, q, p.committed)
}

func (c *Client) listFromEnd(ctx context.Context, tp TopicPartition, p Position) (ListedOffset, error) {
	end, err := c.listOffset(ctx, tp, p.latest())
	if err != nil {
		return end, err
	}
	start, err := c.listOffset(ctx, tp, Earliest())
	if err != nil {
		return start, err
	}
	gaps, err := record.FindGaps(record.Offset(start.Offset), record.Offset(end.Offset),
		func(from record.Offset) (record.Read, error) { return c.readBatch(ctx, tp, from) })
	if err != nil && !errors.Is(err, CodeTopicNotAuthorized) { // listing offsets needs no permission to read
		return ListedOffset{Offset: -1, LeaderEpoch: -1}, err
	}
	end.Offset = max(int64(gaps.Shift(record.Offset(end.Offset), -max(p.value, 0))), start.Offset)
	return end, nil
}

// readBatch reads one batch from an offset on, without waiting for it.
func (c *Client) readBatch(ctx context.Context, tp TopicPartition, from record.Offset) (record.Read, error) {
	var out record.Read
	err := c.callLeader(ctx, "Read", tp, func(ctx context.Context, cn *conn) error {
		r, err := cn.log.Read(ctx,
			&pb.ReadRequest{Topic: tp.Topic, Partition: tp.Partition, Offset: int64(from), MaxBytes: 1})
		if err != nil {
			return err
		}
		d := r.GetData()
		out = record.Read{Next: record.Offset(d.GetNextOffset())}
		if len(d.GetBatches()) > 0 {
			out.Batches = [][]byte{d.Batches}
		}
		return nil
	})
	return out, err
}

// position resolves a Position to an offset to read from: one that always exists.
func (c *Client) position(ctx context.Context, tp TopicPartition, p Position) (ListedOffset, error) {
	var end ListedOffset
	var err error
	if p.kind == posTime { // the end comes first: records that are stored between the two questions must not be passed
		if end, err = c.listOffset(ctx, tp, p.latest()); err != nil {
			return end, err
		}
	}
	o, err := c.listOffset(ctx, tp, p)
	if o.Offset < 0 && p.kind == posTime {
		return end, err
	}
	return o, err
}

// latest is Latest for the same reader.
func (p Position) latest() Position { return Position{kind: posLatest, committed: p.committed} }

func (c *Client) listOne(
	ctx context.Context, tp TopicPartition, q *pb.ListOffsetsPartition, committed bool,
) (ListedOffset, error) {
	var out ListedOffset
	err := c.callLeader(ctx, "ListOffsets", tp, func(ctx context.Context, cn *conn) error {
		r, err := cn.log.ListOffsets(ctx,
			&pb.ListOffsetsRequest{Partitions: []*pb.ListOffsetsPartition{q}, ReadCommitted: committed})
		if err != nil {
			return err
		}
		if len(r.Offsets) != 1 {
			return &Error{Op: "ListOffsets", Code: CodeInternal, Message: "the broker answered for another partition",
				Topic: tp.Topic, Partition: tp.Partition}
		}
		o := r.Offsets[0]
		if o.Error != nil {
			return fromDetail("ListOffsets", o.Error, o.ErrorMessage, nil)
		}
		out = ListedOffset{Offset: o.Offset, Timestamp: timeFrom(o.TimestampMs), LeaderEpoch: o.LeaderEpoch,
			partition: o.PartitionId}
		return nil
	})
	return out, err
}
