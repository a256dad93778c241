import java.util.Properties;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.connectors.kinesis.FlinkKinesisConsumer;

/** Prints each record of a stream once a checkpoint covers it: Flink STREAM POLLING|EFO. */
public class Flink {
    public static void main(String[] args) throws Exception {
        Configuration job = new Configuration();
        job.setString("parallelism.default", "1");
        job.setString("execution.checkpointing.interval", "500ms");
        for (String key : new String[] {"rest.address", "rest.bind-address", "jobmanager.bind-host",
                "taskmanager.host", "taskmanager.bind-host"}) {
            job.setString(key, "127.0.0.1");
        }

        Properties kinesis = new Properties();
        kinesis.setProperty("aws.endpoint", System.getenv("AWS_ENDPOINT_URL"));
        kinesis.setProperty("aws.region", System.getenv("AWS_REGION"));
        kinesis.setProperty("aws.credentials.provider", "ENV_VAR");
        kinesis.setProperty("flink.stream.initpos", "TRIM_HORIZON");
        kinesis.setProperty("flink.shard.discovery.intervalmillis", "1000");
        kinesis.setProperty("flink.stream.recordpublisher", args[1]);
        kinesis.setProperty("flink.stream.efo.consumername", "flink");

        StreamExecutionEnvironment.getExecutionEnvironment(job)
                .addSource(new FlinkKinesisConsumer<>(args[0], new SimpleStringSchema(), kinesis))
                .executeAndCollect()
                .forEachRemaining(System.out::println);
    }
}
