package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"
)

func init() { register("kinesis", kinesisStream) }

// kinesisStream puts records through a load balancer while it changes the number of shards. The sender never repeats a
// request, so a duplicate can only come from a broker's own retries.
func kinesisStream(ctx context.Context, w *workload) error {
	k, name := newKinesisClient(w), new("clicks")
	err := eventually(ctx, func(ctx context.Context) error {
		_, err := k.CreateStream(ctx, &kinesis.CreateStreamInput{StreamName: name, ShardCount: new(int32(1))})
		if errors.As(err, new(*types.ResourceInUseException)) {
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	l, failures := w.ledger(), 0
	w.send(100*time.Millisecond, func(int) error {
		// A request without an answer may be stored after the next one, so each failure changes the keys.
		err := attempt(w.ctx, func(ctx context.Context) error { return putClicks(ctx, k, name, l, failures) })
		if err != nil {
			failures++
		}
		return err
	})
	// Closed shards keep their partitions for a day, so reshards become rarer: at the squares.
	reshards := 0
	w.send(5*time.Second, func(n int) error {
		if w.enduring || n <= reshards*reshards {
			return nil
		}
		return attempt(w.ctx, func(ctx context.Context) error {
			_, err := k.UpdateShardCount(ctx, &kinesis.UpdateShardCountInput{StreamName: name,
				TargetShardCount: new(int32(2 - reshards%2)), ScalingType: types.ScalingTypeUniformScaling})
			if err == nil {
				reshards++
			}
			return err
		})
	})
	r := &shardReader{reader: l.reader("read", inOrder, storedOnce), api: k, stream: name,
		after: map[string]*string{"shardId-000000000000": nil}, ended: map[string]bool{}}
	w.loop(200*time.Millisecond, func(int) (err error) {
		for id := range r.after {
			err = errors.Join(err, attempt(w.ctx, func(ctx context.Context) error { return r.poll(ctx, id) }))
		}
		return err
	})
	return nil
}

func newKinesisClient(w *workload) *kinesis.Client {
	transport := &http.Transport{TLSClientConfig: w.serverTLS.Clone(), ForceAttemptHTTP2: true}
	w.cleanup(transport.CloseIdleConnections)
	return kinesis.New(kinesis.Options{
		Region: sqsRegion, BaseEndpoint: new(w.scheme("http") + w.kinesis.Addr()),
		Retryer: w.awsRetryer(aws.NopRetryer{}), HTTPClient: &http.Client{Transport: transport},
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: appUser, SecretAccessKey: w.secretKey}, nil
		}),
	})
}

func putClicks(ctx context.Context, k *kinesis.Client, stream *string, l *ledger, generation int) error {
	in := &kinesis.PutRecordsInput{StreamName: stream}
	var acknowledge []func()
	for i := range 6 {
		key := fmt.Sprint(generation, "-", i%4)
		value, acknowledged := l.next(key, 0)
		in.Records = append(in.Records, types.PutRecordsRequestEntry{PartitionKey: &key, Data: []byte(value)})
		acknowledge = append(acknowledge, acknowledged)
	}
	out, err := k.PutRecords(ctx, in)
	if err != nil {
		return err
	}
	for i, r := range out.Records {
		if r.ErrorCode != nil {
			err = errors.New(*r.ErrorCode)
		} else {
			acknowledge[i]()
		}
	}
	return err
}

// shardReader begins a shard when it has read all of its parents, as the Kinesis Client Library does.
type shardReader struct {
	*reader
	api    *kinesis.Client
	stream *string
	after  map[string]*string // the last sequence number of each shard that is being read
	ended  map[string]bool
}

func (s *shardReader) poll(ctx context.Context, id string) error {
	from := &kinesis.GetShardIteratorInput{StreamName: s.stream, ShardId: &id,
		ShardIteratorType: types.ShardIteratorTypeAfterSequenceNumber, StartingSequenceNumber: s.after[id]}
	if s.after[id] == nil {
		from.ShardIteratorType = types.ShardIteratorTypeTrimHorizon
	}
	it, err := s.api.GetShardIterator(ctx, from)
	if err != nil {
		return err
	}
	out, err := s.api.GetRecords(ctx, &kinesis.GetRecordsInput{ShardIterator: it.ShardIterator})
	if err != nil {
		return err
	}
	for _, r := range out.Records {
		s.received(string(r.Data), *r.SequenceNumber, time.Now())
		s.after[id] = r.SequenceNumber
	}
	if s.ended[id] = out.NextShardIterator == nil; s.ended[id] {
		delete(s.after, id)
	}
	for _, child := range out.ChildShards {
		if !slices.ContainsFunc(child.ParentShards, func(parent string) bool { return !s.ended[parent] }) {
			s.after[*child.ShardId] = nil
		}
	}
	return nil
}
