package migrate_test

import (
	"encoding/json"
	"errors"
	"io"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/awsjson"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
	"github.com/flotilla-log/flotilla/proto/feature"
)

type streamResponse struct {
	ShardID, ShardIterator       string
	StreamDescription            struct{ StreamStatus string }
	Records                      []struct{ Data []byte }
	ChildShards, Tags, Consumers []object
}

func (s *session) stream(action string, in object) (out streamResponse) {
	s.Helper()
	response := try(awsjson.Kinesis.At("http://"+s.at.later("kinesis")).Open(s.ctx, action, in)).must(s)
	defer response.Close()
	body := try(io.ReadAll(response)).must(s)
	if len(body) > 0 {
		ok(s, json.Unmarshal(body, &out))
	}
	return out
}

func (s *session) putToStream(name, data string) (shardID string) {
	return s.stream("PutRecord",
		object{"StreamName": name, "PartitionKey": "k", "ExplicitHashKey": "0", "Data": []byte(data)}).ShardID
}

// writeStream leaves a sealed parent with one record, and two open children.
func writeStream(s *session, name string) {
	s.stream("CreateStream", object{"StreamName": name, "ShardCount": 1, "Tags": object{"team": "a"}})
	s.stream("RegisterStreamConsumer",
		object{"StreamARN": "arn:aws:kinesis:us-east-1:000000000000:stream/" + name, "ConsumerName": "app"})
	try(s.admin.AlterTopic(s.ctx, name, settings{"retention.ms": "-1"}, nil)).must(s)
	s.putToStream(name, "parent")
	s.stream("SplitShard", object{"StreamName": name, "ShardToSplit": shard.ID(0).String(), "NewStartingHashKey": "100"})
	s.eventually("the split", func() bool {
		return s.stream("DescribeStream", object{"StreamName": name}).StreamDescription.StreamStatus == "ACTIVE"
	})
}

func checkStream(s *session, name string) {
	it := s.stream("GetShardIterator",
		object{"StreamName": name, "ShardId": shard.ID(0).String(), "ShardIteratorType": "TRIM_HORIZON"}).ShardIterator
	got := s.stream("GetRecords", object{"ShardIterator": it})
	equal(s, "records", got.Records, []struct{ Data []byte }{{[]byte("parent")}})
	equal(s, "tags", s.stream("ListTagsForStream", object{"StreamName": name}).Tags,
		[]object{{"Key": "team", "Value": "a"}})
	equal(s, "consumers", len(s.stream("ListStreamConsumers", object{"StreamName": name}).Consumers), 1)
	equal(s, "children", len(got.ChildShards), 2)
	equal(s, "open shard", s.putToStream(name, "child"), shard.ID(1).String())

	k := s.kafkaClient(kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{name: {0: kgo.NewOffset().AtStart()}}))
	equal(s, "records for Kafka", k.PollFetches(s.ctx).NumRecords(), 1)
	if err := k.ProduceSync(s.ctx, &kgo.Record{Topic: name}).FirstErr(); !errors.Is(err, kerr.PolicyViolation) {
		s.Errorf("producing to the sealed partition: %v", err)
	}
}

func TestStreamsSurviveRestarts(t *testing.T) {
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(c *broker.Config) {
		ok(t, c.SetOption("kinesis-addr", "127.0.0.1:0"))
	}})
	s := connectTo(t, c)
	s.eventually("the feature level", func() bool { return c.Broker(1).Metadata(nil).Level >= feature.Streams })
	writeStream(s, "stream")
	for _, stop := range []func(api.BrokerID){c.Crash, c.Stop} {
		stop(1)
		c.Restart(1)
		checkStream(connectTo(t, c), "stream")
	}
}
