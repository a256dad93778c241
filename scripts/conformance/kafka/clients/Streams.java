import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.processor.StateRestoreListener;

/**
 * A Kafka Streams application: it counts the words of a topic, and joins two topics whose records are at most five
 * seconds apart, exactly once. It runs until its input ends.
 *
 * Arguments: the brokers, the application's ID, a folder for its state, the group protocol. Topics: lines, orders,
 * payments; what it writes goes to ID-counts and ID-joined. It prints "restored RECORDS" for each partition of a store
 * that it has read from its changelog.
 */
public class Streams {
    public static void main(String[] args) throws Exception {
        if (args[0].equals("version")) {
            Properties build = new Properties();
            build.load(KafkaStreams.class.getResourceAsStream("/kafka/kafka-streams-version.properties"));
            System.out.println("Kafka Streams " + build.getProperty("version"));
            return;
        }
        String id = args[1];
        Properties config = new Properties();
        config.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, args[0]);
        config.put(StreamsConfig.APPLICATION_ID_CONFIG, id);
        config.put(StreamsConfig.STATE_DIR_CONFIG, args[2]);
        config.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        config.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        config.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        config.put(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG, 0); // every count is written, not only the last one
        config.put(StreamsConfig.GROUP_PROTOCOL_CONFIG, args[3]);
        if (args[3].equals("classic")) {
            config.put(StreamsConfig.consumerPrefix("session.timeout.ms"), 6000); // the partitions of a killed instance move soon
        }

        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream("lines")
            .flatMapValues(line -> List.of(line.split(" ")))
            .groupBy((key, word) -> word)
            .count()
            .toStream().mapValues(String::valueOf).to(id + "-counts");
        KStream<String, String> payments = builder.stream("payments");
        builder.<String, String>stream("orders")
            .join(payments, (order, payment) -> order + "+" + payment,
                JoinWindows.ofTimeDifferenceAndGrace(Duration.ofSeconds(5), Duration.ofDays(1)))
            .to(id + "-joined");

        KafkaStreams streams = new KafkaStreams(builder.build(), config);
        streams.setStateListener((now, before) -> {
            if (now == KafkaStreams.State.ERROR) System.exit(1); // what it died of is in the log
        });
        streams.setGlobalStateRestoreListener(new StateRestoreListener() {
            public void onRestoreStart(TopicPartition p, String store, long from, long to) {}
            public void onBatchRestored(TopicPartition p, String store, long end, long records) {}
            public void onRestoreEnd(TopicPartition p, String store, long records) {
                System.out.println("restored " + records);
            }
        });
        streams.start();
        while (System.in.read() >= 0) {}
        if (!streams.close(Duration.ofSeconds(60))) System.exit(1);
    }
}
