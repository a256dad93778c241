import java.net.URI;
import java.time.Instant;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.IntStream;
import software.amazon.awssdk.core.SdkBytes;
import software.amazon.awssdk.services.kinesis.KinesisAsyncClient;
import software.amazon.awssdk.services.kinesis.model.ResourceNotFoundException;
import software.amazon.awssdk.services.kinesis.model.SubscribeToShardEvent;
import software.amazon.awssdk.services.kinesis.model.SubscribeToShardResponseHandler;

/** The asynchronous Java client sends CBOR over HTTP/2. */
public class Client {
  static final String SHARD = "shardId-000000000000";

  static void check(boolean ok, Object got) {
    if (!ok) throw new AssertionError(got);
  }

  public static void main(String[] args) {
    try (var k = KinesisAsyncClient.builder().endpointOverride(URI.create(System.getenv("AWS_ENDPOINT_URL"))).build()) {
      var missing = k.listShards(r -> r.streamName("java")).handle((result, e) -> e.getCause()).join();
      check(missing instanceof ResourceNotFoundException, missing);
      k.createStream(r -> r.streamName("java").shardCount(1)).join();
      var described = k.describeStream(r -> r.streamName("java")).join();
      check(described.sdkHttpResponse().firstMatchingHeader("Content-Type").get().contains("cbor"), described);
      var arn = described.streamDescription().streamARN();
      k.putRecord(r -> r.streamARN(arn).partitionKey("early").data(SdkBytes.fromUtf8String(""))).join();
      var app = k.registerStreamConsumer(r -> r.streamARN(arn).consumerName("app")).join().consumer().consumerARN();

      var began = Instant.now();
      var data = SdkBytes.fromByteArray(new byte[10_000]);
      IntStream.range(0, 100) // more than one connection takes at a time
          .mapToObj(i -> k.putRecords(r -> r.streamARN(arn).records(e -> e.partitionKey("k" + i).data(data))))
          .toList().forEach(put -> check(put.join().failedRecordCount() == 0, put.join()));
      var from = k.getShardIterator(
          r -> r.streamARN(arn).shardId(SHARD).shardIteratorType("AT_TIMESTAMP").timestamp(began)).join();
      var records = k.getRecords(r -> r.shardIterator(from.shardIterator())).join().records();
      check(records.size() == 100 && records.get(0).data().equals(data), records.size());
      var arrived = records.get(99).approximateArrivalTimestamp();
      check(arrived.isAfter(began) && arrived.isBefore(Instant.now()), arrived);

      var events = new CopyOnWriteArrayList<SubscribeToShardEvent>();
      var subscription = k.subscribeToShard(
          r -> r.consumerARN(app).shardId(SHARD).startingPosition(p -> p.type("AT_TIMESTAMP").timestamp(began)),
          SubscribeToShardResponseHandler.builder().subscriber(e -> events.add((SubscribeToShardEvent) e)).build());
      k.splitShard(r -> r.streamARN(arn).shardToSplit(SHARD).newStartingHashKey("1000")).join();
      subscription.join();
      check(events.stream().flatMap(e -> e.records().stream()).toList().equals(records), events.size());
      var last = events.get(events.size() - 1);
      check(last.continuationSequenceNumber() == null && last.childShards().size() == 2, last.childShards());
    }
  }
}
