// The JavaScript SDK sends JSON over HTTP/2.
const assert = require("node:assert/strict");
const { Kinesis, ResourceInUseException } = require("@aws-sdk/client-kinesis");

async function main() {
  assert.ok(process.env.AWS_ENDPOINT_URL);
  const k = new Kinesis({ endpoint: process.env.AWS_ENDPOINT_URL });
  const StreamName = "node", Data = new Uint8Array(500_000).fill(255);
  await k.createStream({ StreamName, ShardCount: 1 });
  await assert.rejects(k.createStream({ StreamName, ShardCount: 1 }), ResourceInUseException);
  const { StreamARN } = (await k.describeStreamSummary({ StreamName })).StreamDescriptionSummary;
  const Timestamp = new Date();
  const [{ ShardId }] = (await k.putRecords({ StreamARN, Records: [{ PartitionKey: "a", Data }] })).Records;
  const from = await k.getShardIterator({ StreamARN, ShardId, ShardIteratorType: "AT_TIMESTAMP", Timestamp });
  const { Records } = await k.getRecords({ ShardIterator: from.ShardIterator });
  assert.deepEqual(Records[0].Data, Data);
  assert.ok(Records[0].ApproximateArrivalTimestamp >= Timestamp && Records[0].ApproximateArrivalTimestamp <= new Date());

  const { ConsumerARN } = (await k.registerStreamConsumer({ StreamARN, ConsumerName: "app" })).Consumer;
  const { EventStream } = await k.subscribeToShard({ ConsumerARN, ShardId, StartingPosition: { Type: "TRIM_HORIZON" } });
  await k.updateShardCount({ StreamARN, TargetShardCount: 2, ScalingType: "UNIFORM_SCALING" });
  const events = [];
  for await (const e of EventStream) events.push(e.SubscribeToShardEvent);
  assert.deepEqual(events.flatMap((e) => e.Records), Records);
  assert.equal(events.at(-1).ChildShards.length, 2);
  k.destroy();
  process.exitCode = 0;
}

process.exitCode = 1; // if a promise never settles
main();
