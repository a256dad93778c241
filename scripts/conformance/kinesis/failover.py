"""Puts records and reshards until standard input closes. Then checks that all are there, in order per key."""
import contextlib
import os
import select
import sys

import boto3
from botocore.config import Config

k = boto3.client("kinesis", endpoint_url=os.environ["AWS_ENDPOINT_URL"], config=Config(retries={"max_attempts": 10}))
STREAM, KEYS = {"StreamName": "failover"}, "abcdefgh"
k.create_stream(**STREAM, ShardCount=2)
print("ready", flush=True)

rounds, failed, acknowledged = 0, 0, {}
while not select.select([sys.stdin], [], [], 0.02)[0]:
    rounds += 1
    put = k.put_records(**STREAM, Records=[{"PartitionKey": key, "Data": str(rounds)} for key in KEYS])
    failed += put["FailedRecordCount"]
    acknowledged.update({r["SequenceNumber"]: (key, rounds) for key, r in zip(KEYS, put["Records"]) if "ShardId" in r})
    if rounds % 40 == 10:
        with contextlib.suppress(k.exceptions.ResourceInUseException):
            k.update_shard_count(**STREAM, TargetShardCount=1 + rounds % 3, ScalingType="UNIFORM_SCALING")
k.get_waiter("stream_exists").wait(**STREAM, WaiterConfig={"Delay": 1, "MaxAttempts": 60})

shards, last = k.list_shards(**STREAM)["Shards"], {}
for shard in shards:  # parents come first
    iterator = k.get_shard_iterator(**STREAM, ShardId=shard["ShardId"],
                                    ShardIteratorType="TRIM_HORIZON")["ShardIterator"]
    while iterator:
        got = k.get_records(ShardIterator=iterator)
        for r in got["Records"]:
            if r["SequenceNumber"] in acknowledged:  # others are from attempts that got no response
                key, n = acknowledged.pop(r["SequenceNumber"])
                assert (key, n) == (r["PartitionKey"], int(r["Data"])) and n > last.get(key, 0), (r, last)
                last[key] = n
        iterator = got["MillisBehindLatest"] and got.get("NextShardIterator")
    assert ("ChildShards" in got) == ("EndingSequenceNumber" in shard["SequenceNumberRange"]), (shard, got)
assert not acknowledged, f"lost: {acknowledged}"
assert len(shards) > 2 and len(last) == len(KEYS)
print(f"{rounds * len(KEYS)} records in {len(shards)} shards, {failed} failed")
