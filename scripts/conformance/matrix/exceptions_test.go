package matrix

import (
	"cmp"
	"slices"
	"strings"
)

// exception is an outcome other than "the operation is accepted and the state is intact". The test requires the listed
// outcome, so an exception cannot outlive its cause.
type exception struct {
	operation string
	states    string // their IDs, separated by spaces
	// refusal is a part of the error with which the operation is refused for these states.
	refusal string
	// loss is a part of the error with which their verification fails afterwards.
	loss string
	// reason explains the outcome in the manual.
	reason string
}

func (e exception) covers(operation string, st *state) bool {
	return e.operation == operation && slices.Contains(strings.Fields(e.states), st.id)
}

// exceptionFor combines the refusal and the loss that are listed for a state.
func exceptionFor(operation string, st *state) (all exception) {
	for _, e := range exceptions {
		if e.covers(operation, st) {
			all.refusal = cmp.Or(all.refusal, e.refusal)
			all.loss = cmp.Or(all.loss, e.loss)
		}
	}
	return all
}

const (
	jmsQueues      = "amqp10-queue amqp10-durable stomp-queue stomp-durable openwire-queue openwire-durable"
	kinesisStreams = "kinesis-records kinesis-shards kinesis-consumers"
	subjects       = "registry-versions registry-ids registry-contexts"
	noTopic        = "Subjects belong to no topic, so the operation does not affect them"
)

var exceptions = []exception{
	{operation: "Failover", states: "kafka-sequences", loss: "wrong offset of a repeated batch",
		reason: "A batch that is repeated across a failover is stored twice"},

	{operation: "Add partitions", states: "grpc-keys http-idempotency", refusal: "has key.index=true",
		reason: "New partitions would separate keys from their history"},
	{operation: "Add partitions", states: "sqs-ordered.fifo", refusal: "is an SQS FIFO queue",
		reason: "New partitions would break ordering and deduplication"},
	{operation: "Add partitions", states: kinesisStreams, refusal: "is a Kinesis stream",
		reason: "A stream grows by `SplitShard` or `UpdateShardCount`"},
	{operation: "Add partitions", states: "amqp091-definitions " + jmsQueues, refusal: "must have one partition",
		reason: "Priorities need one partition, and the queues that JMS clients create have priorities"},
	{operation: "Add partitions", states: subjects, refusal: errNoTopic.Error(), reason: noTopic},

	{operation: "Recreate", states: subjects, refusal: errNoTopic.Error(), reason: noTopic},
	{operation: "Recreate", states: "iceberg-table iceberg-upserts", loss: "belongs to an earlier topic",
		reason: "The table outlasts its topic, and stops. `flotilla table delete` begins a new one"},

	{operation: "Restore a cluster", states: "kafka-sequences", loss: "wrong offset of a repeated batch",
		reason: "Producer sessions begin anew, so a batch that is repeated across the restore is stored twice"},

	{operation: "Restore a topic", states: "kafka-sequences", loss: "wrong offset of a repeated batch",
		reason: "Producer sessions begin anew, so a batch that is repeated across the restore is stored twice"},
	{operation: "Restore a topic", states: "kafka-group http-offsets", loss: redelivered,
		reason: "Committed offsets are deleted with the topic. Groups follow their reset policy"},
	{operation: "Restore a topic", states: "kafka-streams", loss: "wrong metadata of the offset",
		reason: "Committed offsets are deleted with the topic. The application follows its reset policy"},
	{operation: "Restore a topic", states: "sqs-in-flight", loss: "ReceiptHandle is invalid",
		reason: "A handle names the deleted topic. Its message returns after the visibility timeout"},
	{operation: "Restore a topic", states: "pubsub-backlog pubsub-snapshots", loss: "was deleted",
		reason: "Subscriptions stay with the deleted topic. Create them again, and seek to a time"},
	{operation: "Restore a topic", states: "pubsub-settings", loss: "_deleted-topic_",
		reason: "The subscription keeps its settings, but shows `_deleted-topic_`"},
	{operation: "Restore a topic", states: "amqp091-bound", loss: "NO_ROUTE",
		reason: "Bindings are deleted with the queue. Bind it again"},
	{operation: "Restore a topic", states: "amqp091-definitions", loss: "GET /queues/shop/amqp091-definitions: status 404",
		reason: "A queue's definition is deleted with it. Outside the virtual host `/`, it must be declared again"},
	{operation: "Restore a topic", states: "mqtt-session mqtt-shared", loss: undelivered,
		reason: "Sessions lose their backlog with the deleted topic, and receive only new messages"},
	{operation: "Restore a topic", states: "mqtt-named", loss: redelivered,
		reason: "The restored topic is a new one, so the session gets all of its records"},
	{operation: "Restore a topic", states: "sqs-source", loss: "queue does not exist",
		reason: "The queue is deleted with its topic. Create it again"},
	{operation: "Restore a topic", states: "amqp091-source", loss: "no queue",
		reason: "The queue is deleted with its topic. Declare it again"},
	{operation: "Restore a topic", states: "pulsar-ids", loss: "got first",
		reason: "The topic has a new ledger ID, so a reader with an old message ID starts at the first message"},
	{operation: "Restore a topic", states: subjects, refusal: errNoTopic.Error(), reason: noTopic},
	{operation: "Restore a topic", states: "iceberg-table iceberg-upserts", loss: "the table is detached",
		reason: "The restored topic has no `iceberg.mode`, so the old table keeps its rows and gets no more"},

	{operation: "Revoke", states: "mqtt-session mqtt-named", loss: undelivered,
		reason: "An ACL filters each delivery, so a connected client skips the messages that are denied to it"},
	{operation: "Revoke", states: "mqtt-shared", loss: silence,
		reason: "A connected member is unsubscribed, so that it takes no messages from the others. It must subscribe again"},
}
