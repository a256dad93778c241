package matrix

import (
	"context"
	"errors"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

const firstShard = "shardId-000000000000"

func kinesisStates() []*state { return []*state{kinesisRecords(), kinesisShards(), kinesisConsumers()} }

// kinesis configures the SDK in code, so it loads no credentials or endpoints from its environment.
func (s *session) kinesis() *kinesis.Client {
	return kinesis.New(kinesis.Options{Region: awsRegion, BaseEndpoint: new("https://" + s.addr("kinesis")),
		HTTPClient: s.httpClient(), Credentials: s.awsKeys(), Retryer: aws.NopRetryer{}})
}

func createStream(s *session, name string) error {
	_, err := s.kinesis().CreateStream(s.ctx, &kinesis.CreateStreamInput{StreamName: &name, ShardCount: new(int32(1))})
	return unless("ResourceInUseException", err)
}

// kinesisRecords keeps a checkpoint outside the cluster, as a Kinesis application does.
func kinesisRecords() *state {
	id := "kinesis-records"
	var checkpoint *string
	sender := func(s *session) (sendFunc, error) {
		k := s.kinesis()
		return func(ctx context.Context, body string) error {
			_, err := k.PutRecord(ctx, &kinesis.PutRecordInput{StreamName: &id, PartitionKey: &body, Data: []byte(body)})
			return err
		}, nil
	}
	receiver := func(s *session) (receiveFunc, error) {
		k := s.kinesis()
		from := &kinesis.GetShardIteratorInput{StreamName: &id, ShardId: new(firstShard),
			ShardIteratorType: types.ShardIteratorTypeAfterSequenceNumber, StartingSequenceNumber: checkpoint}
		if checkpoint == nil {
			from.ShardIteratorType = types.ShardIteratorTypeTrimHorizon
		}
		position, err := k.GetShardIterator(s.ctx, from)
		return func(ctx context.Context) (bodies []string, _ error) {
			out, err := k.GetRecords(ctx, &kinesis.GetRecordsInput{ShardIterator: position.ShardIterator})
			if err != nil {
				return nil, err
			}
			position.ShardIterator = out.NextShardIterator
			if len(out.Records) == 0 {
				return nil, measure.Pause(ctx, retryPause)
			}
			for _, r := range out.Records {
				bodies = append(bodies, string(r.Data))
				checkpoint = r.SequenceNumber
			}
			return bodies, nil
		}, err
	}
	return &state{name: "records and sequence numbers", id: id, backlog: newBacklog(sender, receiver).in(logOrder),
		declare: func(s *session) error { return createStream(s, id) }}
}

// kinesisShards splits a shard. The stream must keep the children, their parent and their hash key ranges.
func kinesisShards() *state {
	id := "kinesis-shards"
	const splitAt = "1000"
	check := func(s *session) error {
		out, err := s.kinesis().ListShards(s.ctx, &kinesis.ListShardsInput{StreamName: &id})
		if err != nil {
			return err
		}
		var got []string
		for _, shard := range out.Shards {
			got = append(got, aws.ToString(shard.ParentShardId)+"@"+*shard.HashKeyRange.StartingHashKey)
		}
		return expect("shards", got, []string{"@0", firstShard + "@0", firstShard + "@" + splitAt})
	}
	declare := func(s *session) error {
		if err := createStream(s, id); err != nil {
			return err
		}
		if err := check(s); err == nil || retriable(err) { // An earlier attempt may have split the shard.
			return err
		}
		_, err := s.kinesis().SplitShard(s.ctx,
			&kinesis.SplitShardInput{StreamName: &id, ShardToSplit: new(firstShard), NewStartingHashKey: new(splitAt)})
		if says(err, "ResourceInUseException") {
			return notYet{err}
		}
		return err
	}
	return &state{name: "shards", id: id, declare: declare, check: check}
}

func kinesisConsumers() *state {
	id, name := "kinesis-consumers", unique()
	arn := new("arn:aws:kinesis:" + awsRegion + ":000000000000:stream/" + id)
	declare := func(s *session) error {
		if err := createStream(s, id); err != nil {
			return err
		}
		k := s.kinesis()
		_, tagErr := k.AddTagsToStream(s.ctx,
			&kinesis.AddTagsToStreamInput{StreamName: &id, Tags: map[string]string{"owner": name}})
		_, err := k.RegisterStreamConsumer(s.ctx, &kinesis.RegisterStreamConsumerInput{StreamARN: arn, ConsumerName: &name})
		return errors.Join(tagErr, unless("ResourceInUseException", err))
	}
	check := func(s *session) error {
		k := s.kinesis()
		consumers, err := k.ListStreamConsumers(s.ctx, &kinesis.ListStreamConsumersInput{StreamARN: arn})
		if err != nil {
			return err
		}
		tags, err := k.ListTagsForStream(s.ctx, &kinesis.ListTagsForStreamInput{StreamName: &id})
		if err != nil {
			return err
		}
		var got []string
		for _, c := range consumers.Consumers {
			got = append(got, "consumer", *c.ConsumerName)
		}
		for _, tag := range tags.Tags {
			got = append(got, *tag.Key, *tag.Value)
		}
		return expect("consumers and tags", got, []string{"consumer", name, "owner", name})
	}
	return &state{name: "consumers and tags", id: id, declare: declare, check: check}
}
