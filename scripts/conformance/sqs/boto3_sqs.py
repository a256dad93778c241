"""Uses queues as a Python program does that knows nothing but SQS. The SDK finds the broker by AWS_ENDPOINT_URL_SQS."""

import time

import boto3
from botocore.exceptions import ClientError

sqs = boto3.resource("sqs")
client = boto3.client("sqs")

dead = sqs.create_queue(QueueName="py-dead")
queue = sqs.create_queue(
    QueueName="py",
    Attributes={
        "VisibilityTimeout": "1",
        "RedrivePolicy": '{"deadLetterTargetArn": "%s", "maxReceiveCount": "2"}' % dead.attributes["QueueArn"],
    },
    tags={"team": "mail"},
)
assert queue.attributes["VisibilityTimeout"] == "1", queue.attributes
assert client.list_queue_tags(QueueUrl=queue.url)["Tags"] == {"team": "mail"}
assert queue.url in [q.url for q in sqs.queues.filter(QueueNamePrefix="py")]

# An attribute survives, and a deleted message does not come again.
queue.send_message(MessageBody="grüße\n☃", MessageAttributes={"n": {"DataType": "Number", "StringValue": "1"}})
(m,) = queue.receive_messages(WaitTimeSeconds=20, MessageAttributeNames=["All"], AttributeNames=["All"])
assert (m.body, m.message_attributes["n"]["StringValue"], m.attributes["ApproximateReceiveCount"]) == ("grüße\n☃", "1", "1")
m.delete()

# A delayed message comes when it is due, and not before.
sent = time.time()
queue.send_message(MessageBody="later", DelaySeconds=2)
assert not queue.receive_messages()
assert queue.meta.client.get_queue_attributes(QueueUrl=queue.url, AttributeNames=["All"])["Attributes"]["ApproximateNumberOfMessagesDelayed"] == "1"
(m,) = queue.receive_messages(WaitTimeSeconds=20)
assert m.body == "later" and time.time() - sent >= 1.9, time.time() - sent
m.delete()

# A message that is received twice and never deleted is a dead letter, with the same ID.
message_id = queue.send_message(MessageBody="poison")["MessageId"]
for _ in range(2):
    (m,) = queue.receive_messages(WaitTimeSeconds=20)
    assert m.message_id == message_id
m.change_visibility(VisibilityTimeout=0)
assert not queue.receive_messages(WaitTimeSeconds=0)  # this receive moves it
(m,) = dead.receive_messages(WaitTimeSeconds=20)
assert (m.body, m.message_id) == ("poison", message_id)

# A FIFO queue keeps the order of each group, gives a group to one worker at a time, and leaves out duplicates.
fifo = sqs.create_queue(QueueName="py.fifo", Attributes={"FifoQueue": "true", "ContentBasedDeduplication": "true"})
for n in range(6):
    for _ in range(2):
        fifo.send_message(MessageBody=str(n), MessageGroupId="even" if n % 2 == 0 else "odd")
first = fifo.receive_messages(MaxNumberOfMessages=2, WaitTimeSeconds=20)
rest = fifo.receive_messages(MaxNumberOfMessages=10)
assert [m.body for m in first] == ["0", "2"] and [m.body for m in rest] == ["1", "3", "5"], (first, rest)
first[0].delete()
assert not fifo.receive_messages()
first[1].delete()
assert [m.body for m in fifo.receive_messages(MaxNumberOfMessages=10)] == ["4"]

queue.purge()
queue.delete()
try:
    queue.send_message(MessageBody="x")
    raise AssertionError("the queue is still there")
except ClientError as e:
    assert e.response["Error"]["Code"] == "AWS.SimpleQueueService.NonExistentQueue", e.response
except client.exceptions.QueueDoesNotExist:
    pass
