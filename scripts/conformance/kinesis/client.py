"""boto3 sends JSON over HTTP/1.1, also to subscribe."""
import os

import boto3

ENDPOINT = os.environ["AWS_ENDPOINT_URL"]
k = boto3.client("kinesis", endpoint_url=ENDPOINT)
account = boto3.client("sts", endpoint_url=ENDPOINT).get_caller_identity()["Account"]
arn = f"arn:aws:kinesis:us-east-1:{account}:stream/python"

k.create_stream(StreamName="python", ShardCount=2, Tags={"team": "a"})
assert k.list_tags_for_resource(ResourceARN=arn)["Tags"] == [{"Key": "team", "Value": "a"}]
assert "python" in k.get_paginator("list_streams").paginate(Limit=1).build_full_result()["StreamNames"]
pages = k.get_paginator("list_shards").paginate(StreamARN=arn, MaxResults=1)
low, high = [page["Shards"][0]["ShardId"] for page in pages]
put = k.put_records(StreamARN=arn, Records=[
    {"PartitionKey": "é", "Data": b"\xff", "ExplicitHashKey": str(key)} for key in (2**127 - 1, 2**127)])
assert [r["ShardId"] for r in put["Records"]] == [low, high], put

consumer = k.register_stream_consumer(StreamARN=arn, ConsumerName="app")["Consumer"]
assert k.list_stream_consumers(StreamARN=arn)["Consumers"] == [consumer]
k.tag_resource(ResourceARN=consumer["ConsumerARN"], Tags={"a": "1", "b": "2"})
k.untag_resource(ResourceARN=consumer["ConsumerARN"], TagKeys=["a"])
assert k.list_tags_for_resource(ResourceARN=consumer["ConsumerARN"])["Tags"] == [{"Key": "b", "Value": "2"}]
subscription = k.subscribe_to_shard(
    ConsumerARN=consumer["ConsumerARN"], ShardId=low, StartingPosition={"Type": "TRIM_HORIZON"})
events = (e["SubscribeToShardEvent"] for e in subscription["EventStream"])
assert [(r["PartitionKey"], r["Data"]) for r in next(events)["Records"]] == [("é", b"\xff")]
idle = next(events)
assert idle["Records"] == [] and idle["ContinuationSequenceNumber"], idle
k.merge_shards(StreamARN=arn, ShardToMerge=low, AdjacentShardToMerge=high)
assert list(events)[-1]["ChildShards"][0]["ParentShards"] == [low, high]
