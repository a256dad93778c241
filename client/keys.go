package client

import (
	"context"
	"errors"
	"iter"
	"math"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/proto/record/keyhash"
)

// NoOffset is the last offset of a key without records.
const NoOffset int64 = -1

// ErrKeyNotFound comes from Keys.Latest for a key without records.
var ErrKeyNotFound = errors.New("the key has no record")

// Keys reads and appends by key in a topic with key.index=true; other topics give CodeNoKeyIndex. Calls are
// linearizable, see no records of open or aborted transactions, and are retried within the request timeout. Any number
// of goroutines may use it.
type Keys struct {
	client    *Client
	topic     string
	partition *int32
}

// Keys returns the keys of a topic. It makes no request.
func (c *Client) Keys(topic string) *Keys { return &Keys{client: c, topic: topic} }

// InPartition returns the keys of one partition, for a topic with key.index.partitioner=manual.
func (k *Keys) InPartition(partition int32) *Keys { return &Keys{k.client, k.topic, &partition} }

// KeyPage is a part of a key's history.
type KeyPage struct {
	Records []*Record // oldest first
	// More says that a limit ended the page, which may even be empty. The next page begins at Next.
	More bool
	Next int64
	// Pending says that the page ends before a record in an open transaction.
	Pending bool
	// LogStartOffset is the offset below which the partition's records were deleted.
	LogStartOffset int64
}

// Latest returns the newest record of a key, or ErrKeyNotFound. A tombstone is a record with a nil value.
func (k *Keys) Latest(ctx context.Context, key []byte) (*Record, error) {
	page, err := k.read(ctx, key, nil, 0)
	if err != nil {
		return nil, err
	}
	if len(page.Records) == 0 {
		return nil, ErrKeyNotFound
	}
	return page.Records[0], nil
}

// Read returns up to limit records of a key, from an offset on. With a limit of 0, the broker chooses.
func (k *Keys) Read(ctx context.Context, key []byte, from int64, limit int) (KeyPage, error) {
	return k.read(ctx, key, &from, int32(max(min(limit, math.MaxInt32), -1)))
}

// History yields the records of a key from an offset on, oldest first. An error is the last thing that it yields.
func (k *Keys) History(ctx context.Context, key []byte, from int64) iter.Seq2[*Record, error] {
	return func(yield func(*Record, error) bool) {
		for page := (KeyPage{More: true, Next: from}); page.More; {
			var err error
			if page, err = k.Read(ctx, key, page.Next, 0); err != nil {
				yield(nil, err)
				return
			}
			for _, r := range page.Records {
				if !yield(r, nil) {
					return
				}
			}
		}
	}
}

func (k *Keys) read(ctx context.Context, key []byte, from *int64, limit int32) (KeyPage, error) {
	ctx, cancel := k.client.bounded(ctx)
	defer cancel()
	tp, err := k.locate(ctx, key)
	if err != nil {
		return KeyPage{}, err
	}
	var resp *pb.ReadKeyResponse
	err = k.call(ctx, "ReadKey", tp, func(ctx context.Context, keys pb.KeysClient, leaderOnly bool) (err error) {
		resp, err = keys.ReadKey(ctx, &pb.ReadKeyRequest{Topic: k.topic, Key: key, Partition: k.partition,
			LeaderOnly: leaderOnly, FromOffset: from, MaxRecords: limit})
		return err
	})
	if err != nil {
		return KeyPage{}, err
	}
	page := KeyPage{More: resp.More, Next: resp.NextOffset, Pending: resp.Pending, LogStartOffset: resp.LogStartOffset}
	for _, r := range resp.Records {
		rec := &Record{Topic: k.topic, Partition: resp.Partition, Offset: r.Offset, Key: r.Key, Value: r.Value,
			Timestamp: time.UnixMilli(r.TimestampMs), LeaderEpoch: -1}
		for _, h := range r.Headers {
			rec.Headers = append(rec.Headers, Header{Key: h.Key, Value: h.Value})
		}
		page.Records = append(page.Records, rec)
	}
	return page, nil
}

// locate only chooses the broker to ask. The broker decides the partition, so stale metadata gives no wrong answer.
func (k *Keys) locate(ctx context.Context, key []byte) (TopicPartition, error) {
	n, err := k.client.partitions(ctx, k.topic)
	if k.partition != nil {
		return TopicPartition{k.topic, *k.partition}, err
	}
	return TopicPartition{k.topic, keyhash.Partition(k.client.meta.keyPartitioner(k.topic), key, n)}, err
}

// call asks the leader of tp. If the key turns out to be in another partition, it lets the broker forward the request.
func (k *Keys) call(ctx context.Context, op string, tp TopicPartition,
	attempt func(ctx context.Context, keys pb.KeysClient, leaderOnly bool) error) error {
	leaderOnly := true
	return k.client.callLeader(ctx, op, tp, func(limited context.Context, cn *conn) error {
		err := toError(ctx, op, attempt(limited, pb.NewKeysClient(cn.cc), leaderOnly))
		switch e, ok := errors.AsType[*Error](err); {
		case ok && status.Code(e.cause) == codes.Unimplemented:
			e.Code, e.Message = CodeNoKeyIndex, "the broker does not support key indexes: upgrade all brokers first"
		case ok && e.Code == CodeNotLeader && e.Partition != tp.Partition:
			leaderOnly, e.Leader = false, nil
		}
		return err
	})
}
