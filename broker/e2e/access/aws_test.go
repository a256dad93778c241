package access

import (
	"encoding/json"
	"errors"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/awsjson"
)

type object = map[string]any

var sqsWays = ways{listener: "sqs", in: []path{
	{name: "SendMessage", kinds: aLog | aQueue, open: func(t *trial) func() {
		return func() { t.sqs("SendMessage", object{"QueueUrl": t.name, "MessageBody": t.body}) }
	}},
	{name: "SendMessageBatch with a delay", kinds: aQueue, open: func(t *trial) func() {
		return func() {
			reply := t.sqs("SendMessageBatch",
				object{"QueueUrl": t.name, "Entries": []object{{"Id": "a", "MessageBody": t.body, "DelaySeconds": 900}}})
			if !strings.Contains(reply, "MessageId") {
				t.note(errors.New(reply))
			}
		}
	}},
	{name: "dead letters", kinds: aQueue, after: outlives, open: func(t *trial) func() {
		t.createTopic(t.own, queueSettings)
		t.setRedrivePolicy(t.own, t.name)
		return func() {
			t.produce(t.own, t.body)
			t.rejectAsRoot(api.QueueRef{Queue: t.own})
		}
	}},
	{name: "move task", kinds: aQueue, open: func(t *trial) func() {
		t.createTopic(t.own, queueSettings)
		move := t.moveTask(t.own, t.name)
		return func() {
			t.produce(t.own, t.body)
			move()
		}
	}},
}, out: []path{
	{name: "ReceiveMessage", kinds: aSubscription | aQueue, open: func(t *trial) func() {
		return func() { t.receive(t.sqs("ReceiveMessage", object{"QueueUrl": t.key, "WaitTimeSeconds": 20}), nil) }
	}},
	{name: "dead letters", kinds: aQueue, after: outlives, open: func(t *trial) func() {
		receive := t.ownQueue()
		t.setRedrivePolicy(t.name, t.own)
		return func() {
			t.rejectAsRoot(api.QueueRef{Queue: t.name})
			receive()
		}
	}},
	{name: "move task", kinds: aQueue, open: func(t *trial) func() {
		receive, move := t.ownQueue(), t.moveTask(t.name, t.own)
		return func() {
			move()
			receive()
		}
	}},
}}

var kinesisWays = ways{listener: "kinesis", in: []path{
	{name: "PutRecord", kinds: aLog, open: func(t *trial) func() {
		return func() {
			t.kinesis("PutRecord", object{"StreamName": t.name, "PartitionKey": recordKey, "Data": encoded(t.body)})
		}
	}},
	{name: "PutRecords", kinds: aLog, open: func(t *trial) func() {
		return func() {
			reply := t.kinesis("PutRecords",
				object{"StreamName": t.name, "Records": []object{{"PartitionKey": recordKey, "Data": encoded(t.body)}}})
			if strings.Contains(reply, "ErrorCode") {
				t.note(errors.New(reply))
			}
		}
	}},
}, out: []path{
	{name: "shard iterator", kinds: aLog, open: func(t *trial) func() {
		iterator := t.field(t.kinesis("GetShardIterator",
			object{"StreamName": t.name, "ShardId": firstShard, "ShardIteratorType": "TRIM_HORIZON"}), "ShardIterator")
		return func() { t.receive(t.kinesis("GetRecords", object{"ShardIterator": iterator}), nil) }
	}},
	{name: "SubscribeToShard", kinds: aLog, open: func(t *trial) func() {
		stream := t.field(t.kinesis("DescribeStreamSummary", object{"StreamName": t.name}), "StreamARN")
		consumer := t.kinesis("RegisterStreamConsumer", object{"StreamARN": stream, "ConsumerName": t.own})
		return t.follow(t.aws("kinesis", "SubscribeToShard").open("POST", "/", t.json(object{
			"ConsumerARN": t.field(consumer, "ConsumerARN"), "ShardId": firstShard,
			"StartingPosition": object{"Type": "TRIM_HORIZON"},
		})))
	}},
}}

const firstShard = "shardId-000000000000"

func (t *trial) json(v object) string {
	text, err := json.Marshal(v)
	must(t.T, err)
	return string(text)
}

func (t *trial) aws(listener, action string) *httpClient {
	c := t.https(listener)
	c.header = awsjson.Service(listener).Header(action)
	return c
}

func (t *trial) sqs(action string, request object) string {
	reply, err := t.aws("sqs", action).do("POST", "/", t.json(request))
	t.note(err)
	return reply
}

func (t *trial) kinesis(action string, request object) string {
	reply, err := t.aws("kinesis", action).do("POST", "/", t.json(request))
	t.note(err)
	return reply
}

func arn(queue string) string { return "arn:aws:sqs:us-east-1:000000000000:" + queue }

func (t *trial) setRedrivePolicy(queue, deadLetters string) {
	policy := t.json(object{"deadLetterTargetArn": arn(deadLetters), "maxReceiveCount": 1})
	t.sqs("SetQueueAttributes", object{"QueueUrl": queue, "Attributes": object{"RedrivePolicy": policy}})
}

// moveTask returns a function that runs a task to its end.
func (t *trial) moveTask(from, to string) func() {
	t.createTopic(t.own+"-source", map[string]string{"queue": "true", "queue.dead.letter.topic": from})
	return func() {
		t.sqs("StartMessageMoveTask", object{"SourceArn": arn(from), "DestinationArn": arn(to)})
		var tasks string
		t.poll(func() bool {
			tasks = t.sqs("ListMessageMoveTasks", object{"SourceArn": arn(from)})
			return !strings.Contains(tasks, "RUNNING")
		})
		if !strings.Contains(tasks, "COMPLETED") {
			t.note(errors.New(tasks))
		}
	}
}
