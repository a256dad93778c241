import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.time.Duration;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.KGroupedStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.SessionWindows;
import org.apache.kafka.streams.kstream.SlidingWindows;
import org.apache.kafka.streams.kstream.Suppressed;
import org.apache.kafka.streams.kstream.Suppressed.BufferConfig;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.kstream.Windowed;
import org.apache.kafka.streams.state.BuiltInDslStoreSuppliers;
import org.apache.kafka.streams.state.WindowStore;

/**
 * How late do flights leave? For each airport: a day, any six hours, and each busy period, which ends when nothing has
 * left for four hours. A result is written once, when its window is over and flights that are reported up to an hour
 * late are in it.
 *
 * Arguments: the brokers, a folder for the state, the group protocol. It ends when its input does.
 */
public class Delays {
    private static final Duration LATE = Duration.ofHours(1);
    private static final ObjectMapper JSON = new ObjectMapper();

    /** The delays in a window, in minutes. Stores and results have it as text. */
    record Sum(long flights, long minutes, long worst) {
        static final String NONE = "0 0 0";

        static String add(String airport, String flight, String sum) {
            Sum s = parse(sum);
            long delay = delay(flight);
            return new Sum(s.flights + 1, s.minutes + delay, Math.max(s.worst, delay)).toString();
        }

        static String merge(String airport, String a, String b) {
            Sum x = parse(a), y = parse(b);
            return new Sum(x.flights + y.flights, x.minutes + y.minutes, Math.max(x.worst, y.worst)).toString();
        }

        private static Sum parse(String text) {
            String[] n = text.split(" ");
            return new Sum(Long.parseLong(n[0]), Long.parseLong(n[1]), Long.parseLong(n[2]));
        }

        private static long delay(String flight) {
            try {
                return JSON.readTree(flight).path("delay").asLong();
            } catch (JsonProcessingException e) {
                throw new IllegalArgumentException("not a flight: " + flight, e);
            }
        }

        @Override
        public String toString() {
            return flights + " " + minutes + " " + worst;
        }
    }

    /** Writes each result once, when its window is over. */
    private static void write(KTable<Windowed<String>, String> results, String topic) {
        results.suppress(Suppressed.untilWindowCloses(BufferConfig.unbounded()))
            .toStream()
            .map((in, sum) ->
                KeyValue.pair(in.key(), in.window().startTime() + " " + in.window().endTime() + " " + sum))
            .to(topic);
    }

    public static void main(String[] args) throws Exception {
        Properties config = new Properties();
        config.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, args[0]);
        config.put(StreamsConfig.STATE_DIR_CONFIG, args[1]);
        config.put(StreamsConfig.APPLICATION_ID_CONFIG, "delays");
        config.put(StreamsConfig.GROUP_PROTOCOL_CONFIG, args[2]);
        config.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        config.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        config.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        config.put(StreamsConfig.COMMIT_INTERVAL_MS_CONFIG, 1000); // a transaction each second
        // Sliding windows look for their neighbours, which takes long in a cache.
        config.put(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG, 0);
        // Three months pass in seconds here. On disk, the stores would begin hundreds of databases meanwhile.
        config.put(StreamsConfig.DSL_STORE_SUPPLIERS_CLASS_CONFIG,
            BuiltInDslStoreSuppliers.InMemoryDslStoreSuppliers.class);
        // And they are of 2001. By default, changes of a window are kept in the log for a day after its end.
        config.put(StreamsConfig.WINDOW_STORE_CHANGE_LOG_ADDITIONAL_RETENTION_MS_CONFIG,
            Duration.ofDays(36500).toMillis());
        // Another worker takes over soon. With the streams protocol, this is a setting of the group.
        if (args[2].equals("classic")) config.put(StreamsConfig.consumerPrefix("session.timeout.ms"), 6000);

        StreamsBuilder builder = new StreamsBuilder();
        KGroupedStream<String, String> flights = builder.<String, String>stream("flights").groupByKey();
        Materialized<String, String, WindowStore<Bytes, byte[]>> text =
            Materialized.with(Serdes.String(), Serdes.String());
        write(flights.windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofDays(1), LATE))
            .aggregate(() -> Sum.NONE, Sum::add, text), "delays-by-day");
        write(flights.windowedBy(SlidingWindows.ofTimeDifferenceAndGrace(Duration.ofHours(6), LATE))
            .aggregate(() -> Sum.NONE, Sum::add, text), "delays-in-six-hours");
        write(flights.windowedBy(SessionWindows.ofInactivityGapAndGrace(Duration.ofHours(4), LATE))
            .aggregate(() -> Sum.NONE, Sum::add, Sum::merge,
                Materialized.with(Serdes.String(), Serdes.String())), "delays-in-busy-periods");

        KafkaStreams streams = new KafkaStreams(builder.build(), config);
        streams.setStateListener((now, before) -> {
            if (now == KafkaStreams.State.ERROR) System.exit(1); // what it died of is in the log
        });
        streams.start();
        while (System.in.read() >= 0) {}
        if (!streams.close(Duration.ofSeconds(30))) System.exit(1);
    }
}
