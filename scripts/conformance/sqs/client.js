// Uses queues with the SDK for JavaScript. It finds the broker by AWS_ENDPOINT_URL_SQS, and then sends its requests to
// the host in the URL of a queue.

const assert = require("node:assert/strict");
const http = require("node:http");
const { SQS, QueueDoesNotExist, paginateListQueues } = require("@aws-sdk/client-sqs");

const sqs = new SQS();

const create = async (QueueName, Attributes) => (await sqs.createQueue({ QueueName, Attributes })).QueueUrl;

async function receive(QueueUrl) {
  const all = { MessageAttributeNames: ["All"], MessageSystemAttributeNames: ["All"] };
  return (await sqs.receiveMessage({ QueueUrl, MaxNumberOfMessages: 10, WaitTimeSeconds: 20, ...all })).Messages;
}

// A message is given back twice, and is a dead letter then. A move task brings it back, with its attributes.
async function deadLetter() {
  const dead = await create("js-dead");
  const arn = (await sqs.getQueueAttributes({ QueueUrl: dead, AttributeNames: ["QueueArn"] })).Attributes.QueueArn;
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: arn, maxReceiveCount: 2 });
  const QueueUrl = await create("js", { RedrivePolicy });
  const MessageBody = "grüße\n☃";
  const MessageAttributes = { raw: { DataType: "Binary", BinaryValue: Uint8Array.of(0, 255) } };
  const { MessageId } = await sqs.sendMessage({ QueueUrl, MessageBody, MessageAttributes });
  for (const from of [QueueUrl, QueueUrl, dead]) {
    if (from === dead) await sqs.receiveMessage({ QueueUrl }); // this receive moves it
    const [m] = await receive(from);
    assert.equal(m.MessageId, MessageId);
    await sqs.changeMessageVisibility({ QueueUrl: from, ReceiptHandle: m.ReceiptHandle, VisibilityTimeout: 0 });
  }
  await sqs.startMessageMoveTask({ SourceArn: arn });
  const [m] = await receive(QueueUrl);
  assert.deepEqual([m.Body, ...m.MessageAttributes.raw.BinaryValue], [MessageBody, 0, 255]);
  await sqs.deleteMessage({ QueueUrl, ReceiptHandle: m.ReceiptHandle });
}

// Batches that are sent twice arrive once, and in order.
async function fifo() {
  const QueueUrl = await create("js.fifo", { FifoQueue: "true", ContentBasedDeduplication: "true" });
  const sent = Array.from({ length: 100 }, (_, n) => `job-${n}`);
  for (let n = 0; n < sent.length; n += 10) {
    const Entries = sent.slice(n, n + 10).map((body) => ({ Id: body, MessageBody: body, MessageGroupId: "g" }));
    for (let i = 0; i < 2; i++) {
      assert.equal((await sqs.sendMessageBatch({ QueueUrl, Entries })).Successful.length, 10);
    }
  }
  const received = [];
  while (received.length < sent.length) {
    const Entries = (await receive(QueueUrl)).map((m) => ({ Id: m.Body, ReceiptHandle: m.ReceiptHandle }));
    received.push(...Entries.map((e) => e.Id));
    assert.equal((await sqs.deleteMessageBatch({ QueueUrl, Entries })).Successful.length, Entries.length);
  }
  assert.deepEqual(received, sent);
  assert.equal((await sqs.receiveMessage({ QueueUrl })).Messages, undefined);
}

// The host of a queue URL overrides an endpoint from the environment, but not one from code. The manual warns of that.
async function oldQueueUrl() {
  await create("moved");
  let strays = 0;
  const old = http.createServer((_, response) => {
    strays++;
    response.end("{}");
  });
  await new Promise((resolve) => old.listen(0, "127.0.0.1", resolve));
  const QueueUrl = `http://127.0.0.1:${old.address().port}/123456789012/moved`;
  await new SQS({ endpoint: process.env.AWS_ENDPOINT_URL_SQS }).listQueueTags({ QueueUrl });
  await new SQS({ useQueueUrlAsEndpoint: false }).listQueueTags({ QueueUrl });
  assert.equal(strays, 0);
  await sqs.listQueueTags({ QueueUrl });
  assert.equal(strays, 1);
  old.close();
}

async function main() {
  await oldQueueUrl();
  const huge = { QueueUrl: await create("huge"), MessageBody: "x".repeat(9 << 20) };
  await assert.rejects(sqs.sendMessage(huge), /too long/);
  await deadLetter();
  await fifo();
  const names = [];
  for await (const page of paginateListQueues({ client: sqs, pageSize: 2 }, { QueueNamePrefix: "js" })) {
    names.push(...page.QueueUrls.map((url) => url.split("/").pop()));
  }
  assert.deepEqual(names, ["js", "js-dead", "js.fifo"]);
  await assert.rejects(sqs.getQueueUrl({ QueueName: "none" }), QueueDoesNotExist);
}

main();
