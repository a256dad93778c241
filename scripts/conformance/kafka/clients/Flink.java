import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.Optional;
import java.util.stream.Stream;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.runtime.util.EnvironmentInformation;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Counts the values of the topic "words", and writes each new count to "counts", exactly once: Flink BROKERS STATE.
 * It goes on from the newest checkpoint in the folder STATE.
 */
public class Flink {
    public static void main(String[] args) throws Exception {
        if (args[0].equals("version")) {
            System.out.println("Flink " + EnvironmentInformation.getVersion());
            return;
        }
        Path state = Path.of(args[1]);
        Configuration conf = new Configuration();
        conf.setString("parallelism.default", "2");
        conf.setString("execution.checkpointing.interval", "300ms");
        conf.setString("execution.checkpointing.dir", state.toUri().toString());
        conf.setString("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
        newest(state).ifPresent(at -> conf.setString("execution.state-recovery.path", at.toUri().toString()));

        StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment(conf);
        KafkaSource<String> words =
                KafkaSource.<String>builder()
                        .setBootstrapServers(args[0])
                        .setTopics("words")
                        .setGroupId("flink")
                        .setStartingOffsets(OffsetsInitializer.earliest())
                        .setValueOnlyDeserializer(new SimpleStringSchema())
                        .build();
        KafkaSink<Tuple2<String, Integer>> counts =
                KafkaSink.<Tuple2<String, Integer>>builder()
                        .setBootstrapServers(args[0])
                        .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
                        .setTransactionalIdPrefix("flink")
                        .setProperty("transaction.timeout.ms", "60000")
                        .setRecordSerializer(
                                KafkaRecordSerializationSchema.<Tuple2<String, Integer>>builder()
                                        .setTopic("counts")
                                        .setKeySerializationSchema(new Word())
                                        .setValueSerializationSchema(new Count())
                                        .build())
                        .build();
        env.fromSource(words, WatermarkStrategy.noWatermarks(), "words")
                .uid("words")
                .map(word -> Tuple2.of(word, 1))
                .returns(Types.TUPLE(Types.STRING, Types.INT))
                .keyBy(c -> c.f0)
                .sum(1)
                .uid("sum")
                .sinkTo(counts)
                .uid("counts");
        env.execute("count");
    }

    // Flink finds out what is written by these types, and cannot do that with lambdas.

    private static class Word implements SerializationSchema<Tuple2<String, Integer>> {
        public byte[] serialize(Tuple2<String, Integer> count) { return count.f0.getBytes(); }
    }

    private static class Count implements SerializationSchema<Tuple2<String, Integer>> {
        public byte[] serialize(Tuple2<String, Integer> count) { return count.f1.toString().getBytes(); }
    }

    /** The newest checkpoint that is complete. */
    private static Optional<Path> newest(Path state) throws IOException {
        try (Stream<Path> files = Files.walk(state)) {
            return files
                    .filter(f -> f.endsWith("_metadata"))
                    .max(Comparator.comparingLong(f -> f.toFile().lastModified()))
                    .map(Path::getParent);
        }
    }
}
