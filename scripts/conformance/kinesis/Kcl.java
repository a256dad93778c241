import java.net.URI;
import java.nio.charset.StandardCharsets;
import software.amazon.awssdk.services.cloudwatch.CloudWatchAsyncClient;
import software.amazon.awssdk.services.dynamodb.DynamoDbAsyncClient;
import software.amazon.awssdk.services.kinesis.KinesisAsyncClient;
import software.amazon.kinesis.common.ConfigsBuilder;
import software.amazon.kinesis.common.InitialPositionInStream;
import software.amazon.kinesis.common.InitialPositionInStreamExtended;
import software.amazon.kinesis.common.KinesisClientUtil;
import software.amazon.kinesis.coordinator.Scheduler;
import software.amazon.kinesis.exceptions.KinesisClientLibException;
import software.amazon.kinesis.lifecycle.events.InitializationInput;
import software.amazon.kinesis.lifecycle.events.LeaseLostInput;
import software.amazon.kinesis.lifecycle.events.ProcessRecordsInput;
import software.amazon.kinesis.lifecycle.events.ShardEndedInput;
import software.amazon.kinesis.lifecycle.events.ShutdownRequestedInput;
import software.amazon.kinesis.metrics.MetricsLevel;
import software.amazon.kinesis.metrics.NullMetricsFactory;
import software.amazon.kinesis.processor.RecordProcessorCheckpointer;
import software.amazon.kinesis.processor.ShardRecordProcessor;
import software.amazon.kinesis.processor.SingleStreamTracker;
import software.amazon.kinesis.retrieval.polling.PollingConfig;

/**
 * Runs workers of the Kinesis Client Library, and prints "WORKER SHARD DATA" for each record. The arguments are the
 * stream, POLLING or EFO, the URL of DynamoDB, and the number of workers. The properties failoverMillis, idleMillis
 * and checkpointMillis replace intervals whose defaults suit a test with few shards.
 */
public class Kcl {
  public static void main(String[] args) {
    var stream = args[0];
    var emulator = URI.create(args[2]);
    var kinesis = KinesisClientUtil.createKinesisAsyncClient(
        KinesisAsyncClient.builder().endpointOverride(URI.create(System.getenv("AWS_ENDPOINT_URL"))));
    var dynamo = DynamoDbAsyncClient.builder().endpointOverride(emulator).build();
    var cloudWatch = CloudWatchAsyncClient.builder().endpointOverride(emulator).build(); // required, but not used
    var start = InitialPositionInStreamExtended.newInitialPosition(InitialPositionInStream.TRIM_HORIZON);

    for (int i = 0; i < Integer.parseInt(args[3]); i++) {
      var worker = "worker" + i;
      var configs = new ConfigsBuilder(new SingleStreamTracker(stream, start), stream + "-app", kinesis, dynamo,
          cloudWatch, worker, () -> new Printer(worker));
      var leases = configs.leaseManagementConfig().failoverTimeMillis(Long.getLong("failoverMillis", 3000))
          .leaseAssignmentIntervalMillis(6000L)
          .shardSyncIntervalMillis(1000); // KCL sleeps this long at its start, by default for a minute
      // Otherwise KCL asks the metadata addresses of EC2 and ECS which metrics the host has.
      leases.workerUtilizationAwareAssignmentConfig().disableWorkerMetrics(true);
      var metrics = configs.metricsConfig().metricsLevel(MetricsLevel.NONE).metricsFactory(new NullMetricsFactory());
      var coordinator = configs.coordinatorConfig().parentShardPollIntervalMillis(500);
      var retrieval = configs.retrievalConfig();
      if (args[1].equals("POLLING")) {
        retrieval.retrievalSpecificConfig(
            new PollingConfig(stream, kinesis).idleTimeBetweenReadsInMillis(Long.getLong("idleMillis", 250)));
      }
      new Thread(new Scheduler(configs.checkpointConfig(), coordinator, leases, configs.lifecycleConfig(), metrics,
          configs.processorConfig(), retrieval)).start();
    }
  }

  static class Printer implements ShardRecordProcessor {
    final String worker;
    String shard;
    long checkpointed = System.currentTimeMillis();

    Printer(String worker) {
      this.worker = worker;
    }

    public void initialize(InitializationInput input) {
      shard = input.shardId();
    }

    public void processRecords(ProcessRecordsInput input) {
      for (var r : input.records()) {
        System.out.println(worker + " " + shard + " " + StandardCharsets.UTF_8.decode(r.data()));
      }
      if (System.currentTimeMillis() - checkpointed >= Long.getLong("checkpointMillis", 0)) {
        checkpoint(input.checkpointer());
        checkpointed = System.currentTimeMillis();
      }
    }

    public void leaseLost(LeaseLostInput input) {}

    public void shardEnded(ShardEndedInput input) {
      checkpoint(input.checkpointer());
    }

    public void shutdownRequested(ShutdownRequestedInput input) {
      checkpoint(input.checkpointer());
    }

    void checkpoint(RecordProcessorCheckpointer checkpointer) {
      try {
        checkpointer.checkpoint();
      } catch (KinesisClientLibException e) { // The next owner of the lease repeats the records.
        System.err.println(worker + " could not checkpoint " + shard + ": " + e);
      }
    }
  }
}
